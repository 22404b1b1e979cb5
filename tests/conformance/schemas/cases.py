"""Generated CustomResourceDefinitions: every keyword of a schema at every kind of place, with objects to try."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

Schema = dict[str, Any]
TEXT, INTEGER, NUMBER, OBJECT = ({"type": name} for name in ("string", "integer", "number", "object"))
OPEN = {"x-kubernetes-preserve-unknown-fields": True}
EMBEDDED = {"x-kubernetes-embedded-resource": True}
SET = {"x-kubernetes-list-type": "set"}
MAP = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["a"]}
POD = {"apiVersion": "v1", "kind": "Pod"}


def fields(**properties: Schema) -> Schema:
    return OBJECT | {"properties": properties}


def array(items: Schema) -> Schema:
    return {"type": "array", "items": items}


def rule(text: str, **more: Any) -> Schema:
    return {"x-kubernetes-validations": [{"rule": text, **more}]}


PAIR = fields(a=TEXT, b=INTEGER)
WORDS = ["abc", "a", "9.books", "", "äöü", 5]
NUMBERS = [4, 2, 3, 6, 4.0, 4.5, -1, 2**31, 1e40, "4", True]
LISTS = [["a"], [], ["a", "b"], ["a", "a", "a"], [None], [1], "a"]
OBJECTS = [{"a": "x"}, {}, {"b": 1}, {"a": "x", "b": 1}, {"a": None}, {"c": 1}, {"a": 1}, []]
EITHER = [{"required": ["a"]}, {"required": ["b"]}]
SHORT, LETTER = {"maxLength": 2}, {"pattern": "^[a-z]"}

KEYWORDS: dict[str, tuple[Schema, Schema, list[Any]]] = {
    "type": ({"type": "boolean"}, {}, [True, False, 0, "true"]),
    "maxLength": (TEXT, {"maxLength": 3}, WORDS),
    "minLength": (TEXT, {"minLength": 2}, WORDS),
    "pattern": (TEXT, LETTER, WORDS),
    "format date": (TEXT, {"format": "date"}, ["2024-02-29", "2023-02-29", "a", "", 5, ["a"]]),
    "format unknown": (TEXT, {"format": "colour"}, ["a", 5]),
    "format int32": (INTEGER, {"format": "int32"}, NUMBERS),
    "format float": (NUMBER, {"format": "float"}, NUMBERS),
    "enum": (TEXT, {"enum": ["abc", ""]}, WORDS),
    "enum of numbers": (NUMBER, {"enum": [4, 2.0]}, NUMBERS),
    "enum of objects": (PAIR, {"enum": [{"a": "x"}, {"b": 1}]}, OBJECTS),
    "minimum": (INTEGER, {"minimum": 3}, NUMBERS),
    "maximum": (NUMBER, {"maximum": 4}, NUMBERS),
    "exclusiveMinimum": (NUMBER, {"minimum": 3, "exclusiveMinimum": True}, NUMBERS),
    "exclusiveMaximum": (INTEGER, {"maximum": 6, "exclusiveMaximum": True}, NUMBERS),
    "multipleOf": (NUMBER, {"multipleOf": 2}, NUMBERS),
    "minItems": (array(TEXT), {"minItems": 1}, LISTS),
    "maxItems": (array(TEXT), {"maxItems": 2}, LISTS),
    "uniqueItems": (array(TEXT), {"uniqueItems": True}, LISTS),
    "items": (array(TEXT), {"items": TEXT | {"nullable": True}}, LISTS),
    "several items": (array(TEXT), {"items": [TEXT, TEXT]}, LISTS),
    "additionalItems": (array(TEXT), {"additionalItems": False}, LISTS),
    "minProperties": (PAIR, {"minProperties": 1}, OBJECTS),
    "maxProperties": (PAIR, {"maxProperties": 1}, OBJECTS),
    "required": (PAIR, {"required": ["a"]}, OBJECTS),
    "additionalProperties": (OBJECT, {"additionalProperties": TEXT}, OBJECTS),
    "additionalProperties true": (PAIR, {"additionalProperties": True}, [*OBJECTS, {"c": {"d": 1}}]),
    "additionalProperties false": (OBJECT, {"additionalProperties": False}, OBJECTS),
    "patternProperties": (OBJECT, {"patternProperties": {"^a": TEXT}}, OBJECTS),
    "dependencies": (PAIR, {"dependencies": {"a": ["b"]}}, OBJECTS),
    "definitions": (PAIR, {"definitions": {"a": TEXT}}, OBJECTS),
    "$ref": (TEXT, {"$ref": "#/a"}, WORDS),
    "$schema": (PAIR, {"$schema": "draft-04"}, [{}]),
    "id": (PAIR, {"id": "a"}, [{}]),
    "description": (PAIR, {"description": "a"}, [{}]),
    "title": (TEXT, {"title": "a"}, ["a"]),
    "example": (OBJECT, {"example": 1}, [{}]),
    "externalDocs": (OBJECT, {"externalDocs": {"description": "a"}}, [{}]),
    "allOf": (TEXT, {"allOf": [SHORT, LETTER]}, WORDS),
    "anyOf": (TEXT, {"anyOf": [SHORT, LETTER]}, WORDS),
    "oneOf": (PAIR, {"oneOf": EITHER}, OBJECTS),
    "not": (PAIR, {"not": {"properties": {"a": SHORT}, "required": ["b"]}}, OBJECTS),
    "nullable": (TEXT, {"nullable": True}, ["a", 5]),
    "nullable object": (PAIR, {"nullable": True}, OBJECTS),
    "default": (TEXT, {"default": "abc"}, WORDS),
    "default of an object": (fields(a=TEXT | {"default": "d"}), {"default": {}}, OBJECTS),
    "invalid default": (TEXT | SHORT, {"default": "abc"}, WORDS),
    "int-or-string": ({}, {"x-kubernetes-int-or-string": True}, ["a", 1, 1.5, True, {}]),
    "preserve-unknown-fields": (PAIR, OPEN, OBJECTS),
    "anything": ({}, OPEN, ["a", 1, {"c": None}, [{"c": 1}]]),
    "embedded-resource": (
        OBJECT | OPEN,
        EMBEDDED,
        [POD, {}, POD | {"kind": 1}, *(POD | {"metadata": each} for each in ({"name": "a/b"}, {"c": 1}, {"name": 1}))],
    ),
    "list-type set": (array(TEXT), SET, LISTS),
    "list-type atomic": (array(TEXT), {"x-kubernetes-list-type": "atomic"}, LISTS),
    "list-type map": (array(PAIR | EITHER[0]), MAP, [[{"a": "x"}], [{"a": "x"}, {"a": "x", "b": 1}], [{}], [1]]),
    "map-type": (PAIR, {"x-kubernetes-map-type": "atomic"}, OBJECTS),
    "rule": (TEXT, rule("size(self) == 3"), WORDS),
    "rule of an object": (PAIR, rule("has(self.a)", fieldPath=".a", reason="FieldValueRequired"), OBJECTS),
    "transition rule": (INTEGER, rule("self >= oldSelf", messageExpression="'less'"), NUMBERS),
    "optionalOldSelf": (INTEGER, rule("oldSelf.hasValue() || self == 4", optionalOldSelf=True), NUMBERS),
}
"""For each keyword: a schema that it fits, the keyword itself, and valid and invalid values."""

Place = tuple[Callable[[Schema, Schema], Schema], Callable[[Any], Any]]
"""Returns the root schema for a schema and its keyword, and the object for a value."""


def at(*path: str) -> Place:
    def nest(inner: Any, wrap: Callable[..., Any]) -> Any:
        for name in reversed(path):
            inner = wrap(**{name: inner})
        return inner

    return lambda schema, keyword: nest(schema | keyword, fields), lambda value: nest(value, dict)


def in_spec(outer: Callable[[Schema], Schema], wrap: Callable[[Any], Any]) -> Place:
    return lambda schema, keyword: fields(spec=outer(schema | keyword)), lambda value: {"spec": wrap(value)}


def in_junctor(junctor: Callable[[Schema], Schema]) -> Place:
    return (
        lambda schema, keyword: fields(spec=fields(f=schema) | junctor({"properties": {"f": keyword}})),
        lambda value: {"spec": {"f": value}},
    )


PLACES: dict[str, Place] = {
    "root": at(),
    "kind": at("kind"),
    "metadata": at("metadata"),
    "name": at("metadata", "name"),
    "generateName": at("metadata", "generateName"),
    "labels": at("metadata", "labels"),
    "field": at("spec", "f"),
    "status": at("status"),
    "item": in_spec(lambda schema: array(schema) | {"maxItems": 9}, lambda value: [value]),
    "item of a set": in_spec(lambda schema: array(schema) | SET | {"maxItems": 9}, lambda value: [value]),
    "key of a list": in_spec(lambda schema: array(fields(a=schema) | EITHER[0]) | MAP, lambda value: [{"a": value}]),
    "field of a keyed item": in_spec(
        lambda schema: array(fields(a=TEXT, f=schema) | EITHER[0]) | MAP | {"maxItems": 9},
        lambda value: [{"a": "x", "f": value}],
    ),
    "value of a map": in_spec(lambda schema: OBJECT | {"additionalProperties": schema}, lambda value: {"k": value}),
    "field of an open object": in_spec(lambda schema: fields(f=schema) | OPEN, lambda value: {"f": value, "g": 1}),
    "embedded field": in_spec(lambda schema: fields(f=schema) | EMBEDDED, lambda value: POD | {"f": value}),
    "embedded metadata": in_spec(
        lambda schema: fields(metadata=schema) | EMBEDDED, lambda value: POD | {"metadata": value}
    ),
    "embedded name": in_spec(
        lambda schema: fields(metadata=fields(name=schema)) | EMBEDDED,
        lambda value: POD | {"metadata": {"name": value}},
    ),
    "allOf": in_junctor(lambda branch: {"allOf": [branch]}),
    "anyOf": in_junctor(lambda branch: {"anyOf": [branch, {"minProperties": 2}]}),
    "oneOf": in_junctor(lambda branch: {"oneOf": [branch, {"maxProperties": 0}]}),
    "not": in_junctor(lambda branch: {"not": branch}),
}


@dataclass(frozen=True)
class SchemaCase:
    """A schema, and the fields of the objects that are tried with it."""

    name: str
    schema: Schema
    contents: list[dict[str, Any]]
    has_status: bool


def cases_at(place: str) -> Iterator[SchemaCase]:
    """Yields a case for each keyword."""
    root_schema, content = PLACES[place]
    for name, (schema, keyword, values) in KEYWORDS.items():
        contents = [each for each in (*map(content, [*values, None]), {}) if isinstance(each, dict)]
        yield SchemaCase(f"{name} at {place}", root_schema(schema, keyword), contents, has_status=place == "status")
