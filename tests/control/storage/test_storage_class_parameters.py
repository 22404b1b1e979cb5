"""Which Secrets a class names for a driver, and who may choose them."""

import pytest

from minik8s.control.storage.storage_class_parameters import ParameterError, operation_secret
from tests.api.storage import claim

CLAIM = claim(name="mine")


def named(name, namespace, kind="node-stage-secret"):
    return {f"csi.storage.k8s.io/{kind}-name": name, f"csi.storage.k8s.io/{kind}-namespace": namespace}


def test_a_secret_may_be_named_after_the_claim_and_its_volume():
    found = operation_secret(named("${pvc.name}-${pv.name}", "${pvc.namespace}"), "node-stage", "pv-1", CLAIM)
    assert found is not None and (found.name, found.namespace) == ("mine-pv-1", CLAIM.metadata.namespace)


def test_default_secret_applies_to_all_operations_without_their_own():
    parameters = named("all", "a", "secret") | named("stage", "a")
    found = [operation_secret(parameters, purpose, "pv-1", CLAIM) for purpose in ("node-stage", "provisioner")]
    assert [one and one.name for one in found] == ["stage", "all"]


@pytest.mark.parametrize(("name", "namespace"), [("a", ""), ("${pod.name}", "a"), ("a", "${pvc.name}")])
def test_claim_cannot_choose_the_secret_namespace_and_unknown_tokens_fail(name, namespace):
    with pytest.raises(ParameterError):
        operation_secret(named(name, namespace), "node-stage", "pv-1", CLAIM)
