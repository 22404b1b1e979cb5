"""Operations on typed values for server-side apply: list the fields of a configuration, merge, and remove fields. Pure.

Called by `apply`. As the walkers of sigs.k8s.io/structured-merge-diff/typed, based on `topology`.
"""

from typing import Any

from minik8s.control.apiserver.fields.field_set import SELF, FieldSet, format_path_element
from minik8s.control.apiserver.fields.topology import (
    ANYTHING,
    AtomicTopology,
    DeducedTopology,
    ListTopology,
    MissingListKey,
    Node,
    ObjectTopology,
)


class SchemaMismatch(Exception):
    """A configuration does not match the schema of its kind. The message lists each field, as upstream."""


def to_field_set(node: Node, value: Any, *, strict: bool = True) -> FieldSet:
    """Returns the fields that a value has: leaves, list elements, map keys and empty values.

    Fields of objects count only by their content. Raises SchemaMismatch for unknown fields, wrong types and repeated
    elements, unless `strict` is False, as for objects that are already stored.
    """
    errors: list[str] = []
    fields = _descendant_field_set(node, value, (), errors if strict else None)
    if errors:
        raise SchemaMismatch(errors[0] if len(errors) == 1 else "errors:\n  " + "\n  ".join(errors))
    return fields or {}


_Path = tuple[str, ...]  # of path elements


def _descendant_field_set(node: Node, value: Any, path: _Path, errors: list[str] | None) -> FieldSet | None:
    """Returns the fields below a value, without the value itself; None if it is owned as a whole."""
    if isinstance(node, DeducedTopology):
        return _descendant_field_set(ANYTHING, value, path, errors) if isinstance(value, dict) else None
    if value is None:
        return None
    if isinstance(node, AtomicTopology):
        if errors is not None and (wrong := _type_mismatch_error(node.form, value)):
            errors.append(f"{_format_path(path)}: {wrong}")
        return None
    if isinstance(node, ObjectTopology):
        return _object_field_set(node, value, path, errors)
    return _list_field_set(node, value, path, errors)


def _object_field_set(node: ObjectTopology, value: Any, path: _Path, errors: list[str] | None) -> FieldSet | None:
    if not isinstance(value, dict):
        if errors is not None:
            errors.append(f"{_format_path(path)}: expected map, got {_format_as_go_value(value)}")
        return None
    fields: FieldSet = {}
    for name, item in value.items():
        element = "f:" + name
        declared = node.declared_fields.get(name)
        below = declared or node.rest
        if below is None:
            if errors is not None:
                errors.append(f"{_format_path((*path, element))}: field not declared in schema")
            continue
        inner = _descendant_field_set(below, item, (*path, element), errors)
        if name in node.hidden:
            continue
        is_member = inner is None or item == {} or declared is None
        if inner:
            fields[element] = {SELF: {}} | inner if is_member else inner
        elif is_member:
            fields[element] = {}
    return fields


def _list_field_set(node: ListTopology, value: Any, path: _Path, errors: list[str] | None) -> FieldSet | None:
    if not isinstance(value, list):
        if errors is not None:
            errors.append(f"{_format_path(path)}: expected list, got {_format_as_go_value(value)}")
        return None
    if not value and errors is None:
        return None  # An empty list is null in Go, which counts as a value.
    fields: FieldSet = {}
    for index, item in enumerate(value):
        try:
            element = node.path_element(item)
        except MissingListKey as error:
            if errors is not None:
                errors.append(f"{_format_path(path)}: element {index}: {error}")
            continue
        if element in fields and errors is not None:
            errors.append(f"{_format_path(path)}: duplicate entries for key {format_path_element(element)}")
        inner = _descendant_field_set(node.item, item, (*path, element), errors)
        fields[element] = {SELF: {}} | inner if inner else {}
    return fields


def _format_path(path: _Path) -> str:
    return "".join(map(format_path_element, path))


def _type_mismatch_error(form: str, value: Any) -> str | None:
    """Returns what is wrong with a value that is owned as a whole, or None."""
    match form:
        case "string" if not isinstance(value, str):
            expected = "string"
        case "numeric" if isinstance(value, bool) or not isinstance(value, int | float):
            expected = "numeric (int or float)"
        case "boolean" if not isinstance(value, bool):
            expected = "boolean"
        case "list" if not isinstance(value, list):
            expected = "list"
        case "map" if not isinstance(value, dict):
            expected = "map"
        case "scalar" if isinstance(value, dict | list):
            expected = "scalar"
        case _:
            return None
    return f"expected {expected}, got {_format_as_go_value(value)}"


