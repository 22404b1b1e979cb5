"""Extensions in the protobuf form of OpenAPI v2 are YAML."""

import pytest

from minik8s.control.apiserver.rest.swagger_protobuf import encode


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ([{"fieldPath": "spec.a"}, {"fieldPath": "spec.b"}], "- fieldPath: spec.a\n- fieldPath: spec.b\n"),
        ([{"group": "", "kind": "Pod"}], '- group: ""\n  kind: Pod\n'),
        (["no", "1", "a: b", True], '- "no"\n- "1"\n- "a: b"\n- true\n'),
        ({"a": {"b": []}}, 'a: {"b":[]}\n'),
    ],
)
def test_an_extension_is_written_in_block_style(value, text):
    assert encode({"definitions": {"a": {"x-a": value}}}).endswith(text.encode())
