"""Pruning: removes the fields of a custom object that are not in its schema. Pure.

As k8s.io/apiextensions-apiserver schema/pruning, schema/objectmeta and schema/defaulting (for nulls). Where unknown
fields are preserved, known fields below them are still pruned; on a list, this also applies to its items. Nulls that
are not allowed are removed, unless a default replaces them. Metadata keeps the fields of ObjectMeta that have the right
type.
"""

from enum import IntEnum
from typing import Any

from lightkube.models.meta_v1 import ObjectMeta

from minik8s.api.documents import Document
from minik8s.api.encoding.duplicate_keys import REPORTED_MAX, ObjectWithDuplicateKeys
from minik8s.api.encoding.go_numbers import convert_number
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.strict_decoding import (
    Place,
    StrictDecodingErrors,
    check_and_prune_fields,
    conforms_to_model,
    format_place,
)
from minik8s.control.apiserver.schemas.custom_object import CustomObject
from minik8s.control.apiserver.schemas.structural import OBJECT_META, SchemaNode

_OMITTED_WHEN_EMPTY = frozenset({"generateName", "labels", "annotations", "finalizers", "ownerReferences"})
_CONTAINERS = (dict, list)
_PLAIN = frozenset({str, int, bool})  # Values of these types need no pruning.
_NO_SCHEMA = SchemaNode({})


def prune(document: Document, node: SchemaNode, faults: list[str], keeps_nulls: bool = False) -> Document:
    """Returns a copy of an object without unknown fields.

    Adds the first unknown and duplicate fields to `faults`. Raises ValueError for metadata of wrong types.
    `keeps_nulls`: nulls that are not allowed stay, so that validation refuses them.
    """
    messages: list[str] = []
    pruner = _Pruner(messages, keeps_nulls=keeps_nulls)
    pruned = pruner.prune_object(document, node, None, is_resource=True, preserves=node.preserves)
    faults += sorted(messages, key=_strict_decoding_error_sort_key)
    return pruned


class _EmbeddedMetadataMessage(str):
    """A message about the metadata of an embedded object. Its path alone does not show that."""


class _Rank(IntEnum):
    """The order in which upstream reports the fields that strict decoding refuses."""

    DUPLICATE = 0
    UNKNOWN_IN_METADATA = 1
    UNKNOWN = 2
    UNKNOWN_IN_EMBEDDED_METADATA = 3


def _strict_decoding_error_sort_key(error: str) -> tuple[_Rank, str]:
    """Sorts messages by rank, and those about unknown fields then by path. Duplicate fields keep their order."""
    if not error.startswith("unknown"):
        return _Rank.DUPLICATE, ""
    if isinstance(error, _EmbeddedMetadataMessage):
        return _Rank.UNKNOWN_IN_EMBEDDED_METADATA, error
    if error.startswith('unknown field "metadata.'):
        return _Rank.UNKNOWN_IN_METADATA, error
    return _Rank.UNKNOWN, error


def prune_value(value: Any, node: SchemaNode, faults: list[str] | None = None) -> Any:
    """Prunes a value inside an object. Raises ValueError for embedded metadata of wrong types."""
    return _Pruner([] if faults is None else faults, keeps_nulls=False).prune_value(value, node, None)


