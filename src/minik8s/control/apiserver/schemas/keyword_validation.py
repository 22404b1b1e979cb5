"""Validates the keywords in the schema of a custom resource. Pure; called by `schema_validation`.

These rules also apply inside of allOf, anyOf, oneOf and not, and to schemas that need not be structural.
"""

from collections.abc import Iterator
from itertools import dropwhile
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, format_field_value, invalid, new_cause, required
from minik8s.control.apiserver.bodies.validation_causes import validate_one_of
from minik8s.control.apiserver.schemas.field_paths import InvalidFieldPath, resolve_field_path
from minik8s.control.apiserver.schemas.schema_encoding import has_keyword
from minik8s.control.apiserver.schemas.subschemas import (
    EMBEDDED,
    LIST_KEYS,
    LIST_TYPE,
    MAP_TYPE,
    PRESERVES,
    RULES,
    Subschema,
)

_UNSUPPORTED = ("id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref")
_FOREIGN = frozenset({"$schema", *_UNSUPPORTED})
_TYPES = ("array", "boolean", "integer", "number", "object", "string")
_REASONS = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")
_BLANK = "must be non-empty if specified"
_MULTILINE = "must not contain line breaks"


def keyword_errors(part: Subschema) -> list[Cause]:
    """Returns the errors in the keywords of one schema, without those of the schemas within it."""
    schema = part.schema
    path = part.path
    causes: list[Cause] = []
    if schema.get("type"):
        causes += _type_errors(schema["type"], f"{path}.type")
    if schema.get("default") is not None:
        causes += _misplaced_default_errors(part)
    for keyword in _UNSUPPORTED:
        if keyword in schema and has_keyword(schema, keyword):
            causes.append(forbidden(f"{path}.{keyword}", f"{keyword} is not supported"))

    if isinstance(schema.get("items"), list):
        causes.append(forbidden(f"{path}.items", "items must be a schema object and not an array"))
    if schema.get(EMBEDDED) and _lineage_within_meta(part):
        causes.append(forbidden(f"{path}.{EMBEDDED}", "must not be used inside of resource meta"))
    if schema.get("uniqueItems"):
        why = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
        causes.append(forbidden(f"{path}.uniqueItems", why))
    if schema.get("properties") and schema.get("additionalProperties") not in (None, True):
        why = "additionalProperties and properties are mutual exclusive"
        causes.append(forbidden(f"{path}.additionalProperties", why))

    if schema.get(PRESERVES) is False:
        causes.append(invalid(f"{path}.{PRESERVES}", False, "must be true or undefined"))
    if schema.get(MAP_TYPE) is not None:
        causes += part.demand("type", "object", f"must be object if {MAP_TYPE} is specified")
        causes += validate_one_of(f"{path}.{MAP_TYPE}", schema[MAP_TYPE], ("atomic", "granular"))
    if schema.get(LIST_TYPE) is not None:
        causes += _list_type_errors(part, schema[LIST_TYPE])
    if schema.get(LIST_KEYS):
        causes += part.demand(LIST_TYPE, "map", f"must be map if {LIST_KEYS} is non-empty")
    for index, rule in enumerate(schema.get(RULES) or ()):
        causes += _rule_field_errors(rule, schema, f"{path}.{RULES}[{index}]")
    return causes


def is_foreign(schema: Document) -> bool:
    """Whether a schema itself uses a form that has no meaning in Kubernetes, so that its structure is unknown."""
    if isinstance(schema.get("items"), list) or schema.get(PRESERVES) is False:
        return True
    return not _FOREIGN.isdisjoint(schema) and any(has_keyword(schema, keyword) for keyword in _FOREIGN)


def _type_errors(name: str, path: str) -> Iterator[Cause]:
    yield from validate_one_of(path, name, _TYPES)
    if name == "null":
        yield forbidden(path, "type cannot be set to null, use nullable as an alternative")


def _lineage_within_meta(part: Subschema) -> list[Subschema]:
    """Returns the schemas from an apiVersion, kind or metadata down to this one, or none if it is elsewhere."""
    return list(dropwhile(lambda step: not step.is_meta_field, part.lineage()))


def _misplaced_default_errors(part: Subschema) -> Iterator[Cause]:
    within_meta = _lineage_within_meta(part)
    if not within_meta:
        return
    path = f"{part.path}.default"
    meta_field = within_meta[0]
    if any(step.keyword == "additionalProperties" for step in within_meta):
        yield forbidden(path, "must not be set inside additionalProperties applying to object metadata")
    elif meta_field is part.lineage()[1]:  # It is a direct child of the root, not in an embedded object.
        yield forbidden(path, f"must not be set in top-level {meta_field.key}")


