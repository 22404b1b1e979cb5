"""Status and scale of custom objects."""

from minik8s.api.request import MERGE_PATCH
from tests.control.apiserver.extensions.samples import GADGETS, call, define, definition, gadget, refused, version
from tests.control.apiserver.harness import ADMIN, local_api, scenario


@scenario
async def test_custom_resource_status_and_scale_subresources_write_only_their_fields():
    subresources = {
        "status": {},
        "scale": {"specReplicasPath": ".spec.count", "statusReplicasPath": ".status.replicas"},
    }
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(subresources=subresources)))
        place = {"namespace": "default", "name": "g"}
        document = gadget("g", count=2) | {"status": {"replicas": 7}}
        made = await call(handler, "create", GADGETS, namespace="default", document=document)
        assert "status" not in made
        made["status"] = {"replicas": 1}
        made["spec"]["count"] = 9
        updated = await call(handler, "update", GADGETS, **place, subresource="status", document=made)
        assert (updated["status"], updated["spec"]["count"]) == ({"replicas": 1}, 2)
        assert updated["metadata"]["generation"] == 1
        scale = await call(handler, "get", GADGETS, **place, subresource="scale")
        assert (scale["kind"], scale["spec"], scale["status"]) == ("Scale", {"replicas": 2}, {"replicas": 1})
        patch = {"spec": {"replicas": 4}}
        scale = await call(
            handler, "patch", GADGETS, **place, subresource="scale", document=patch, content_type=MERGE_PATCH
        )
        assert scale["spec"] == {"replicas": 4}
        found = await call(handler, "get", GADGETS, **place)
        assert (found["spec"]["count"], found["metadata"]["generation"]) == (4, 2)


@scenario
async def test_scale_spec_replicas_path_must_exist_and_fit_in_int32():
    scale = {"specReplicasPath": ".spec.count", "statusReplicasPath": ".status.replicas"}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(subresources={"scale": scale})))
        error = await refused(handler, "create", GADGETS, namespace="default", document=gadget("g", count=2**31))
        assert error.message == (
            'Gadget.example.com "g" is invalid: .spec.count: Invalid value: 2147483648: '
            "should be less than or equal to 2147483647"
        )
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        error = await refused(handler, "get", GADGETS, namespace="default", name="g", subresource="scale")
        assert (error.code, error.message) == (
            500,
            'Internal error occurred: the spec replicas field ".spec.count" does not exist',
        )
        assert [cause.message for cause in error.causes] == ['the spec replicas field ".spec.count" does not exist']


@scenario
async def test_without_a_status_subresource_status_changes_count_as_spec_changes():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler)
        made = await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        patch = {"status": {"replicas": 1}}
        place = {"namespace": "default", "name": "g"}
        done = await call(handler, "patch", GADGETS, **place, document=patch, content_type=MERGE_PATCH)
        assert (made["metadata"]["generation"], done["metadata"]["generation"]) == (1, 2)


@scenario
async def test_a_patch_of_the_scale_must_name_replicas_that_the_object_lacks():
    scale = {"specReplicasPath": ".spec.count", "statusReplicasPath": ".status.replicas"}
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(subresources={"scale": scale})))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        place = {"namespace": "default", "name": "g", "subresource": "scale", "content_type": MERGE_PATCH}
        error = await refused(handler, "patch", GADGETS, **place, document={})
        assert (error.code, error.message) == (400, 'the spec replicas field ".spec.count" cannot be empty')
        for patch in ({"spec": {"replicas": 2}}, {}):
            assert (await call(handler, "patch", GADGETS, **place, document=patch))["spec"] == {"replicas": 2}
