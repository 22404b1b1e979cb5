"""What becomes of managedFields that a client edits, and of fields that a write of the status drops."""

import pytest

from minik8s.api.request import APPLY_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from minik8s.control.apiserver.fields.managed_fields import parse_entries
from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.writes.client import Client


def entry(operation, api_version, label):
    fields = {"f:metadata": {"f:labels": {f"f:{label}": {}}}}
    identity = {"manager": "m", "operation": operation, "apiVersion": api_version}
    return identity | {"fieldsType": "FieldsV1", "fieldsV1": fields}


def test_the_last_entry_of_a_manager_replaces_the_others():
    applies = [entry("Apply", "v1", "a"), entry("Apply", "v2", "b")]
    updates = [entry("Update", "v1", "c"), entry("Update", "v1", "d"), entry("Update", "v2", "e")]
    assert parse_entries([*applies, *updates]) == [applies[1], *updates[1:]]


@pytest.mark.parametrize("patch_type", [None, MERGE_PATCH, STRATEGIC_MERGE_PATCH])
@scenario
async def test_an_empty_list_clears_the_managed_fields(patch_type):
    async with local_api() as api:
        client = Client(api)
        created = await client.create("configmaps", {"metadata": {"name": "a"}, "data": {"a": "b"}})
        assert created["metadata"]["managedFields"]
        created["metadata"]["managedFields"] = []
        if patch_type:
            written = await client.patch("configmaps", "a", created, patch_type)
        else:
            written = await client.call("update", "configmaps", "a", created)
        assert "managedFields" not in written["metadata"]


@scenario
async def test_an_apply_to_the_status_owns_no_metadata_that_the_kind_keeps():
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "true"}]}
    config = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "a", "labels": {"a": "b"}, "annotations": {"a": "b"}},
        "status": {"observedGeneration": 7},
    }
    async with local_api() as api:
        client = Client(api)
        await client.create("validatingadmissionpolicies", {"metadata": {"name": "a"}, "spec": spec})
        applied = await client.patch(
            "validatingadmissionpolicies", "a", config, APPLY_PATCH, sub="status", fieldManager="m", force="true"
        )
        assert applied["metadata"].keys().isdisjoint({"labels", "annotations"})
        assert applied["metadata"]["managedFields"][0]["fieldsV1"] == {"f:status": {"f:observedGeneration": {}}}
