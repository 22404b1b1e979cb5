"""Few values are listed."""

from minik8s.control.apiserver.rest.openapi_enums import VALUES
from tests.control.apiserver.rest.published import PATHS, document


def test_openapi_lists_the_enum_values_of_enum_fields():
    fields = {
        f"{name.rpartition('.')[2]}.{field}": schema.get("enum") or schema.get("items", {}).get("enum")
        for path in PATHS
        for name, component in document(path)["components"]["schemas"].items()
        for field, schema in component.get("properties", {}).items()
    }
    assert {place: tuple(fields[place]) for place in VALUES} == VALUES
