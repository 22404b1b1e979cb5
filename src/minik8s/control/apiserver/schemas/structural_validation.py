"""Checks that the schema of a custom resource is structural: the type of each field is fixed. Pure.

Called by `schema_validation`. As NewStructural and ValidateStructural in
k8s.io/apiextensions-apiserver/pkg/apiserver/schema.
"""

from collections.abc import Iterator

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.schemas.patterns import compile_pattern
from minik8s.control.apiserver.schemas.schema_encoding import has_keyword

_JUNCTORS = ("anyOf", "allOf", "oneOf")
_UNSUPPORTED = ("id", "$schema", "$ref", "patternProperties", "dependencies", "additionalItems", "definitions")
_SPELT = {"$schema": "schema"}
# Keywords that are forbidden in allOf, anyOf, oneOf and not, because they are needed before validation.
_OUTSIDE_ALONE = {
    "type": "must be empty to be structural",
    "additionalProperties": "must be undefined to be structural",
    "default": "must be undefined to be structural",
    "title": "must be empty to be structural",
    "description": "must be empty to be structural",
    "nullable": "must be false to be structural",
    "x-kubernetes-preserve-unknown-fields": "must be false to be structural",
    "x-kubernetes-embedded-resource": "must be false to be structural",
    "x-kubernetes-int-or-string": "must be false to be structural",
    "x-kubernetes-list-map-keys": "must be empty to be structural",
    "x-kubernetes-list-type": "must be undefined to be structural",
    "x-kubernetes-map-type": "must be undefined to be structural",
    "x-kubernetes-validations": "must be empty to be structural",
}
_INT_OR_STRING = [{"type": "integer"}, {"type": "string"}]
_EMPTY_TYPE = {
    "root": "must not be empty at the root",
    "item": "must not be empty for specified array items",
    "field": "must not be empty for specified object fields",
}


def unsupported_keyword_error(schema: Document) -> str:
    """Returns the error for a keyword that structural schemas cannot have at all; empty if there is none."""
    for keyword in _UNSUPPORTED:
        if has_keyword(schema, keyword):
            return f"OpenAPIV3Schema '{_SPELT.get(keyword, keyword)}' is not supported"
    if schema.get("x-kubernetes-preserve-unknown-fields") is False:
        return "internal error: 'x-kubernetes-preserve-unknown-fields' must be true or undefined"
    if isinstance(schema.get("items"), list):
        return "OpenAPIV3Schema 'items' must be a schema, but is an array"
    return next(filter(None, map(unsupported_keyword_error, _all_nested_schemas(schema))), "")


def _all_nested_schemas(schema: Document) -> Iterator[Document]:
    yield from (schema.get("properties") or {}).values()
    for keyword in ("items", "additionalProperties", "not"):
        if isinstance(schema.get(keyword), dict):
            yield schema[keyword]
    for junctor in _JUNCTORS:
        yield from schema.get(junctor) or ()


def check_structure(schema: Document, path: str) -> list[Cause]:
    """Returns the errors in a schema and its nested schemas, sorted by message."""
    causes = _nested_schema_errors(schema, path, "root") + _junctor_only_field_errors(schema, schema, path, path)
    return sorted(causes, key=lambda cause: f"{cause.field}: {cause.message}")


def _nested_schema_errors(schema: Document, path: str, level: str) -> list[Cause]:
    """Returns the errors in a nested schema. `level` is `root`, `field` or `item`."""
    causes: list[Cause] = []
    type_ = schema.get("type", "")
    items, more = schema.get("items"), schema.get("additionalProperties")
    if type_ == "array" and items is None:
        causes.append(required(f"{path}.items", "must be specified"))
    if isinstance(items, dict):
        causes += _nested_schema_errors(items, f"{path}.items", "item")
    for name, each in (schema.get("properties") or {}).items():
        causes += _nested_schema_errors(each, f"{path}.properties[{name}]", "field")
    if more is not None and level == "root":
        causes.append(forbidden(f"{path}.additionalProperties", "must not be used at the root"))
    if isinstance(more, dict):
        causes += _nested_schema_errors(more, f"{path}.additionalProperties", "field")
    return (
        causes
        + _extension_errors(schema, path)
        + _junctor_errors(schema, path)
        + _type_and_metadata_errors(schema, path, level)
    )


def _extension_errors(schema: Document, path: str) -> list[Cause]:
    if not schema.get("x-kubernetes-int-or-string"):
        return []
    why = "must be false if x-kubernetes-int-or-string is true"
    keywords = ("x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource")
    return [invalid(f"{path}.{keyword}", True, why) for keyword in keywords if schema.get(keyword)]


