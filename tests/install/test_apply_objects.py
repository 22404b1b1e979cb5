"""Which objects of an installation are applied."""

from minik8s.install.apply_objects import without_placeholder_ca_bundle, without_unserved_apis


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
