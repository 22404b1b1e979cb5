"""Which objects of an installation are applied."""

from unittest.mock import Mock

from minik8s.tools.install.apply_objects import (
    _run_kubectl_apply,
    kubectl_input,
    without_placeholder_ca_bundle,
    without_unserved_apis,
)


def test_an_api_service_that_no_program_serves_is_left_out() -> None:
    served, unserved = (
        {"kind": "APIService", "spec": {"service": {"namespace": "system", "name": name}}} for name in ("a", "b")
    )
    assert without_unserved_apis([served, unserved], ["system/b"]) == [served]


def test_a_definition_is_applied_without_the_placeholder_for_its_ca_bundle() -> None:
    def definition(**client: str) -> dict[str, object]:
        conversion = {"strategy": "Webhook", "webhook": {"clientConfig": {"url": "https://a.b", **client}}}
        return {"kind": "CustomResourceDefinition", "spec": {"conversion": conversion}}

    assert without_placeholder_ca_bundle(definition(caBundle="Cg==")) == definition()
    assert without_placeholder_ca_bundle(definition(caBundle="LS0t")) == definition(caBundle="LS0t")


def test_a_custom_object_is_applied_without_its_nulls() -> None:
    sample = {"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "a"}}
    cluster = Mock()
    _run_kubectl_apply(cluster, [sample | {"spec": None}])
    assert cluster.kubectl.call_args.kwargs["stdin"] == kubectl_input([sample])
