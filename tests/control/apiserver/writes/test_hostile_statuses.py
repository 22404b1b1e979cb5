"""Whatever a client writes to the status of a built-in kind, it is written, or the error is the client's."""

import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import JSON, MERGE_PATCH, Request
from minik8s.control.apiserver.bodies.field_types import fields_of_model
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.seeds import SEEDS

VALUES = (-5, None, "x", [], {}, [{}])


async def code_of(handler, verb, resource, name, sub="", content_type=JSON, **body):
    namespace = "default" if resource.namespaced else ""
    whole = {"apiVersion": resource.api_version, "kind": resource.kind, **body}
    place = (resource.group, resource.version, resource.plural, namespace, name, sub)
    try:
        return (await handler.call(Request(verb, *place, {}, json.dumps(whole).encode(), content_type))).code
    except StatusError as error:
        return error.code


@pytest.mark.long
@scenario
async def test_malformed_status_writes_of_built_in_kinds_never_return_500():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        for kind, resource in KINDS.items():
            if not resource.has_status():
                continue
            name = SEEDS[kind].get("metadata", {}).get("name", "x")
            metadata = {"name": name}
            assert await code_of(handler, "create", resource, "", **{**SEEDS[kind], "metadata": metadata}) == 201, kind
            for field in fields_of_model(fields_of_model(resource.model)["status"].shape.model):
                for value in VALUES:
                    status = {field: value}
                    patched = await code_of(handler, "patch", resource, name, "status", MERGE_PATCH, status=status)
                    put = await code_of(handler, "update", resource, name, "status", metadata=metadata, status=status)
                    assert {patched, put} <= {200, 400, 409, 422}, (kind, status)
