"""The field topology of built-in kinds, from lightkube's models and the list and map types of the Kubernetes API. Pure.

Used by `ownership` and `apply`. Each topology is built on first use and then kept.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any

import msgspec
from lightkube.models.meta_v1 import ObjectMeta

from minik8s.api.documents import Document
from minik8s.api.patches.merge_strategies import RULES
from minik8s.control.apiserver.bodies.field_types import Field, FieldType, fields_of_model
from minik8s.control.apiserver.bodies.normalization import canonicalize
from minik8s.control.apiserver.fields import merge_type_tables as facts
from minik8s.control.apiserver.fields.topology import (
    DEDUCED,
    AtomicTopology,
    ListTopology,
    Node,
    ObjectTopology,
    root_topology,
)

_FORMS = {
    "string": "string",
    "time": "string",
    "microtime": "string",
    "bytes": "string",
    "bool": "boolean",
    "int32": "numeric",
    "int64": "numeric",
    "number": "numeric",
}


@cache
def kind_topology(model: type[msgspec.Struct]) -> ObjectTopology:
    """Returns the topology of a kind, given its model."""
    return root_topology(lambda: _field_topologies(model), object_topology(ObjectMeta))


@cache
def zero_value_of(kind: str, model: type[msgspec.Struct]) -> Document:
    """Returns the object before its first write: Go's zero value of the kind. Do not change it."""
    document: Document = {"metadata": {}}
    fields = fields_of_model(model)
    for part in ("spec", "status"):
        if part in fields and fields[part].shape.form == "object":
            document[part] = {}
    for path in facts.ALWAYS.get(kind, ()):
        _create_nested_objects(document, path.split("."), model)
    canonicalize(document, model)
    return document


def _create_nested_objects(document: Document, path: list[str], model: type[msgspec.Struct]) -> None:
    node: Any = document
    for step in path:
        if step not in fields_of_model(model):
            return  # The field does not exist in this version.
        node = node.setdefault(step, {})
        model = fields_of_model(model)[step].shape.model or model


def openapi_extensions(model: type[msgspec.Struct], field: Field) -> Document:
    """Returns how a field is owned, as x-kubernetes extensions of OpenAPI."""
    place = f"{_model_full_name(model)}.{field.name}"
    node = _topology_of_field_type(field.shape, place)
    match node:
        case ListTopology(keys=()):
            return {"x-kubernetes-list-type": "set"}
        case ListTopology():
            return {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": list(node.keys)}
        case AtomicTopology(form="list"):
            return {"x-kubernetes-list-type": "atomic"}
    return {"x-kubernetes-map-type": "atomic"} if place in facts.ATOMIC else {}


def is_atomic(model: type[msgspec.Struct]) -> bool:
    """Whether objects of a model are owned as a whole."""
    return _model_full_name(model) in facts.ATOMIC


def _model_full_name(model: type[msgspec.Struct]) -> str:
    return f"{model.__module__.rpartition('.')[2]}.{model.__name__}"


def _field_topologies(model: type[msgspec.Struct]) -> Mapping[str, Node]:
    owner = _model_full_name(model)
    return {
        name: _topology_of_field_type(each.shape, f"{owner}.{name}") for name, each in fields_of_model(model).items()
    }


@cache
def object_topology(model: type[msgspec.Struct]) -> AtomicTopology | ObjectTopology:
    """Returns the topology of an object within a kind."""
    return (
        AtomicTopology("map")
        if _model_full_name(model) in facts.ATOMIC
        else ObjectTopology(lambda: _field_topologies(model))
    )


def _topology_of_field_type(shape: FieldType, place: str) -> Node:
    match shape.form:
        case "object":
            assert shape.model
            model = shape.model
            return (
                ObjectTopology(lambda: _field_topologies(model)) if place in facts.GRANULAR else object_topology(model)
            )
        case "map":
            assert shape.item
            return (
                AtomicTopology("map")
                if place in facts.ATOMIC
                else ObjectTopology(dict, _topology_of_field_type(shape.item, ""))
            )
        case "list":
            return _list_topology(shape, place)
        case "any":
            return DEDUCED
    return AtomicTopology(_FORMS.get(shape.form, "scalar"))


def _list_topology(shape: FieldType, place: str) -> Node:
    assert shape.item
    rule = RULES.get(place)
    keys = facts.KEYS.get(place)
    if keys is None and rule and rule.merge and rule.key:
        keys = (rule.key,)
    if keys:
        return ListTopology(_topology_of_field_type(shape.item, ""), keys, facts.KEY_DEFAULTS)
    is_set = place in facts.SETS or (rule is not None and rule.merge and keys is None)
    return ListTopology(_topology_of_field_type(shape.item, "")) if is_set else AtomicTopology("list")
