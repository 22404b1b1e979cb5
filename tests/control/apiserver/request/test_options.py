"""Options of writes that make no sense are refused in upstream's words."""

import contextlib
import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH, MERGE_PATCH, Request
from minik8s.control.apiserver.request.options import validate_write_options
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.writes.client import Client, refused


@pytest.mark.parametrize(
    ("verb", "query", "content_type"),
    [
        ("create", {"dryRun": "All", "fieldValidation": "Strict", "fieldManager": "me"}, ""),
        ("patch", {"fieldManager": "me", "force": "true"}, APPLY_PATCH),
    ],
)
def test_valid_dry_run_field_manager_and_field_validation_options_are_accepted(verb, query, content_type):
    validate_write_options(Request(verb, "", "v1", "pods", query=query, content_type=content_type))


@pytest.mark.parametrize(
    ("verb", "query", "content_type", "text"),
    [
        ("create", {"dryRun": "Some"}, "", 'dryRun: Unsupported value: ["Some"]: supported values: "All"'),
        ("create", {"fieldValidation": "Maybe"}, "", 'fieldValidation: Unsupported value: "Maybe"'),
        ("update", {"fieldManager": "x" * 129}, "", "fieldManager: Too long: may not be more than 128 bytes"),
        ("update", {"fieldManager": "a\n"}, "", "invalid character U+000A (at position 1)"),
        ("patch", {}, APPLY_PATCH, "fieldManager: Required value: is required for apply patch"),
        ("patch", {"force": "true"}, MERGE_PATCH, "force: Forbidden: may not be specified for non-apply patch"),
    ],
)
def test_invalid_dry_run_field_manager_or_field_validation_options_return_422(verb, query, content_type, text):
    with pytest.raises(StatusError) as refused:
        validate_write_options(Request(verb, "", "v1", "pods", query=query, content_type=content_type))
    assert refused.value.code == 422
    assert text in refused.value.message


@scenario
async def test_get_with_the_removed_parameter_export_is_refused():
    async with local_api() as api:
        client = Client(api)
        assert (await refused(client.call("get", "namespaces", "default", export="true"))).code == 400
        await client.call("get", "namespaces", "default", export="false")


def test_force_does_not_hide_that_the_type_of_a_patch_is_unsupported():
    query = {"fieldManager": "me", "force": "true"}
    validate_write_options(Request("patch", "", "v1", "pods", query=query, content_type="application/apply-patch+cbor"))


@pytest.mark.parametrize(("force", "is_forced"), [("True", True), ("False", False)])
@scenario
async def test_force_is_read_as_every_other_boolean(force, is_forced):
    async with local_api() as api:

        async def apply(manager):
            document = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"key": manager}}
            fields = {"query": {"fieldManager": manager, "force": force}, "body": json.dumps(document).encode()}
            request = Request("patch", "", "v1", "configmaps", "default", "a", content_type=APPLY_PATCH, **fields)
            await api.as_user(ADMIN).call(request)

        await apply("first")
        with contextlib.nullcontext() if is_forced else pytest.raises(StatusError, match="conflict"):
            await apply("second")
