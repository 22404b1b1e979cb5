"""Checks that the schema of a custom resource is structural. Pure; called by `schema_validation`.

In a structural schema, the parts outside of junctors such as `anyOf` declare every field with its type. The parts
inside only restrict values, so pruning and defaulting can ignore them.
"""

from collections.abc import Iterator, Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.schemas.patterns import compile_pattern
from minik8s.control.apiserver.schemas.schema_encoding import has_keyword
from minik8s.control.apiserver.schemas.subschemas import (
    EMBEDDED,
    INT_OR_STRING,
    JUNCTORS,
    LIST_KEYS,
    LIST_TYPE,
    MAP_TYPE,
    PRESERVES,
    RULES,
    Subschema,
    list_subschemas,
)

# The keywords that declare something, with what they must be inside of junctors.
_DECLARING = {
    **dict.fromkeys(("type", "title", "description", LIST_KEYS, RULES), "empty"),
    **dict.fromkeys(("nullable", PRESERVES, EMBEDDED, INT_OR_STRING), "false"),
    **dict.fromkeys(("default", "additionalProperties", LIST_TYPE, MAP_TYPE), "undefined"),
}
_INTEGER_OR_STRING = [{"type": "integer"}, {"type": "string"}]
_LOCATIONS = {"": "at the root", "items": "for specified array items"}  # by the keyword above a part; the root has none


def check_structure(schema: Document, path: str) -> list[Cause]:
    """Returns the errors in a schema and its nested schemas, sorted by message."""
    return structure_errors(list_subschemas(schema, path))


def structure_errors(parts: Sequence[Subschema]) -> list[Cause]:
    """Returns the errors in a list of subschemas, sorted by message."""
    causes = list(_undeclared_field_errors(parts))
    for part in parts:
        if part.is_in_junctor and _is_exempt(part):
            continue
        causes += _restriction_errors(part) if part.is_in_junctor else _declaration_errors(part)
        if pattern := part.schema.get("pattern"):
            try:
                compile_pattern(pattern)
            except ValueError as error:
                why = f"must be a valid regular expression, but isn't: {error}"
                causes.append(invalid(f"{part.path}.pattern", pattern, why))
    return sorted(causes, key=lambda cause: f"{cause.field}: {cause.message}")


def _declaration_errors(part: Subschema) -> Iterator[Cause]:
    """Yields the errors in a part outside of junctors."""
    schema = part.schema
    if not any(schema.get(keyword) for keyword in ("type", EMBEDDED, INT_OR_STRING, PRESERVES)):
        location = _LOCATIONS.get(part.keyword, "for specified object fields")
        yield required(f"{part.path}.type", f"must not be empty {location}")
    if schema.get("type") == "array" and schema.get("items") is None:
        yield required(f"{part.path}.items", "must be specified")
    if schema.get(INT_OR_STRING):
        for keyword in (EMBEDDED, PRESERVES):
            if schema.get(keyword):
                yield invalid(f"{part.path}.{keyword}", True, f"must be false if {INT_OR_STRING} is true")
    if part.is_meta_field:
        expected_type = "object" if part.key == "metadata" else "string"
        if schema.get("type") != expected_type:
            yield invalid(f"{part.path}.type", schema.get("type") or "", f"must be {expected_type}")
    if schema.get(EMBEDDED):
        yield from _embedded_resource_errors(part)
    if part.parent is None:
        yield from _root_errors(schema, part.path)


def _embedded_resource_errors(part: Subschema) -> Iterator[Cause]:
    yield from part.demand("type", "object", f"must be object if {EMBEDDED} is true")
    if has_keyword(part.schema, "additionalProperties"):
        yield forbidden(f"{part.path}.additionalProperties", f"must not be used if {EMBEDDED} is set")
    if not part.schema.get("properties") and not part.schema.get(PRESERVES):
        yield required(f"{part.path}.properties", f"must not be empty if {EMBEDDED} is true without {PRESERVES}")


def _root_errors(schema: Document, path: str) -> Iterator[Cause]:
    if schema.get("type") not in (None, "", "object"):
        yield invalid(f"{path}.type", schema["type"], "must be object at the root")
    if has_keyword(schema, "additionalProperties"):
        yield forbidden(f"{path}.additionalProperties", "must not be used at the root")
    metadata = (schema.get("properties") or {}).get("metadata") or {}
    other_keywords = metadata.keys() - {"type", "default", "properties"}
    other_fields = set(metadata.get("properties") or ()) - {"name", "generateName"}
    if other_fields or any(has_keyword(metadata, keyword) for keyword in other_keywords):
        why = "must not specify anything other than name and generateName, but metadata is implicitly specified"
        yield forbidden(f"{path}.properties[metadata]", why)


def _restriction_errors(part: Subschema) -> Iterator[Cause]:
    """Yields the errors in a part inside a junctor, which may only restrict values."""
    for keyword, value in part.schema.items():
        is_switched_off = value is False and keyword != "default"
        if keyword in _DECLARING and has_keyword(part.schema, keyword) and not is_switched_off:
            yield forbidden(f"{part.path}.{keyword}", f"must be {_DECLARING[keyword]} to be structural")
    if part.key == "metadata":
        yield forbidden(part.path, "must not be specified in a nested context")


def _is_exempt(part: Subschema) -> bool:
    """Whether a part of a junctor spells out int-or-string, or is below a keyword that is refused as a whole."""
    assert part.parent is not None
    lineage = [step for step in part.lineage() if step.is_in_junctor]
    keywords = [step.keyword for step in lineage]
    # Int-or-string may be spelled out as `anyOf: [...]`, or as `allOf: [{anyOf: [...]}, ...]`.
    is_in_first_of_all_of = keywords == ["allOf", "anyOf"] and lineage[0].key == "0"
    if keywords == ["anyOf"] or is_in_first_of_all_of:
        return bool(part.parent.schema["anyOf"] == _INTEGER_OR_STRING)
    return "additionalProperties" in keywords


def _undeclared_field_errors(parts: Sequence[Subschema]) -> Iterator[Cause]:
    """Yields errors for fields that only the junctors of the root mention. Kubernetes accepts those of others."""
    root = parts[0]
    if root.schema.keys().isdisjoint(JUNCTORS):
        return
    part_at = {(part.parent, part.keyword, part.key): part for part in parts}
    declaration_of = {root: root}  # for each part, the declaration of the value that it restricts
    for part in parts:
        if not part.is_in_junctor or part.parent not in declaration_of or part.keyword == "additionalProperties":
            continue
        outer_declaration = declaration_of[part.parent]
        declaration = (
            outer_declaration if part.keyword in JUNCTORS else part_at.get((outer_declaration, part.keyword, part.key))
        )
        if declaration:
            declaration_of[part] = declaration
        else:
            path = outer_declaration.path + part.path.removeprefix(part.parent.path)
            yield required(path, f"because it is defined in {part.path}")