def _type_and_metadata_errors(schema: Document, path: str, level: str) -> list[Cause]:
    """Returns the errors in the type of a schema, and in its restrictions of apiVersion, kind and metadata."""
    causes: list[Cause] = []
    type_, properties = schema.get("type", ""), schema.get("properties") or {}
    is_embedded = bool(schema.get("x-kubernetes-embedded-resource"))
    preserves = bool(schema.get("x-kubernetes-preserve-unknown-fields"))
    if is_embedded and type_ != "object":
        why = "must be object if x-kubernetes-embedded-resource is true"
        causes.append(invalid(f"{path}.type", type_, why) if type_ else required(f"{path}.type", why))
    elif not type_ and not schema.get("x-kubernetes-int-or-string") and not preserves:
        causes.append(required(f"{path}.type", _EMPTY_TYPE[level]))
    if is_embedded and schema.get("additionalProperties") is not None:
        why = "must not be used if x-kubernetes-embedded-resource is set"
        causes.append(forbidden(f"{path}.additionalProperties", why))
    if level == "root" and type_ and type_ != "object":
        causes.append(invalid(f"{path}.type", type_, "must be object at the root"))
    if level == "root" or is_embedded:
        for name, expected in (("kind", "string"), ("apiVersion", "string"), ("metadata", "object")):
            if name in properties and properties[name].get("type", "") != expected:
                here = f"{path}.properties[{name}].type"
                causes.append(invalid(here, properties[name].get("type", ""), f"must be {expected}"))
    if level == "root" and not _restricts_only_metadata_names(properties.get("metadata") or {}):
        why = "must not specify anything other than name and generateName, but metadata is implicitly specified"
        causes.append(forbidden(f"{path}.properties[metadata]", why))
    if is_embedded and not preserves and not properties:
        why = "must not be empty if x-kubernetes-embedded-resource is true without x-kubernetes-preserve-unknown-fields"
        causes.append(required(f"{path}.properties", why))
    return causes


def _restricts_only_metadata_names(metadata: Document) -> bool:
    """Whether the schema of metadata restricts only name and generateName."""
    restrictions = {name for name in metadata if has_keyword(metadata, name)} - {"example", "externalDocs"}
    return restrictions <= {"type", "default", "properties"} and set(metadata.get("properties") or ()) <= {
        "name",
        "generateName",
    }


def _junctor_errors(schema: Document, path: str) -> list[Cause]:
    """Returns errors for schemas in allOf, anyOf, oneOf and not, which may only restrict values."""
    causes = []
    all_of = schema.get("allOf") or []
    skips_first = bool(all_of) and all_of[0].get("anyOf") == _INT_OR_STRING
    for here, junctor, index, each in junctor_schemas(schema, path):
        if junctor == "anyOf" and schema["anyOf"] == _INT_OR_STRING:
            continue
        causes += _junctor_schema_errors(each, here, skips_any=skips_first and junctor == "allOf" and index == 0)
    return causes + _pattern_errors(schema, path)


def _pattern_errors(schema: Document, path: str) -> list[Cause]:
    if text := schema.get("pattern"):
        try:
            compile_pattern(text)
        except ValueError as error:
            return [invalid(f"{path}.pattern", text, f"must be a valid regular expression, but isn't: {error}")]
    return []


def _junctor_schema_errors(schema: Document, path: str, *, skips_any: bool = False) -> list[Cause]:
    causes = _pattern_errors(schema, path)
    for here, junctor, _, each in junctor_schemas(schema, path):
        if not (skips_any and junctor == "anyOf"):
            causes += _junctor_schema_errors(each, here)
    if isinstance(schema.get("items"), dict):
        causes += _junctor_schema_errors(schema["items"], f"{path}.items")
    properties = schema.get("properties") or {}
    for name, each in properties.items():
        causes += _junctor_schema_errors(each, f"{path}.properties[{name}]")
    causes += [
        forbidden(f"{path}.{keyword}", why)
        for keyword, why in _OUTSIDE_ALONE.items()
        if _is_keyword_set(schema, keyword)
    ]
    if "metadata" in properties:
        causes.append(forbidden(f"{path}.properties[metadata]", "must not be specified in a nested context"))
    return causes


def _is_keyword_set(schema: Document, keyword: str) -> bool:
    value = schema.get(keyword)
    if keyword == "additionalProperties":
        return value is not None and value is not False
    return (
        value is not None if keyword in ("default", "x-kubernetes-list-type", "x-kubernetes-map-type") else bool(value)
    )


def _junctor_only_field_errors(schema: Document, outside: Document | None, path: str, outside_path: str) -> list[Cause]:
    """Returns errors for fields that are restricted inside allOf, anyOf, oneOf or not, but not declared outside."""
    causes: list[Cause] = []
    for here, _, _, each in junctor_schemas(schema, path):
        causes += _undeclared_field_errors(each, outside, here, outside_path)
    return causes


def _undeclared_field_errors(schema: Document, outside: Document | None, path: str, outside_path: str) -> list[Cause]:
    if outside is None:
        return [required(outside_path, f"because it is defined in {path}")]
    causes = _junctor_only_field_errors(schema, outside, path, outside_path)
    if isinstance(schema.get("items"), dict):
        items = outside.get("items")
        inner = items if isinstance(items, dict) else None
        causes += _undeclared_field_errors(schema["items"], inner, f"{path}.items", f"{outside_path}.items")
    properties = outside.get("properties") or {}
    for name, each in (schema.get("properties") or {}).items():
        step = f"properties[{name}]"
        causes += _undeclared_field_errors(each, properties.get(name), f"{path}.{step}", f"{outside_path}.{step}")
    return causes


def junctor_schemas(schema: Document, path: str) -> Iterator[tuple[str, str, int, Document]]:
    """Yields the schemas in allOf, anyOf, oneOf and not, as (path, keyword, index, schema)."""
    for junctor in _JUNCTORS:
        for index, each in enumerate(schema.get(junctor) or ()):
            yield f"{path}.{junctor}[{index}]", junctor, index, each
    if isinstance(schema.get("not"), dict):
        yield f"{path}.not", "not", 0, schema["not"]
