"""Responses in protobuf contain all that their JSON does, for every field of every built-in kind."""

import json
from typing import Any

import msgspec
import pytest

from minik8s.control.apiserver import removed_versions
from minik8s.control.apiserver.bodies.protobuf import message_fields, message_name, to_json
from minik8s.control.apiserver.bodies.protobuf_responses import from_json
from minik8s.control.apiserver.resources import ALL
from tests.control.apiserver.protobuf_encoder import envelope, field

SAMPLES = {
    "string": "é",
    "bytes": "AP8=",
    "bool": True,
    "int32": -3,
    "int64": 1 << 40,
    "double": 0.5,
    "resource.Quantity": "5Mi",
    "intstr.IntOrString": 80,
    "meta.v1.Time": "1969-11-20T10:00:00Z",
    "meta.v1.MicroTime": "2026-11-20T10:00:00.000123Z",
    "meta.v1.Duration": "1m30s",
    "meta.v1.FieldsV1": {"f:spec": {}},
    "runtime.RawExtension": {"any": [1, "thing"]},
    "apiextensions.v1.JSON": [False],
    "apiextensions.v1.JSONSchemaPropsOrBool": {"type": "string"},
    "apiextensions.v1.JSONSchemaPropsOrArray": [{"type": "string"}],
    "apiextensions.v1.JSONSchemaPropsOrStringArray": ["a"],
}


def with_all_fields(message: str, outer: tuple[str, ...] = ()) -> Any:
    if message in SAMPLES:
        return SAMPLES[message]
    if message.endswith(".ExtraValue"):
        return ["a", "b"]
    document: dict[str, Any] = {}
    for each in () if message in outer else message_fields(message).values():
        value = with_all_fields(each.type, (*outer, message))
        if each.is_inline:
            document |= value
        else:
            document[each.name] = {"[]": [value], "map:": {"key": value}, "": value}[each.many]
    return document


def missing_fields(model: Any, value: Any, outer: tuple[Any, ...] = ()) -> list[str]:
    """The fields of a kind's model that a document does not have."""
    if isinstance(model, msgspec.inspect.UnionType):
        return [name for each in model.types for name in missing_fields(each, value, outer)]
    if isinstance(model, msgspec.inspect.ListType) and isinstance(value, list):
        return missing_fields(model.item_type, value[0], outer)
    if isinstance(model, msgspec.inspect.DictType) and isinstance(value, dict):
        return missing_fields(model.value_type, value.get("key"), outer)
    if not isinstance(model, msgspec.inspect.StructType) or model.cls in outer:
        return []
    names = []
    for each in model.fields:
        if each.encode_name in value:
            names += missing_fields(each.type, value[each.encode_name], (*outer, model.cls))
        elif each.encode_name not in ("apiVersion", "kind") or "metadata" not in value:
            names.append(f"{model.cls.__name__}.{each.encode_name}")
    return names


@pytest.mark.parametrize("resource", [*ALL, *removed_versions.ALL], ids=lambda each: f"{each.api_version}-{each.kind}")
def test_every_field_of_every_kind_survives_a_round_trip(resource):
    document = with_all_fields(message_name(resource.api_version, resource.kind))
    document |= {"apiVersion": resource.api_version, "kind": resource.kind}
    assert missing_fields(msgspec.inspect.type_info(resource.model), document) == []
    assert json.loads(to_json(from_json(json.dumps(document).encode()))) == document


def test_zero_values_are_written_and_null_is_not():
    document = {"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": 0, "selector": None}}
    assert json.loads(to_json(from_json(json.dumps(document).encode())))["spec"] == {"replicas": 0}


@pytest.mark.parametrize(
    ("api_version", "kind", "metadata_number", "item_number"),
    [
        ("v1", "PodList", 1, 2),
        ("meta.k8s.io/v1", "PartialObjectMetadataList", 1, 2),
        ("meta.k8s.io/v1beta1", "PartialObjectMetadataList", 2, 1),
    ],
)
def test_list_has_its_metadata_and_its_items(api_version, kind, metadata_number, item_number):
    items = [{"metadata": {"name": "a"}}] * 2
    document = {"apiVersion": api_version, "kind": kind, "metadata": {"resourceVersion": "5"}, "items": items}
    raw = field(metadata_number, field(2, b"5")) + 2 * field(item_number, field(1, field(1, b"a")))
    assert envelope(api_version, kind, raw).removesuffix(field(3, b"") + field(4, b"")) == from_json(
        json.dumps(document).encode()
    )


def test_stored_schema_with_values_of_wrong_types_gets_zero_values():
    def definition(schema: dict[str, Any]) -> bytes:
        spec = {"versions": [{"schema": {"openAPIV3Schema": schema}}]}
        document = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": spec}
        return from_json(json.dumps(document).encode())

    wrong, zero = {"additionalProperties": "yes", "items": True}, {"additionalProperties": False, "items": []}
    assert definition(wrong) == definition(zero)
