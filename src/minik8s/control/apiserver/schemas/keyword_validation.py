"""Validates the keywords in the schema of a custom resource: supported ones, their values and combinations. Pure.

Called by `schema_validation`. As ValidateCustomResourceDefinitionOpenAPISchema of k8s.io/apiextensions-apiserver. CEL
rules are checked by `rule_validation`, if their schema and all schemas below it are valid.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, partial

import msgspec
from msgspec.structs import replace

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import (
    duplicate_indices,
    forbidden,
    invalid,
    not_supported,
    required,
)
from minik8s.control.apiserver.schemas import field_paths
from minik8s.control.apiserver.schemas.rule_validation import RuleCostContext, check_rules
from minik8s.control.apiserver.schemas.schema_encoding import has_keyword
from minik8s.control.apiserver.schemas.structural import OBJECT_META
from minik8s.control.apiserver.schemas.structural_validation import junctor_schemas

_TYPES = ("array", "boolean", "integer", "number", "object", "string")
_UNSUPPORTED = ("id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref")
_REASONS = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")


@dataclass(slots=True)
class SchemaErrors:
    """The errors in a schema and its nested schemas, separately for keywords and CEL rules."""

    schema: list[Cause] = field(default_factory=list)
    rules: list[Cause] = field(default_factory=list)

    def add(self, other: "SchemaErrors") -> None:
        """Adds the errors in another schema."""
        self.schema += other.schema
        self.rules += other.rules


class _SchemaNestingContext(msgspec.Struct, frozen=True):
    """Whether a schema is within object metadata or a list without keys, which restricts its keywords and CEL rules."""

    no_defaults: str = ""  # why defaults are forbidden here
    is_metadata: bool = False
    keeper: str = ""  # the path of the list without keys that contains it: `oldSelf` is unknown below it


def check_keywords(schema: Document, path: str, rules: RuleCostContext | None) -> SchemaErrors:
    """Returns the errors in a schema. `rules` is None if CEL rules need not be checked."""
    return _check_schema_tree(schema, path, _SchemaNestingContext(), rules, is_root=True)


def _check_schema_tree(
    schema: Document, path: str, inside: _SchemaNestingContext, rules: RuleCostContext | None, *, is_root: bool = False
) -> SchemaErrors:
    errors = SchemaErrors(_standard_keyword_errors(schema, path, inside))
    if schema.get("uniqueItems"):
        why = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
        errors.schema.append(forbidden(f"{path}.uniqueItems", why))
    additional = schema.get("additionalProperties")
    if additional is not None and schema.get("properties") and additional is not True:
        why = "additionalProperties and properties are mutual exclusive"
        errors.schema.append(forbidden(f"{path}.additionalProperties", why))
    for here, each, place, inner in _nested_schemas(schema, path, inside, rules, is_root=is_root):
        errors.add(_check_schema_tree(each, here, place, inner))
    errors.schema += (
        _extension_errors(schema, path)
        + _list_map_key_errors(schema, path)
        + _nullable_or_optional_key_errors(schema, path)
    )
    validations = schema.get("x-kubernetes-validations") or ()
    for index, rule in enumerate(validations):
        errors.schema += _cel_rule_errors(rule, schema, f"{path}.x-kubernetes-validations[{index}]")
    if validations and rules is not None and not errors.schema:
        errors.rules += check_rules(rules, path, inside.keeper)
    return errors


def _nested_schemas(
    schema: Document, path: str, inside: _SchemaNestingContext, rules: RuleCostContext | None, *, is_root: bool
) -> Iterator[tuple[str, Document, _SchemaNestingContext, RuleCostContext | None]]:
    """Returns the nested schemas, in the order in which upstream visits them."""
    if isinstance(more := schema.get("additionalProperties"), dict):
        place = inside
        if inside.is_metadata:
            place = replace(inside, no_defaults="inside additionalProperties applying to object metadata")
        yield f"{path}.additionalProperties", more, place, rules and rules.for_map_values()
    for name, each in (schema.get("properties") or {}).items():
        place = inside
        if name in OBJECT_META and (is_root or schema.get("x-kubernetes-embedded-resource")):
            why = f"in top-level {name}" if is_root else inside.no_defaults
            place = replace(inside, is_metadata=True, no_defaults=why)
        yield f"{path}.properties[{name}]", each, place, rules and rules.for_property(name)
    for here, _, _, each in junctor_schemas(schema, path):
        yield here, each, inside, None
    if isinstance(items := schema.get("items"), dict):
        has_keys = schema.get("x-kubernetes-list-type") == "map"
        place = inside if has_keys or inside.keeper else replace(inside, keeper=path)
        yield f"{path}.items", items, place, rules and rules.for_list_items()


def _standard_keyword_errors(schema: Document, path: str, inside: _SchemaNestingContext) -> list[Cause]:
    causes = []
    type_ = schema.get("type", "")
    if type_ and type_ not in _TYPES:
        causes.append(not_supported(f"{path}.type", type_, _TYPES))
    if inside.no_defaults and schema.get("default") is not None:
        causes.append(forbidden(f"{path}.default", f"must not be set {inside.no_defaults}"))
    causes += [
        forbidden(f"{path}.{name}", f"{name} is not supported") for name in _UNSUPPORTED if has_keyword(schema, name)
    ]
    if type_ == "null":
        causes.append(forbidden(f"{path}.type", "type cannot be set to null, use nullable as an alternative"))
    if isinstance(schema.get("items"), list):
        causes.append(forbidden(f"{path}.items", "items must be a schema object and not an array"))
    if inside.is_metadata and schema.get("x-kubernetes-embedded-resource"):
        here = f"{path}.x-kubernetes-embedded-resource"
        causes.append(forbidden(here, "must not be used inside of resource meta"))
    return causes


def _extension_errors(schema: Document, path: str) -> list[Cause]:
    causes = []
    if schema.get("x-kubernetes-preserve-unknown-fields") is False:
        causes.append(invalid(f"{path}.x-kubernetes-preserve-unknown-fields", False, "must be true or undefined"))
    map_type, list_type = schema.get("x-kubernetes-map-type"), schema.get("x-kubernetes-list-type")
    if map_type is not None:
        causes += _required_type_errors(schema, path, "object", "x-kubernetes-map-type")
        causes += _unsupported_value_errors(f"{path}.x-kubernetes-map-type", map_type, ("atomic", "granular"))
    if list_type is not None:
        causes += _required_type_errors(schema, path, "array", "x-kubernetes-list-type") or _non_atomic_set_item_errors(
            schema, path
        )
        causes += _unsupported_value_errors(f"{path}.x-kubernetes-list-type", list_type, ("atomic", "set", "map"))
    return causes


def _required_type_errors(schema: Document, path: str, expected: str, keyword: str) -> list[Cause]:
    type_, why = schema.get("type"), f"must be {expected} if {keyword} is specified"
    if type_ == expected:
        return []
    return [invalid(f"{path}.type", type_, why) if type_ else required(f"{path}.type", why)]


def _unsupported_value_errors(path: str, value: str, supported: Sequence[str]) -> list[Cause]:
    return [] if value in supported else [not_supported(path, value, supported)]


def _non_atomic_set_item_errors(schema: Document, path: str) -> list[Cause]:
    """Returns errors for the items of a set, which must be atomic."""
    items = schema.get("items")
    if schema["x-kubernetes-list-type"] != "set" or not isinstance(items, dict):
        return []
    why = "must be atomic as item of a list with x-kubernetes-list-type=set"
    list_type = items.get("x-kubernetes-list-type")
    if items.get("type") == "array" and list_type not in (None, "atomic"):
        return [invalid(f"{path}.items.x-kubernetes-list-type", list_type, why)]
    if items.get("type") == "object" and items.get("x-kubernetes-map-type") != "atomic":
        return [invalid(f"{path}.items.x-kubernetes-map-type", list_type, why)]
    return []


def _list_map_key_errors(schema: Document, path: str) -> list[Cause]:
    keys, list_type = schema.get("x-kubernetes-list-map-keys") or [], schema.get("x-kubernetes-list-type")
    causes, here, items = [], f"{path}.x-kubernetes-list-map-keys", schema.get("items")
    if keys and list_type != "map":
        place, why = f"{path}.x-kubernetes-list-type", "must be map if x-kubernetes-list-map-keys is non-empty"
        causes.append(required(place, why) if list_type is None else invalid(place, list_type, why))
    if list_type != "map":
        return causes
    if not keys:
        causes.append(required(here, "must not be empty if x-kubernetes-list-type is map"))
    if not isinstance(items, dict):
        return [*causes, required(f"{path}.items", "must have a schema if x-kubernetes-list-type is map")]
    if items.get("type") != "object":
        why = "must be object if parent array's x-kubernetes-list-type is map"
        return [*causes, invalid(f"{path}.items.type", items.get("type", ""), why)]
    properties, again = items.get("properties") or {}, duplicate_indices(keys)
    wrong = cache(partial(invalid, here, keys))  # The message lists all keys.
    for index, key in enumerate(keys):
        if key not in properties:
            causes.append(wrong("entries must all be names of item properties"))
        elif properties[key].get("type") in ("object", "array"):
            why = "must be a scalar type if parent array's x-kubernetes-list-type is map"
            causes.append(invalid(f"{path}.items.properties[{key}].type", "object", why))
        if index in again:
            causes.append(wrong("must not contain duplicate entries"))
    return causes


def _nullable_or_optional_key_errors(schema: Document, path: str) -> list[Cause]:
    """Returns errors for list map keys that are neither required nor have a default."""
    items, list_type = schema.get("items"), schema.get("x-kubernetes-list-type")
    if not isinstance(items, dict) or list_type not in ("set", "map"):
        return []
    causes = []
    if items.get("nullable"):
        causes.append(
            forbidden(f"{path}.items.nullable", f"cannot be nullable when x-kubernetes-list-type is {list_type}")
        )
    properties, always = items.get("properties") or {}, set(items.get("required") or ())
    for key in schema.get("x-kubernetes-list-map-keys") or () if list_type == "map" else ():
        if key not in properties:
            continue
        why = "this property is in x-kubernetes-list-map-keys, so it"
        place = f"{path}.items.properties[{key}]"
        if key not in always and properties[key].get("default") is None:
            causes.append(required(f"{place}.default", f"{why} must have a default or be a required property"))
        if properties[key].get("nullable"):
            causes.append(forbidden(f"{place}.nullable", f"{why} cannot be nullable"))
    return causes


def _cel_rule_errors(rule: Document, schema: Document, path: str) -> list[Cause]:
    """Returns the errors in a CEL rule, apart from those in its expression."""
    causes: list[Cause] = []
    text, message = rule.get("rule", "").strip(), rule.get("message") or ""
    if not text:
        causes.append(required(f"{path}.rule", "rule is not specified"))
    elif message and not message.strip():
        causes.append(invalid(f"{path}.message", message, "must be non-empty if specified"))
    elif _has_line_breaks(message.strip()):
        causes.append(invalid(f"{path}.message", message, "must not contain line breaks"))
    elif _has_line_breaks(text) and not message:
        causes.append(required(f"{path}.message", "message must be specified if rule contains line breaks"))
    if (expression := rule.get("messageExpression")) and not expression.strip():
        why = "messageExpression must be non-empty if specified"
        causes.append(required(f"{path}.messageExpression", why))
    if (reason := rule.get("reason")) is not None and reason not in _REASONS:
        causes.append(not_supported(f"{path}.reason", reason, _REASONS))
    if field_path := rule.get("fieldPath") or "":
        here = f"{path}.fieldPath"
        if not field_path.strip():
            causes.append(invalid(here, field_path, "must be non-empty if specified"))
        if _has_line_breaks(field_path):
            causes.append(invalid(here, field_path, "must not contain line breaks"))
        try:
            field_paths.resolve_field_path(schema, field_path)
        except field_paths.InvalidFieldPath:
            causes.append(invalid(here, field_path, "must be a valid path"))
    return causes


def _has_line_breaks(text: str) -> bool:
    return "\n" in text or "\r" in text