class _Pruner:
    """Copies a value without its unknown fields, and adds messages about them to `errors`."""

    __slots__ = ("_errors", "_keeps_nulls")

    def __init__(self, errors: list[str], *, keeps_nulls: bool) -> None:
        self._errors = errors
        self._keeps_nulls = keeps_nulls

    def prune_value(self, value: Any, node: SchemaNode | None, place: Place, *, preserves: bool = False) -> Any:
        """Prunes a value, whose `node` is None if it has no schema. With `preserves`, it keeps unknown fields."""
        if type(value) is float:
            return convert_number(value)
        if not isinstance(value, _CONTAINERS):
            return value
        node = node or _NO_SCHEMA
        preserves = preserves or node.preserves
        if isinstance(value, dict):
            return self.prune_object(value, node, place, is_resource=node.is_resource, preserves=preserves)
        items = node.items
        return [self.prune_value(item, items, (place, index), preserves=preserves) for index, item in enumerate(value)]

    def prune_object(
        self, value: Document, node: SchemaNode, place: Place, *, is_resource: bool, preserves: bool
    ) -> Document:
        """Prunes an object. A resource has apiVersion, kind and metadata, whatever its schema says."""
        errors = self._errors
        # Duplicate keys that have line numbers come from YAML. Only those of JSON are reported here.
        if isinstance(value, ObjectWithDuplicateKeys) and not value.lines and len(errors) < REPORTED_MAX:
            errors += [f'duplicate field "{format_place((place, name))}"' for name in value.names[:REPORTED_MAX]]

        pruned: Document = {}
        properties = node.properties
        additional = node.additional
        for name, item in value.items():
            child = properties.get(name) or additional
            if item is None and child is not None and self._drops_null(child):
                continue
            if is_resource and name in OBJECT_META:
                pruned[name] = self._prune_resource_metadata(item, place) if name == "metadata" else item
            elif child is not None or node.is_map:
                pruned[name] = item if type(item) in _PLAIN else self.prune_value(item, child, (place, name))
            elif preserves:
                pruned[name] = (
                    item if type(item) in _PLAIN else self.prune_value(item, None, (place, name), preserves=True)
                )
            elif len(errors) < REPORTED_MAX:
                errors.append(f'unknown field "{format_place((place, name))}"')
        return pruned

    def _drops_null(self, node: SchemaNode) -> bool:
        """Whether a null is removed here. Go's clients write null for fields that they leave empty."""
        return not (self._keeps_nulls or node.is_nullable or node.has_default)

    def _prune_resource_metadata(self, value: Any, resource_place: Place) -> Document:
        """Prunes metadata, and omits its empty fields, as Go does when it encodes ObjectMeta."""
        place = (resource_place, "metadata")
        if resource_place is None:  # The resource is the root.
            metadata = _prune_metadata(value, place, self._errors)
            omitted = _OMITTED_WHEN_EMPTY  # The write pipeline handles the other fields of the object's own metadata.
        else:
            metadata = _prune_embedded_metadata(value, place, self._errors)
            omitted = frozenset(metadata)
        return {name: item for name, item in metadata.items() if name not in omitted or item not in ("", [], {})}


def _prune_embedded_metadata(value: Any, place: Place, errors: list[str]) -> Any:
    first_new = len(errors)
    try:
        metadata = _prune_metadata(value, place, errors)
    except ValueError as error:
        path = format_place(place)
        raise ValueError(f"{path}: {invalid(path, value, str(error)).message}") from None
    errors[first_new:] = map(_EmbeddedMetadataMessage, errors[first_new:])
    return metadata


def _prune_metadata(value: Any, place: Place, errors: list[str]) -> Any:
    if value is None:
        return {}
    if not isinstance(value, dict):
        path = format_place(place)
        raise ValueError(
            f"json: cannot unmarshal {_json_type(value)} into Go struct field .{path} of type v1.ObjectMeta"
        )
    metadata = _without_nulls(value)
    if isinstance(value, ObjectWithDuplicateKeys) or not conforms_to_model(metadata, ObjectMeta):
        return _prune_irregular_metadata(value, place, errors)
    for owner in metadata.get("ownerReferences", ()):
        if None in owner.values():
            return metadata | {"ownerReferences": list(map(_without_nulls, metadata["ownerReferences"]))}
    return metadata


def _prune_irregular_metadata(value: Document, place: Place, errors: list[str]) -> Any:
    """Prunes metadata that has duplicate fields, or does not conform to ObjectMeta."""
    findings = StrictDecodingErrors()
    # Objects are also pruned when they are read, so these may be stored values.
    checked = check_and_prune_fields({"metadata": value}, CustomObject, findings, stored=value)["metadata"]
    if findings.errors and len(errors) < REPORTED_MAX:
        # The findings have paths such as "metadata.x". In an embedded object, its own path goes before them.
        prefix = format_place(place).removesuffix("metadata")
        errors += [error.replace('field "', f'field "{prefix}', 1) for error in findings.errors]
    return checked


def _without_nulls(value: Document) -> Document:
    return {name: item for name, item in value.items() if item is not None}


def _json_type(value: Any) -> str:
    return {str: "string", bool: "bool", int: "number", float: "number", list: "array"}.get(type(value), "object")
