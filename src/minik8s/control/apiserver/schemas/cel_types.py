"""Derives CEL types and maximum sizes from the schema of a custom resource, to check and cost validation rules. Pure.

Called by `rule_validation` when a definition is written. As SchemaDeclType of k8s.io/apiserver/pkg/cel/common. If a
schema sets no maximum, the size of a request does, because each value needs some bytes of it.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from minik8s.api.documents import Document
from minik8s.control.apiserver.cel.cost_ranges import CostRange
from minik8s.control.apiserver.cel.escaping import escape_field_name
from minik8s.control.apiserver.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    CelType,
    list_of,
    map_of,
    object_of,
)

REQUEST_BYTES_MAX = 3 * 1024 * 1024
_TEXT_BYTES_MAX = REQUEST_BYTES_MAX - 2  # without the quotes
_SCALARS = {"boolean": (BOOL, 4), "number": (DOUBLE, 1), "integer": (INT, 1)}  # with their least size in a request
_MOMENTS = {  # format: type, bytes at least, characters at most
    "duration": (DURATION, 3, 32),
    "date": (TIMESTAMP, 12, 12),
    "date-time": (TIMESTAMP, 21, 32),
}
_METADATA: Document = {"type": "object", "properties": {"name": {"type": "string"}, "generateName": {"type": "string"}}}
_OWN: Document = {"kind": {"type": "string"}, "apiVersion": {"type": "string"}, "metadata": _METADATA}


class DeclaredType(msgspec.Struct, frozen=True):
    """The CEL type and maximum size of a value in the schema. `fields` of an object are by their escaped CEL names."""

    scalar: CelType | None = None
    size_max: int = 0  # of characters, items or properties
    bytes_min: int = 2  # the least number of bytes for a value in a request
    item: "DeclaredType | None" = None  # of a list or map
    is_map: bool = False
    fields: Mapping[str, "DeclaredType"] = msgspec.field(default_factory=dict)

    def cel_type(self, name: str) -> CelType:
        """Returns the CEL type. Object types are named after their path, which begins with `name`."""
        if self.scalar:
            return self.scalar
        if self.item:
            return (
                map_of(self.item.cel_type(f"{name}.@elem"))
                if self.is_map
                else list_of(self.item.cel_type(f"{name}.@idx"))
            )
        return object_of(_LazyFieldTypes(self.fields, name), name)

    def max_size_at(self, path: Sequence[str]) -> CostRange | None:
        """Returns the maximum size of the value at a path, whose first step is a variable."""
        place = self
        for step in path[1:]:
            inner = place._child_type(step)
            if inner is None:
                return None
            place = inner
        return CostRange(0, place.size_max)

    def _child_type(self, step: str) -> "DeclaredType | None":
        if step in ("@items", "@values"):
            return self.item
        if step == "@keys":
            return _KEY if self.is_map else None
        return self.fields.get(step)


_KEY = DeclaredType(STRING)


class _LazyFieldTypes(Mapping[str, CelType]):
    """The CEL types of an object's fields, built on access: rules use only a few fields of a large schema."""

    def __init__(self, fields: Mapping[str, DeclaredType], name: str) -> None:
        self._fields = fields
        self._name = name

    def __getitem__(self, name: str) -> CelType:
        return self._fields[name].cel_type(f"{self._name}.{name}")

    def __iter__(self) -> Iterator[str]:
        return iter(self._fields)

    def __len__(self) -> int:
        return len(self._fields)


def declare_schema_type(schema: Document, *, is_resource: bool = False) -> DeclaredType | None:
    """Returns the CEL declaration for a schema, or None if rules cannot access its values because they have no type."""
    if schema.get("x-kubernetes-int-or-string"):
        return DeclaredType(DYN, _max_characters(schema, _TEXT_BYTES_MAX), 1)
    match schema.get("type"):
        case "array":
            return _declare_list(schema)
        case "object":
            return _declare_object(schema, is_resource=is_resource)
        case "string":
            return _declare_string(schema)
        case str() as name if name in _SCALARS:
            kind, bytes_min = _SCALARS[name]
            return DeclaredType(kind, bytes_min=bytes_min)
    return None


def _declare_nested_type(schema: Document) -> DeclaredType | None:
    return declare_schema_type(schema, is_resource=bool(schema.get("x-kubernetes-embedded-resource")))


def _declare_list(schema: Document) -> DeclaredType | None:
    items = schema.get("items")
    item = _declare_nested_type(items) if isinstance(items, dict) else None
    if item is None:
        return None
    return DeclaredType(
        None, _keyword_limit(schema, "maxItems", (REQUEST_BYTES_MAX - 2) // (item.bytes_min + 1)), item=item
    )


def _declare_object(schema: Document, *, is_resource: bool) -> DeclaredType | None:
    more = schema.get("additionalProperties")
    if isinstance(more, dict):
        item = _declare_nested_type(more)
        if item is None:
            return None
        size = _keyword_limit(schema, "maxProperties", (REQUEST_BYTES_MAX - 2) // (item.bytes_min + 6))
        return DeclaredType(None, size, item=item, is_map=True)
    properties = schema.get("properties") or {}
    needed, bytes_min = schema.get("required") or (), 2
    fields = {}
    for name, each in (properties | _OWN if is_resource else properties).items():
        if (place := _declare_nested_type(each)) is None:
            continue
        if spelt := escape_field_name(name):
            fields[spelt] = place
        if name in needed and each.get("default") is None:
            bytes_min += len(name.encode()) + place.bytes_min + 4
    return DeclaredType(None, 0, bytes_min, fields=fields)


def _declare_string(schema: Document) -> DeclaredType:
    format_ = schema.get("format", "")
    if format_ in _MOMENTS:
        kind, bytes_min, size = _MOMENTS[format_]
        return DeclaredType(kind, size, bytes_min)
    if format_ == "byte":
        return DeclaredType(BYTES, _keyword_limit(schema, "maxLength", _TEXT_BYTES_MAX))
    choices = [len(each.encode()) for each in schema.get("enum") or () if isinstance(each, str)]
    otherwise = max(choices, default=0) if schema.get("enum") else _TEXT_BYTES_MAX
    return DeclaredType(STRING, _max_characters(schema, otherwise))


def _max_characters(schema: Document, otherwise: int) -> int:
    """Returns the maximum number of characters. Each may take four bytes."""
    limit = schema.get("maxLength")
    return otherwise if limit is None else max(int(limit), 0) * 4


def _keyword_limit(schema: Document, keyword: str, otherwise: int) -> int:
    limit = schema.get(keyword)
    return otherwise if limit is None else max(int(limit), 0)
