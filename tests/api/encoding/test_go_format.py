"""Values as Go prints them."""

import pytest

from minik8s.api.encoding import go_format


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ({"b": [1, True, None], "a": "x y"}, "map[a:x y b:[1 true <nil>]]"),
        (1.5, "1.5"),
        (2.0, "2"),
        (123456.0, "123456"),
        (1234567.0, "1.234567e+06"),
        (1e21, "1e+21"),
        (0.0001, "0.0001"),
        (0.00001, "1e-05"),
    ],
)
def test_values_are_printed_as_by_go(value, text):
    assert go_format.format_go_value(value) == text


def test_json_has_sorted_keys_and_escapes_html():
    assert go_format.encode_go_json({"b": "<a&b>", "a": "ä"}) == '{"a":"ä","b":"\\u003ca\\u0026b\\u003e"}'
