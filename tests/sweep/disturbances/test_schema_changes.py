"""Valid changes of a custom resource."""

from minik8s.sweep.disturbances.schema_changes import changes, merge_patch, value_at

SCHEMA = {
    "properties": {
        "spec": {
            "properties": {
                "replicas": {"type": "integer", "minimum": 0, "maximum": 3},
                "size": {"type": "integer"},
                "debug": {"type": "boolean"},
                "mode": {"type": "string", "enum": ["fast", "safe"]},
                "image": {"type": "string"},
                "nested": {"properties": {"on": {"type": "boolean"}}},
                "pools": {"items": {"properties": {"count": {"type": "integer"}}}},
                "limits": {"additionalProperties": {"type": "integer"}},
            }
        }
    }
}


def test_numbers_booleans_and_enumerations_get_another_value() -> None:
    spec = {"replicas": 3, "size": 1, "debug": True, "mode": "fast", "image": "a", "nested": {"on": False}, "free": 1}
    assert [*changes({"spec": spec}, SCHEMA)] == [
        (("spec", "replicas"), 2),
        (("spec", "size"), 2),
        (("spec", "debug"), False),
        (("spec", "mode"), "safe"),
        (("spec", "nested", "on"), True),
    ]


def test_items_of_lists_and_maps_get_another_value() -> None:
    spec = {"replicas": 1, "debug": True, "mode": "fast", "pools": [{"count": 1}], "limits": {"a": 1, "b.c": 1}}
    assert [*changes({"spec": spec}, SCHEMA)][3:] == [
        (("spec", "pools", "0", "count"), 2),
        (("spec", "limits", "a"), 2),
    ]


def test_optional_fields_are_set_but_not_those_of_pods() -> None:
    assert [*changes({"spec": {"nested": {}}}, SCHEMA)] == [
        (("spec", "nested", "on"), True),
        (("spec", "debug"), True),
        (("spec", "mode"), "fast"),
    ]
    assert [*changes({"spec": {"containers": []}}, SCHEMA)] == []


def test_a_change_is_a_patch() -> None:
    assert merge_patch({}, ("spec", "nested", "on"), True) == {"spec": {"nested": {"on": True}}}
    pools = {"spec": {"pools": [{"count": 1}, {"count": 2, "on": True}]}}
    path = ("spec", "pools", "1", "on")
    assert merge_patch(pools, path, False) == {"spec": {"pools": [{"count": 1}, {"count": 2, "on": False}]}}
    assert merge_patch(pools, path, None) == {"spec": {"pools": [{"count": 1}, {"count": 2}]}}
    assert merge_patch(pools, path, value_at(pools, path)) == pools
    assert value_at({"spec": {"nested": {"on": 1}}}, ("spec", "nested", "on")) == 1
    assert value_at({"spec": {}}, ("spec", "nested", "on")) is None
