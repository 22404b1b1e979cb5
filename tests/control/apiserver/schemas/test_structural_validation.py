"""Every place of a schema has one type."""

import pytest

from minik8s.control.apiserver.schemas.schema_validation import check_schema
from tests.control.apiserver.schemas.samples import TEXT, errors_of, of


@pytest.mark.parametrize(
    ("schema", "expected"),
    [
        (of({"type": "object"}), []),
        (of({}), "properties[spec].type: Required value: must not be empty for specified object fields"),
        ({"properties": {}}, "schema.type: Required value: must not be empty at the root"),
        ({"type": "array", "items": TEXT}, 'schema.type: Invalid value: "array": must be object at the root'),
        (of({"type": "array"}), "properties[spec].items: Required value: must be specified"),
        (of({"type": "array", "items": {}}), "items.type: Required value: must not be empty for specified array items"),
        (
            of({"type": "object", "allOf": [{"type": "object"}]}),
            "allOf[0].type: Forbidden: must be empty to be structural",
        ),
        (
            of({"type": "object"}, anyOf=[{"properties": {"spec": {"properties": {"a": {"minimum": 1}}}}}]),
            "properties[spec].properties[a]: Required value: because it is defined in schema.anyOf[0].properties[spec]",
        ),
        (
            of({"type": "array", "x-kubernetes-list-type": "map", "items": {"type": "object"}}),
            "x-kubernetes-list-map-keys: Required value: must not be empty if x-kubernetes-list-type is map",
        ),
        (
            of(
                {
                    "type": "array",
                    "x-kubernetes-list-type": "map",
                    "x-kubernetes-list-map-keys": ["name"],
                    "items": {"type": "object", "properties": {"name": TEXT}},
                }
            ),
            "items.properties[name].default: Required value: this property is in x-kubernetes-list-map-keys, so it",
        ),
        (
            {
                "type": "object",
                "properties": {"metadata": {"type": "object", "properties": {"labels": {"type": "object"}}}},
            },
            "properties[metadata]: Forbidden: must not specify anything other than name and generateName",
        ),
    ],
)
def test_non_structural_crd_schema_is_rejected(schema, expected):
    found = errors_of(schema)
    assert bool(found) == bool(expected), found
    if expected:
        assert any(expected in error for error in found), found


@pytest.mark.parametrize("keyword", [{"example": {"name": "a"}}, {"externalDocs": {"url": "https://example.com"}}])
def test_metadata_has_no_documentation_unless_the_schema_is_stored_already(keyword):
    schema = {"type": "object", "properties": {"metadata": {"type": "object"} | keyword}}
    assert [cause.field for cause in check_schema(schema, "s", has_status=False)] == ["s.properties[metadata]"]
    assert check_schema(schema, "s", has_status=False, is_known=True) == []
