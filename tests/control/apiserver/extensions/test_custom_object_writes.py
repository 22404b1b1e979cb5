"""What a write of a custom object or of its subresources accepts, owns and reports."""

import pytest

from minik8s.api.request import APPLY_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from minik8s.control.apiserver.extensions.custom_validation import CustomObjectValidator
from minik8s.control.apiserver.extensions.defaulting import apply_defaults
from minik8s.control.apiserver.schemas.default_validation import default_errors
from minik8s.control.apiserver.schemas.pruning import prune
from minik8s.control.apiserver.schemas.structural import build_schema_tree
from minik8s.control.apiserver.schemas.subschemas import list_subschemas
from tests.control.apiserver.extensions.samples import GADGETS, call, define, definition, gadget, refused, version
from tests.control.apiserver.harness import ADMIN, local_api, scenario

PLACE = {"namespace": "default", "name": "g"}
OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
EMBEDDED = OPEN | {"x-kubernetes-embedded-resource": True}
SCALE = {"specReplicasPath": ".spec.count", "statusReplicasPath": ".status.replicas"}


def object_with(**properties):
    return {"type": "object", "properties": properties}


async def invalid_fields(schema, new, old):
    return [cause.field for cause in await CustomObjectValidator(build_schema_tree(schema)).validation_errors(new, old)]


@pytest.mark.parametrize("limit", [{"maxItems": 1}, {"x-kubernetes-validations": [{"rule": "size(self) < 2"}]}])
@scenario
async def test_a_list_of_type_map_in_another_order_counts_as_unchanged(limit):
    item = object_with(name={"type": "string"}, size={"type": "integer"})
    ordered = {"type": "array", "items": item} | limit
    keyed = ordered | {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
    old = {"parts": [{"name": "a"}, {"name": "b"}]}
    reordered = {"parts": [{"name": "b"}, {"name": "a"}]}
    changed = {"parts": [{"name": "b", "size": 1}, {"name": "a"}]}
    assert await invalid_fields(object_with(parts=keyed), reordered, old) == []
    assert await invalid_fields(object_with(parts=keyed), changed, old) == ["parts"]
    assert await invalid_fields(object_with(parts=ordered), reordered, old) == ["parts"]


@pytest.mark.parametrize("rule", [{"pattern": "v2$"}, {"x-kubernetes-validations": [{"rule": "self.endsWith('v2')"}]}])
@scenario
async def test_a_rule_for_the_api_version_applies_to_updates(rule):
    schema = object_with(apiVersion={"type": "string"} | rule, spec=OPEN)
    assert await invalid_fields(schema, gadget("g", count=2), gadget("g", count=1)) == ["apiVersion"]


def test_unknown_metadata_in_the_default_of_an_embedded_object_is_accepted_and_dropped():
    embedded = {"apiVersion": "a/v1", "kind": "A", "metadata": {"name": "a"}}
    default = embedded | {"metadata": {"name": "a", "colour": "red"}}
    around = object_with(inner=EMBEDDED) | {"default": {"inner": default}}
    of_metadata = EMBEDDED | object_with(metadata={"type": "object", "default": default["metadata"]})
    node = build_schema_tree(object_with(whole=EMBEDDED | {"default": default}, around=around, part=of_metadata))
    assert list(default_errors(list_subschemas(node.schema, "schema"))) == []
    document = {"part": {"apiVersion": "a/v1", "kind": "A"}}
    apply_defaults(document, node)
    assert document == {"whole": embedded, "around": {"inner": embedded}, "part": embedded}


def test_a_wrong_type_in_embedded_metadata_is_reported_with_its_path():
    node = build_schema_tree(object_with(inner=EMBEDDED))
    with pytest.raises(ValueError, match=r"^inner\.metadata: Invalid value: .*cannot unmarshal number"):
        prune({"inner": {"metadata": {"namespace": 42}}}, node, [])


@scenario
async def test_brackets_in_the_path_of_replicas_are_part_of_the_name():
    subresources = {"scale": SCALE | {"specReplicasPath": ".spec.count[0]"}}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(schema={"openAPIV3Schema": OPEN}, subresources=subresources)))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g", **{"count[0]": 2}))
        scale = {"spec": {"replicas": 3}}
        await call(handler, "patch", GADGETS, **PLACE, subresource="scale", document=scale, content_type=MERGE_PATCH)
        assert (await call(handler, "get", GADGETS, **PLACE))["spec"] == {"count[0]": 3}


@scenario
async def test_scaling_takes_only_the_replicas_from_their_applier():
    schema = {"openAPIV3Schema": OPEN}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(schema=schema, subresources={"scale": SCALE})))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g", size=1))
        apply = {"document": gadget("g", count=2), "content_type": APPLY_PATCH, "query": {"fieldManager": "a"}}
        await call(handler, "patch", GADGETS, **PLACE, **apply)
        scale = {"document": {"spec": {"replicas": 3}}, "content_type": MERGE_PATCH, "query": {"fieldManager": "b"}}
        await call(handler, "patch", GADGETS, **PLACE, subresource="scale", **scale)
        applier, scaler, _ = (await call(handler, "get", GADGETS, **PLACE))["metadata"]["managedFields"]
        assert applier["fieldsV1"] == {"f:spec": {}}
        assert scaler["fieldsV1"] == {"f:spec": {"f:count": {}}}


@scenario
async def test_the_scale_of_a_custom_object_refuses_a_strategic_merge_patch():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(subresources={"scale": SCALE})))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g", count=1))
        patch = {"document": {"spec": {"replicas": 3}}, "content_type": STRATEGIC_MERGE_PATCH}
        assert (await refused(handler, "patch", GADGETS, **PLACE, subresource="scale", **patch)).code == 415


@scenario
async def test_an_error_in_a_write_of_the_status_names_the_status_once():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(subresources={"status": {}})))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        patch = {"document": {"status": {"replicas": "many"}}, "content_type": MERGE_PATCH}
        error = await refused(handler, "patch", GADGETS, **PLACE, subresource="status", **patch)
        assert 'status.replicas: Invalid value: "string": replicas in body must be' in error.message


@scenario
async def test_an_apply_to_the_status_does_not_own_the_labels_that_it_drops():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(subresources={"status": {}})))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        config = gadget("g") | {"metadata": {"name": "g", "labels": {"a": "b"}}, "status": {"replicas": 1}}
        apply = {"document": config, "content_type": APPLY_PATCH, "query": {"fieldManager": "a"}}
        applied = await call(handler, "patch", GADGETS, **PLACE, subresource="status", **apply)
        assert applied["metadata"]["managedFields"][0]["fieldsV1"] == {"f:status": {"f:replicas": {}}}


@scenario
async def test_a_body_of_another_version_is_refused_with_both_versions():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler)
        error = await refused(handler, "create", GADGETS, namespace="default", document=gadget("g", "example.com/v2"))
        assert error.message == (
            "the API version in the data (example.com/v2) does not match the expected API version (example.com/v1)"
        )