def _list_type_errors(part: Subschema, list_type: str) -> Iterator[Cause]:
    yield from part.demand("type", "array", f"must be array if {LIST_TYPE} is specified")
    yield from validate_one_of(f"{part.path}.{LIST_TYPE}", list_type, ("atomic", "set", "map"))
    items = part.schema.get("items")
    if list_type == "map":
        yield from _map_list_errors(items, part.schema.get(LIST_KEYS) or [], part.path)
    if not isinstance(items, dict):
        return

    if list_type == "set" and part.schema.get("type") == "array":
        why = f"must be atomic as item of a list with {LIST_TYPE}=set"
        if items.get("type") == "array" and items.get(LIST_TYPE) not in (None, "atomic"):
            yield invalid(f"{part.path}.items.{LIST_TYPE}", items[LIST_TYPE], why)
        if items.get("type") == "object" and items.get(MAP_TYPE) != "atomic":
            yield invalid(f"{part.path}.items.{MAP_TYPE}", items.get(LIST_TYPE), why)  # Kubernetes shows the list type.
    if list_type in ("set", "map") and items.get("nullable"):
        yield forbidden(f"{part.path}.items.nullable", f"cannot be nullable when {LIST_TYPE} is {list_type}")


def _map_list_errors(items: Any, keys: list[str], path: str) -> Iterator[Cause]:
    keys_path = f"{path}.{LIST_KEYS}"
    if not keys:
        yield required(keys_path, f"must not be empty if {LIST_TYPE} is map")
    if not isinstance(items, dict):
        yield required(f"{path}.items", f"must have a schema if {LIST_TYPE} is map")
        return

    fields = items.get("properties") or {}
    declared_keys = [key for key in keys if key in fields]
    is_object = items.get("type") == "object"
    in_map_list = f"if parent array's {LIST_TYPE} is map"
    if is_object:
        yield from _key_list_errors(keys, declared_keys, keys_path)
    else:
        yield invalid(f"{path}.items.type", items.get("type") or "", f"must be object {in_map_list}")

    required_fields = set(items.get("required") or ())
    as_key = f"this property is in {LIST_KEYS}, so it"
    for key in declared_keys:
        field = fields[key] or {}
        field_path = f"{path}.items.properties[{key}]"
        if is_object and field.get("type") in ("object", "array"):
            yield invalid(f"{field_path}.type", "object", f"must be a scalar type {in_map_list}")
        if key not in required_fields and field.get("default") is None:
            yield required(f"{field_path}.default", f"{as_key} must have a default or be a required property")
        if field.get("nullable"):
            yield forbidden(f"{field_path}.nullable", f"{as_key} cannot be nullable")


def _key_list_errors(keys: list[str], declared_keys: list[str], path: str) -> Iterator[Cause]:
    """Returns one error for each key that is not a property of the items, and one for each repeated key."""
    prefix = f"Invalid value: {format_field_value(keys)}"  # It is formatted only once, because it lists all keys.
    for _ in range(len(keys) - len(declared_keys)):
        yield new_cause("FieldValueInvalid", f"{prefix}: entries must all be names of item properties", path)
    for _ in range(len(keys) - len(set(keys))):
        yield new_cause("FieldValueInvalid", f"{prefix}: must not contain duplicate entries", path)


def _rule_field_errors(rule: Document, schema: Document, path: str) -> Iterator[Cause]:
    expression = (rule.get("rule") or "").strip()
    message = rule.get("message") or ""
    if not expression:
        yield required(f"{path}.rule", "rule is not specified")
    elif message.isspace():
        yield invalid(f"{path}.message", message, _BLANK)
    elif _is_multiline(message.strip()):
        yield invalid(f"{path}.message", message, _MULTILINE)
    elif not message and _is_multiline(expression):
        yield required(f"{path}.message", "message must be specified if rule contains line breaks")

    if (rule.get("messageExpression") or "").isspace():
        yield required(f"{path}.messageExpression", f"messageExpression {_BLANK}")
    if rule.get("reason") is not None:
        yield from validate_one_of(f"{path}.reason", rule["reason"], _REASONS)
    if target := rule.get("fieldPath"):
        if target.isspace():
            yield invalid(f"{path}.fieldPath", target, _BLANK)
        if _is_multiline(target):
            yield invalid(f"{path}.fieldPath", target, _MULTILINE)
        if not _has_field(schema, target):
            yield invalid(f"{path}.fieldPath", target, "must be a valid path")


def _is_multiline(text: str) -> bool:
    return "\n" in text or "\r" in text


def _has_field(schema: Document, path: str) -> bool:
    try:
        resolve_field_path(schema, path)
    except InvalidFieldPath:
        return False
    return True
