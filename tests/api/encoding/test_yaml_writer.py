"""YAML as Go writes it."""

import pytest
import yaml

from minik8s.api.encoding.yaml_body import decode_yaml
from minik8s.api.encoding.yaml_writer import dump_yaml
from minik8s.control.apiserver.rest.content_negotiation import to_yaml


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("plain", "plain"), ("1", '"1"'), ("true", '"true"'), ("y", '"y"'), ("", '""'), ("1e3", '"1e3"'),
        ("2026-12-17T09:00:00Z", '"2026-12-17T09:00:00Z"'), ("a: b", "'a: b'"), ("a\nb\n", "|\n  a\n  b"),
        ([], "[]"), ({}, "{}"), (None, "null"), (True, "true"), (["x"], "\n- x"),
        ("012345678901", '"012345678901"'), ("0X1F", '"0X1F"'), ("1_0e1", '"1_0e1"'), ("1:30", '"1:30"'),
        ("10.0.0.1", "10.0.0.1"), ("100m", "100m"), ("a\x85b", '"a\\Nb"'), (1e17, "1.0e+17"),
    ],
)  # fmt: skip
def test_yaml_is_written_as_go_writes_it(value: object, text: str):
    written = dump_yaml({"a": value})
    assert written == f"a:{'' if text.startswith(chr(10)) else ' '}{text}\n"
    assert decode_yaml(written.encode()) == yaml.safe_load(written) == {"a": value}


def test_long_lines_are_broken_where_go_breaks_them():
    words = " ".join(["word"] * 20)
    assert dump_yaml({"a": words}) == f"a: {words[:79]}\n  {words[80:]}\n"
    assert dump_yaml({"a": f"{words}\n"}) == f"a: |\n  {words}\n"


def test_texts_can_be_joined_after_a_string_that_ends_with_empty_lines():
    assert decode_yaml((dump_yaml(["a\n\n"]) + dump_yaml(["b"])).encode()) == ["a\n\n", "b"]


def test_responses_of_the_api_server_quote_what_go_would_misread():
    assert to_yaml(b'{"n": "012345678901"}') == b'"n": "012345678901"\n'
