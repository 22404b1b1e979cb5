"""The changes of a live timeline continue those of the past."""

from typing import Any

from minik8s.tools.timeline.document import ObjectIdentity, Timeline, TimelineObjectChange
from minik8s.tools.ui.live_objects import LiveObjects, ObjectKey

PAST = Timeline(
    cluster="a",
    start_ms=0,
    end_ms=1,
    objects=[
        ObjectIdentity(
            id=0, kind="ConfigMap", api_version="v1", resource="configmaps", namespace="b", name="c", uid="1"
        )
    ],
    changes=[
        TimelineObjectChange(at_ms=0, revision=1, object=0, type="create", value={"data": {"a": "1"}}),
        TimelineObjectChange(at_ms=1, revision=2, object=0, type="update", patch={"data": {"b": "2"}}),
    ],
)


def config_map(uid: str = "1", **data: str) -> dict[str, Any]:
    metadata = {"name": "c", "namespace": "b", "uid": uid, "resourceVersion": "7"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def test_live_update_is_a_patch_against_the_last_recorded_version() -> None:
    objects = LiveObjects(PAST, lambda secret: secret)
    identity, change = objects.put("configmaps", config_map(a="1", b="3"), 5, is_new=False)
    assert identity is None and change is not None
    assert change.patch is not None and change.patch["data"] == {"b": "3"}
    assert objects.put("configmaps", config_map(a="1", b="3"), 6, is_new=False) == (None, None)


def test_object_recreated_with_a_new_uid_is_tracked_as_a_new_object() -> None:
    identity, change = LiveObjects(PAST, lambda secret: secret).put("configmaps", config_map("2"), 5, is_new=True)
    assert identity and identity.id == 1
    assert change and (change.type, change.object, change.revision) == ("create", 1, 7)


def test_objects_absent_from_a_relist_are_detected_as_deleted() -> None:
    objects = LiveObjects(PAST, lambda secret: secret)
    assert objects.keys_absent_from_list_result("configmaps", "", []) == [ObjectKey("configmaps", "b", "c")]
    assert objects.keys_absent_from_list_result("configmaps", "other", []) == []
    assert objects.keys_absent_from_list_result("configmaps", "b", [config_map()]) == []
    change = objects.delete(ObjectKey("configmaps", "b", "c"), 9, 5)
    assert change and (change.type, change.object) == ("delete", 0)