def _format_as_go_value(value: Any) -> str:
    shown = {True: "true", False: "false"}.get(value) if isinstance(value, bool) else None
    return f"&value.valueUnstructured{{Value:{shown or repr(value).replace(chr(39), chr(34))}}}"


def merge(node: Node, live: Any, config: Any) -> Any:
    """Merges `config` into `live`. The result shares data with both.

    As upstream, a null or an empty list replaces only a value that is owned as a whole.
    """
    if config is None:
        return None if isinstance(node, AtomicTopology) or not live or not isinstance(live, dict | list) else live
    if isinstance(node, DeducedTopology):
        node = ANYTHING
    if isinstance(node, ObjectTopology) and isinstance(live, dict) and isinstance(config, dict):
        merged = dict(live)
        for name, item in config.items():
            merged[name] = merge(node.child_topology(name), live[name], item) if name in live else item
        return merged
    if isinstance(node, ListTopology) and isinstance(live, list) and isinstance(config, list) and live:
        return _merge_items(node, live, config)
    return config


def _merge_items(node: ListTopology, live: list[Any], config: list[Any]) -> list[Any]:
    """Merges two lists: elements of the configuration in its order, the others at their place in the live list."""
    try:
        configured = {node.path_element(item): item for item in config}
        here = [node.path_element(item) for item in live]
    except MissingListKey:
        return config
    first = dict(reversed(list(zip(here, live, strict=True))))
    shared = [element for element in configured if element in first]
    merged: list[Any] = []
    queue = list(configured)
    for element, item in zip(here, live, strict=True):
        if element not in configured:
            merged.append(item)  # Elements that only the live list has are kept, even duplicates; as upstream.
            continue
        if not shared or element != shared[0]:
            continue  # Its position is that in the configuration.
        while queue:
            taken = queue.pop(0)
            merged.append(merge(node.item, first[taken], configured[taken]) if taken in first else configured[taken])
            if taken in shared:
                shared.remove(taken)
            if taken == element:
                break
    for taken in queue:
        merged.append(merge(node.item, first[taken], configured[taken]) if taken in first else configured[taken])
    return merged


def remove_fields(node: Node, value: Any, doomed: FieldSet) -> Any:
    """Returns `value` without the fields in a set; None for a list that becomes empty.

    The result shares data with `value`.
    """
    if isinstance(node, DeducedTopology):
        node = ANYTHING if isinstance(value, dict) else AtomicTopology("list" if isinstance(value, list) else "any")
    if isinstance(node, ObjectTopology) and isinstance(value, dict):
        kept: dict[str, Any] = {}
        for name, item in value.items():
            below = doomed.get("f:" + name)
            if below is None:
                kept[name] = item
            elif below and SELF not in below:
                kept[name] = remove_fields(node.child_topology(name), item, below)
        return {name: item for name, item in kept.items() if item is not None}
    if isinstance(node, ListTopology) and isinstance(value, list):
        rest = []
        for item in value:
            try:
                below = doomed.get(node.path_element(item))
            except MissingListKey:
                below = None
            if below is None:
                rest.append(item)
            elif below and SELF not in below:
                rest.append(remove_fields(node.item, item, below))
        return rest or None
    return value if isinstance(node, AtomicTopology) and node.form not in ("list", "map") else None


def with_parent_fields(node: Node, fields: FieldSet) -> FieldSet:
    """Adds the declared fields above the members of a set, to remove objects that become empty."""
    if isinstance(node, DeducedTopology):
        node = ANYTHING
    if isinstance(node, AtomicTopology):
        return fields
    result: FieldSet = {}
    for element, below in fields.items():
        name = element[2:] if element.startswith("f:") else None
        if isinstance(node, ListTopology):
            inner = with_parent_fields(node.item, below) if element[0] in "kv" else below
        else:
            inner = with_parent_fields(node.child_topology(name), below) if name is not None else below
        if inner and name is not None and isinstance(node, ObjectTopology) and name in node.declared_fields:
            inner = {SELF: {}} | inner
        result[element] = inner
    return result
