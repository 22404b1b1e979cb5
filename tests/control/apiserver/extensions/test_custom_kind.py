"""Custom kinds from end to end: defined, served, written, read, in each of their versions."""

import copy

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH, Request
from minik8s.control.apiserver.extensions.custom_validation import CustomObjectValidator
from minik8s.control.apiserver.schemas.structural import build_schema_tree
from tests.control.apiserver.extensions.samples import (
    GADGETS,
    SCHEMA,
    call,
    define,
    definition,
    gadget,
    refused,
    version,
)
from tests.control.apiserver.harness import ADMIN, local_api, scenario


@scenario
async def test_custom_kind_is_served_and_supports_its_lifecycle():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler)
        made = await call(handler, "create", GADGETS, namespace="default", document=gadget("g", count=2))
        assert made["spec"] == {"count": 2, "color": "red"}
        assert made["metadata"]["generation"] == 1
        listed = await call(handler, "list", GADGETS)
        assert (listed["kind"], [item["metadata"]["name"] for item in listed["items"]]) == ("GadgetList", ["g"])
        made["spec"]["count"] = 3
        updated = await call(handler, "update", GADGETS, namespace="default", name="g", document=made)
        assert updated["metadata"]["generation"] == 2
        await call(handler, "delete", GADGETS, namespace="default", name="g")
        with pytest.raises(StatusError) as failure:
            await call(handler, "get", GADGETS, namespace="default", name="g")
        assert failure.value.message == 'gadgets.example.com "g" not found'


@pytest.mark.parametrize("plural", ["endpoints", "ingresses", "nodes", "persistentvolumeclaims", "pods", "services"])
@scenario
async def test_crd_with_the_plural_of_a_built_in_kind_gets_no_built_in_behavior(plural):
    """As services.serving.knative.dev."""
    names = {"plural": plural, "kind": "Gadget"}
    made = definition(names=names) | {"metadata": {"name": f"{plural}.example.com"}}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, made)
        place = ("example.com", "v1", plural)
        written = await call(handler, "create", place, namespace="default", document=gadget("g", count=2))
        assert written["spec"] == {"count": 2, "color": "red"}
        assert "finalizers" not in written["metadata"]


@scenario
async def test_custom_resource_list_kind_comes_from_the_crd_names():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        names = {"plural": "gadgets", "kind": "Gadget", "listKind": "Gadgetry"}
        await define(handler, definition(names=names))
        assert (await call(handler, "list", GADGETS))["kind"] == "Gadgetry"


@scenario
async def test_custom_resource_update_requires_a_resource_version():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler)
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        error = await refused(handler, "update", GADGETS, namespace="default", name="g", document=gadget("g", count=2))
        assert error.message == (
            'gadgets.example.com "g" is invalid: metadata.resourceVersion: Invalid value: 0: '
            "must be specified for an update"
        )


@scenario
async def test_custom_objects_are_shared_by_all_served_versions_of_a_crd():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        beta = version("v1beta1", storage=False, deprecated=True)
        await define(handler, definition(version(), beta))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        old = ("example.com", "v1beta1", "gadgets")
        listed = await call(handler, "list", old)
        assert (listed["apiVersion"], listed["items"][0]["apiVersion"]) == ("example.com/v1beta1",) * 2
        made = await call(handler, "create", old, namespace="default", document=gadget("h", "example.com/v1beta1"))
        assert made["apiVersion"] == "example.com/v1beta1"
        found = await call(handler, "get", GADGETS, namespace="default", name="h")
        assert found["apiVersion"] == "example.com/v1"
        answer = await handler.call(Request("list", *old))
        assert answer.warnings == ("example.com/v1beta1 Gadget is deprecated; use example.com/v1 Gadget",)


@scenario
async def test_fields_unknown_to_the_storage_version_are_pruned():
    newer = copy.deepcopy(SCHEMA)
    newer["properties"]["spec"]["properties"]["extra"] = {"type": "string"}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        v2 = version("v2", storage=False, schema={"openAPIV3Schema": newer})
        await define(handler, definition(version(), v2))
        document = gadget("g", "example.com/v2", count=1, extra="x")
        made = await call(handler, "create", ("example.com", "v2", "gadgets"), namespace="default", document=document)
        assert made["spec"] == {"count": 1, "color": "red"}


@scenario
async def test_custom_resource_field_change_from_1_to_true_is_stored():
    """In Python they are equal."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(schema=schema)))
        made = await call(handler, "create", GADGETS, namespace="default", document=gadget("g", strict=1))
        made["spec"] = {"strict": True}
        changed = await call(handler, "update", GADGETS, namespace="default", name="g", document=made)
        assert changed["spec"]["strict"] is True
        assert changed["metadata"]["generation"] == 2
        for strict in (1, True):
            changed = await call(
                handler,
                "patch",
                GADGETS,
                namespace="default",
                name="applied",
                document=gadget("applied", strict=strict),
                content_type=APPLY_PATCH,
                query={"fieldManager": "m"},
            )
            assert changed["spec"]["strict"] is strict


@scenario
async def test_empty_body_is_no_custom_object():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler)
        error = await refused(handler, "create", GADGETS, document={}, namespace="default")
        assert error.code == 400
        assert "Object 'Kind' is missing" in error.message


@scenario
async def test_api_version_is_validated_although_the_object_is_unchanged():
    schema = {"type": "object", "properties": {"apiVersion": {"type": "string", "enum": ["example.com/v2"]}}}
    causes = await CustomObjectValidator(build_schema_tree(schema)).validation_errors(gadget("a"), gadget("a"))
    assert [cause.field for cause in causes] == ["apiVersion"]
