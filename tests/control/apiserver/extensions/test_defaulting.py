"""Defaults of custom objects are filled in."""

import copy

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.extensions import defaulting
from tests.control.apiserver.extensions.samples import GADGETS, SCHEMA, call, define, definition, gadget, version
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.schemas.samples import TEXT, spec_tree


@pytest.mark.parametrize(
    ("schema", "given_spec", "filled"),
    [
        ({"type": "object", "properties": {"a": TEXT | {"default": "x"}}}, {}, {"a": "x"}),
        ({"type": "object", "properties": {"a": TEXT | {"default": "x"}}}, {"a": None}, {"a": "x"}),
        ({"type": "object", "properties": {"a": TEXT | {"default": "x", "nullable": True}}}, {"a": None}, {"a": None}),
        ({"type": "object", "default": {}, "properties": {"a": TEXT | {"default": "x"}}}, ..., {"a": "x"}),
        ({"type": "object", "properties": {"a": TEXT | {"default": "x"}}}, ..., ...),
        (
            {"type": "array", "items": {"type": "object", "properties": {"a": TEXT | {"default": "x"}}}},
            [{}, {"a": "y"}],
            [{"a": "x"}, {"a": "y"}],
        ),
    ],
)
def test_defaults_are_filled_in(schema, given_spec, filled):
    document = {} if given_spec is ... else {"spec": given_spec}
    defaulting.apply_defaults(document, spec_tree(schema))
    assert document == ({} if filled is ... else {"spec": filled})


@scenario
async def test_create_response_includes_the_status_defaults_of_the_crd_schema():
    schema = copy.deepcopy(SCHEMA)
    schema["properties"]["status"] = {
        "type": "object",
        "default": {},
        "properties": {"phase": {"type": "string", "default": "New"}},
    }
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(schema={"openAPIV3Schema": schema}, subresources={"status": {}})))
        for query in ({"dryRun": "All"}, {}):
            made = await call(handler, "create", GADGETS, namespace="default", document=gadget("g"), query=query)
            assert made["status"] == {"phase": "New"}


def test_defaults_may_not_multiply_the_size_of_an_object():
    item = {"type": "object", "properties": {"a": TEXT | {"default": "x" * 10_000}}}
    node = spec_tree({"type": "array", "items": item})
    defaulting.apply_defaults({"spec": [{} for _ in range(300)]}, node)
    with pytest.raises(StatusError, match="defaults of the CustomResourceDefinition add more than") as refusal:
        defaulting.apply_defaults({"spec": [{} for _ in range(400)]}, node)
    assert refusal.value.code == 413
