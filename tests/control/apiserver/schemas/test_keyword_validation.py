"""Keywords that are not supported, or not beside each other."""

import pytest

from tests.control.apiserver.schemas.samples import TEXT, errors_of, of


@pytest.mark.parametrize(
    ("schema", "expected"),
    [
        (of({"type": "text"}), 'Unsupported value: "text": supported values: "array", "boolean"'),
        (of({"type": "null"}), "type cannot be set to null, use nullable as an alternative"),
        (of(TEXT | {"$ref": "x"}), "properties[spec].$ref: Forbidden: $ref is not supported"),
        (of({"type": "array", "items": TEXT, "uniqueItems": True}), "uniqueItems cannot be set to true"),
        (
            of({"type": "object", "properties": {"a": TEXT}, "additionalProperties": False}),
            "additionalProperties and properties are mutual exclusive",
        ),
        (of(TEXT | {"x-kubernetes-preserve-unknown-fields": False}), "must be true or undefined"),
        (of({"x-kubernetes-int-or-string": True, "type": "string"}), []),
        (
            of({"x-kubernetes-int-or-string": True, "x-kubernetes-preserve-unknown-fields": True}),
            "preserve-unknown-fields: Invalid value: true: must be false if x-kubernetes-int-or-string is true",
        ),
        (
            of({"type": "object", "x-kubernetes-embedded-resource": True}),
            "without x-kubernetes-preserve-unknown-fields",
        ),
        (of(TEXT, nullable=True), "schema.nullable: Forbidden: nullable cannot be true at the root"),
    ],
)
def test_unsupported_crd_schema_keywords_and_types_are_rejected(schema, expected):
    found = errors_of(schema)
    assert bool(found) == bool(expected), found
    if expected:
        assert any(expected in error for error in found), found
