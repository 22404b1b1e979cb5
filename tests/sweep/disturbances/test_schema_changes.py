"""Valid changes of a custom resource."""

import pytest

from minik8s.sweep.disturbances.schema_changes import (
    all_possible_field_changes,
    alternative_values,
    apply_change,
    merge_patch,
    most_promising_field_change,
    patch_between,
    unpullable_image_changes,
    value_at,
)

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


def test_number_boolean_and_enum_spec_fields_are_mutated() -> None:
    spec = {"replicas": 3, "size": 1, "debug": True, "mode": "fast", "image": "a", "nested": {"on": False}, "free": 1}
    assert [*alternative_values({"spec": spec}, SCHEMA)] == [
        (("spec", "replicas"), 2),
        (("spec", "size"), 2),
        (("spec", "debug"), False),
        (("spec", "mode"), "safe"),
        (("spec", "nested", "on"), True),
    ]


def test_fields_inside_lists_and_maps_are_mutated() -> None:
    spec = {"replicas": 1, "debug": True, "mode": "fast", "pools": [{"count": 1}], "limits": {"a": 1, "b.c": 1}}
    assert [*alternative_values({"spec": spec}, SCHEMA)][3:] == [
        (("spec", "pools", "0", "count"), 2),
        (("spec", "limits", "a"), 2),
    ]


def test_unset_optional_fields_are_mutated_except_in_pod_specs() -> None:
    assert [*alternative_values({"spec": {"nested": {}}}, SCHEMA)] == [
        (("spec", "nested", "on"), True),
        (("spec", "debug"), True),
        (("spec", "mode"), "fast"),
    ]
    assert [*alternative_values({"spec": {"containers": []}}, SCHEMA)] == []


def test_field_change_is_converted_to_a_merge_patch() -> None:
    assert merge_patch({}, ("spec", "nested", "on"), True) == {"spec": {"nested": {"on": True}}}
    pools = {"spec": {"pools": [{"count": 1}, {"count": 2, "on": True}]}}
    path = ("spec", "pools", "1", "on")
    assert merge_patch(pools, path, False) == {"spec": {"pools": [{"count": 1}, {"count": 2, "on": False}]}}
    assert merge_patch(pools, path, None) == {"spec": {"pools": [{"count": 1}, {"count": 2}]}}
    assert merge_patch(pools, path, value_at(pools, path)) == pools
    assert value_at({"spec": {"nested": {"on": 1}}}, ("spec", "nested", "on")) == 1
    assert value_at({"spec": {}}, ("spec", "nested", "on")) is None


TEXT = {"type": "string"}
LABELS = {"additionalProperties": TEXT}
ENV = {"items": {"properties": {"name": TEXT, "value": TEXT}, "required": ["name"]}}
APPLICATION = {
    "properties": {
        "spec": {
            "required": ["image"],
            "properties": {
                "image": TEXT,
                "version": TEXT | {"pattern": "^v"},
                "env": ENV,
                "selector": LABELS,
                "service": {"properties": {"labels": LABELS}},
                "backup": {"required": ["bucket"], "properties": {"bucket": TEXT, "labels": LABELS}},
            },
        }
    }
}


def test_fields_are_changed_extended_and_removed_as_the_crd_schema_allows() -> None:
    document = {"spec": {"image": "web", "version": "v1", "env": [{"name": "A", "value": "a"}]}}
    assert all_possible_field_changes(document, APPLICATION) == [
        'spec.image="web:2"',
        'spec.env.0.value="a2"',
        'spec.env+=[{"name":"MINIK8S_SWEEP","value":"minik8s-sweep"}]',
        'spec.service.labels+={"minik8s-sweep":"added"}',
        "spec.version=null",
        "spec.env=null",
        "spec.env.0.value=null",
    ]
    assert [*unpullable_image_changes(document, APPLICATION)] == [(("spec", "image"), "registry.invalid/minik8s-sweep")]


@pytest.mark.parametrize(
    ("change", "spec"),
    [
        ("spec.ports.0=2", {"ports": [2], "labels": {"a": "1"}}),
        ("spec.ports+=[2]", {"ports": [1, 2], "labels": {"a": "1"}}),
        ('spec.labels+={"b.c":"="}', {"ports": [1], "labels": {"a": "1", "b.c": "="}}),
        ("spec.labels=null", {"ports": [1]}),
        ("spec.pod.ports+=[2]", {"ports": [1], "labels": {"a": "1"}, "pod": {"ports": [2]}}),
    ],
)
def test_field_change_expression_is_applied_to_the_object(change: str, spec: object) -> None:
    assert apply_change({"spec": {"ports": [1], "labels": {"a": "1"}}}, change) == {"spec": spec}


def test_merge_patch_is_computed_between_two_object_versions() -> None:
    assert patch_between({"a": {"b": 1, "c": 1}, "d": [1]}, {"a": {"b": 1}, "d": [2]}) == {"a": {"c": None}, "d": [2]}


def test_likeliest_spec_change_is_replicas_and_otherwise_the_image() -> None:
    assert (
        most_promising_field_change({"spec": {"size": 1, "image": "a:1", "replicas": 1}}, SCHEMA) == "spec.replicas=2"
    )
    assert most_promising_field_change({"spec": {"size": 1, "image": "a:1"}}, SCHEMA) == 'spec.image="a:12"'
    assert not most_promising_field_change({"spec": {}}, SCHEMA)


def test_a_kind_without_a_spec_has_its_fields_at_the_top() -> None:
    schema = {"properties": {"metadata": {}, "status": {"properties": {}}, "region": {"type": "string"}}}
    document = {"kind": "Copy", "metadata": {"name": "a"}, "region": "eu"}
    assert all_possible_field_changes(document, schema) == ['region="eu2"', "region=null"]


def test_images_of_a_built_in_kind_are_found_without_a_schema() -> None:
    document = {"spec": {"containers": [{"name": "main", "image": "web"}]}}
    assert [path for path, _ in unpullable_image_changes(document, {})] == [("spec", "containers", "0", "image")]
