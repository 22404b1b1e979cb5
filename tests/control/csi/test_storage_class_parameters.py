"""Which Secrets a class names for a driver, and who may choose them."""

import pytest

from minik8s.control.csi.storage_class_parameters import ParameterError, operation_secret
from tests.api.storage import claim

CLAIM = claim(name="mine")


def named(name, namespace, kind="node-stage-secret"):
    return {f"csi.storage.k8s.io/{kind}-name": name, f"csi.storage.k8s.io/{kind}-namespace": namespace}


def test_secret_parameters_expand_pvc_and_pv_name_templates():
    found = operation_secret(named("${pvc.name}-${pv.name}", "${pvc.namespace}"), "node-stage", "pv-1", CLAIM)
    assert found is not None and (found.name, found.namespace) == ("mine-pv-1", CLAIM.metadata.namespace)


def test_default_secret_is_used_unless_the_operation_has_a_specific_secret():
    parameters = named("all", "a", "secret") | named("stage", "a")
    found = [operation_secret(parameters, purpose, "pv-1", CLAIM) for purpose in ("node-stage", "provisioner")]
    assert [one and one.name for one in found] == ["stage", "all"]


@pytest.mark.parametrize(("name", "namespace"), [("a", ""), ("${pod.name}", "a"), ("a", "${pvc.name}")])
def test_invalid_secret_name_or_namespace_template_is_rejected(name, namespace):
    with pytest.raises(ParameterError):
        operation_secret(named(name, namespace), "node-stage", "pv-1", CLAIM)
