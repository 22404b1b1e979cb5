"""YAML as Go reads it."""

from itertools import pairwise

import pytest

from minik8s.api.encoding import config_files
from minik8s.control.apiserver.bodies import decoding
from tests.control.apiserver.bodies.decoded_bodies import YAML, refusal


def test_excessive_yaml_aliasing_is_rejected():
    levels = ["a: &a [x,x,x,x,x,x,x,x,x]"]
    levels += [f"{name}: &{name} [{','.join(['*' + before] * 9)}]" for before, name in pairwise("abcdefghi")]
    assert "excessive aliasing" in refusal("ConfigMap", "\n".join(levels), YAML)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("y", True),
        ("n", False),
        ("No", False),
        ("on", True),
        ("~", None),
        ("", None),
        ("null", None),
        ("0644", 420),
        ("0o17", 15),
        ("0x1F", 31),
        ("0b11", 3),
        ("08", 8),
        ("1_000", 1000),
        ("1_0.5", 10.5),
        ("0X1F", 31),
        ("0x_", "0x_"),
        ("1e999", "1e999"),
        ("! 12", "12"),
        ("{1.0: a, 1e6: b}", {"1": "a", "1e+06": "b"}),
        ("{k: 1, <<: {k: 2}}", {"k": 2}),
        ("-5", -5),
        ("1.5", 1.5),
        ("1e3", 1000.0),
        ("22:22", "22:22"),
        ("2026-11-20", "2026-11-20"),
        ("1.2.3", "1.2.3"),
        ("'y'", "y"),
        ('"5"', "5"),
        ("!!str 5", "5"),
        ("!!binary aGk=", "hi"),
        ("!!binary |\n  YUdr\n  PQ==\n", "aGk="),
        ("!!binary 4oJh", "\ufffd\ufffda"),
        ("!!int '3'", 3),
        ("!!float 1.5", 1.5),
        ("!!bool 'yes'", True),
        ("!!null ''", None),
        ("|\n  a\n  b\n", "a\nb\n"),
        ("yes please", "yes please"),
    ],
)
def test_yaml_scalars_are_parsed_as_in_go(text, value):
    assert decoding.parse_body_unchecked(f"a: {text}".encode(), YAML, "Pod") == {"a": value}


def test_yaml_aliases_and_merge_keys_expand_to_independent_copies():
    tree = decoding.parse_body_unchecked(
        b"a: &x {k: 1, l: 2}\nb: {<<: *x, k: 3}\nc: *x\n1: one\ntrue: t\n", YAML, "Pod"
    )
    assert tree == {"a": {"k": 1, "l": 2}, "b": {"l": 2, "k": 3}, "c": {"k": 1, "l": 2}, "1": "one", "true": "t"}
    assert tree["a"] is not tree["c"]


def test_configuration_file_may_have_yaml_that_is_refused_in_objects():
    tree = config_files.load_first_document(b"a: &x {url: /a?b}\nb: {<<: *x, url: c}")
    config_files.check_duplicate_fields(tree)
    assert tree == {"a": {"url": "/a?b"}, "b": {"url": "c"}}
