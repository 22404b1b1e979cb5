"""Tables of custom objects."""

from minik8s.control.apiserver.extensions.custom_columns import printer_columns

DOCUMENT = {
    "spec": {"a": [{"n": "x", "v": 1}, {"n": "y", "v": 2}], "b.c": True, "z": None},
    "metadata": {"name": "g", "creationTimestamp": "2026-11-20T00:00:00Z"},
}


def test_cells_have_the_type_of_their_column():
    asked = [
        {"name": "N", "type": "string", "jsonPath": ".spec.a"},
        {"name": "V", "type": "integer", "jsonPath": ".spec.a[0].v"},
        {"name": "B", "type": "boolean", "jsonPath": ".spec.b\\.c"},
        {"name": "X", "type": "integer", "jsonPath": ".spec.b\\.c"},
        {"name": "O", "type": "string", "jsonPath": ".spec.a[9]"},
        {"name": "Z", "type": "string", "jsonPath": ".spec.z"},
        {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"},
    ]
    assert [column.name for column in printer_columns(asked)] == ["Name", "N", "V", "B", "X", "O", "Z", "Age"]
    cells = [column.cell(DOCUMENT, 1795132900.0) for column in printer_columns(asked)]
    assert cells == ["g", '[{"n":"x","v":1},{"n":"y","v":2}]', 1, True, None, None, "<no value>", "100s"]
    assert [column.name for column in printer_columns([])] == ["Name", "Age"]


def test_printer_columns_from_the_first_invalid_jsonpath_on_are_dropped():
    asked = [
        {"name": name, "type": "string", "jsonPath": path} for name, path in (("A", ".a"), ("B", ".b["), ("C", ".c"))
    ]
    assert [column.name for column in printer_columns(asked)] == ["Name", "A"]
