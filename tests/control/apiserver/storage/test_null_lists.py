"""Empty lists that clients read as null. The expectations are the answers of kube-apiserver 1.34.3."""

import json

import pytest

from minik8s.api.documents import Document
from minik8s.control.apiserver.storage.stored_object import STALE_MARK, encode, insert_resource_version
from tests.control.apiserver.admission.dynamic.validating_policies import install, policy
from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.writes.client import Client, refused
from tests.helpers.factories import pod_document

NAMED = {"metadata": {"name": "a"}}
ROLE = {"kind": "Role", "apiVersion": "rbac.authorization.k8s.io/v1"} | NAMED
LISTS = [
    ("roles", "rules"),
    ("clusterroles", "rules"),
    ("endpointslices", "ports"),
    ("csinodes", "spec.drivers"),
    ("limitranges", "spec.limits"),
]


def manifest(plural: str, path: str, *, has_list: bool) -> Document:
    owner, _, name = path.rpartition(".")
    fields: Document = {name: []} if has_list else {}
    if plural == "endpointslices":
        fields["addressType"] = "IPv4"
    return NAMED | ({owner: fields} if owner else fields)


@pytest.mark.parametrize("has_list", [False, True])
@pytest.mark.parametrize(("plural", "path"), LISTS)
@scenario
async def test_client_reads_null_and_sending_the_manifest_again_changes_nothing(plural: str, path: str, has_list: bool):
    async with local_api() as api:
        client = Client(api)
        document = manifest(plural, path, has_list=has_list)
        tried = await client.create(plural, document, dryRun="All")
        created = await client.create(plural, document)
        for response in (tried, created):
            assert response.get("spec", response)[path.removeprefix("spec.")] is None
        assert await client.patch(plural, "a", document) == created


@pytest.mark.parametrize(("plural", "path"), LISTS)
@scenario
async def test_policy_sees_null_unless_the_request_has_an_empty_list(plural: str, path: str):
    async with local_api() as api:
        client = Client(api)
        rule = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": [plural], "operations": ["*"]}
        await install(api, policy(f"object.{path} == null", rules=[rule]))
        error = await refused(client.create(plural, manifest(plural, path, has_list=True)))
        assert "failed expression" in error.message
        await client.create(plural, manifest(plural, path, has_list=False))
        await client.patch(plural, "a", {"metadata": {"labels": {"team": "shop"}}})


@scenario
async def test_limit_range_without_limits_admits_pods():
    async with local_api() as api:
        client = Client(api)
        await client.create("limitranges", NAMED)
        await client.create("pods", pod_document("web"))


@pytest.mark.parametrize("ending", [b"", STALE_MARK])
def test_role_that_was_stored_without_rules_is_read_with_one_null(ending: bytes) -> None:
    metadata = {"name": "a", "annotations": {"rules": '{"rules":[]}'}, "resourceVersion": "7"}
    role = ROLE | {"metadata": metadata}
    body = insert_resource_version(encode(role, "write") + ending, 7)
    assert json.loads(body) == role | {"rules": None}
    assert insert_resource_version(body, 7) == body
