"""Schemas of custom kinds, and what goes without saying."""

from tests.control.apiserver.rest.published import OPEN, published


def test_published_crd_schema_expands_int_or_string_and_embedded_resource_fields():
    spec = {
        "type": "object",
        "required": ["a", "b"],
        "properties": {
            "a": {"x-kubernetes-int-or-string": True},
            "b": {"type": "string", "nullable": True, "default": "x"},
            "c": OPEN | {"x-kubernetes-embedded-resource": True},
        },
    }
    schema = {"type": "object", "properties": {"spec": spec}}
    newer, older = published(schema, selectableFields=[{"jsonPath": ".spec.b"}])
    assert newer["x-kubernetes-selectable-fields"] == [{"fieldPath": "spec.b"}]
    there = newer["properties"]["spec"]["properties"]
    assert there["a"]["anyOf"] == [{"type": "integer"}, {"type": "string"}]
    assert (there["c"]["required"], set(there["c"]["properties"])) == (
        ["kind", "apiVersion"],
        {"kind", "apiVersion", "metadata"},
    )
    assert older["properties"]["spec"]["required"] == ["a"]
    assert older["properties"]["spec"]["properties"]["b"] == {}
    assert "properties" not in older["properties"]["spec"]["properties"]["c"]
