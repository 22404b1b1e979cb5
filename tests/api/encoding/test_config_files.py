"""What is taken for a configuration file, and what is said of others: as upstream's decoders have it."""

import json

import pytest

from minik8s.api.encoding.config_files import (
    UnknownKind,
    VersionedConfig,
    check_duplicate_fields,
    check_kind,
    convert_to_model,
    load_first_document,
)

HEAD = "apiVersion: example.com/v1\nkind: Limits\n"
SOUND = HEAD + "parts: [{name: a}]\n"
TREE = {"apiVersion": "example.com/v1", "kind": "Limits", "parts": [{"name": "a"}]}


class Part(VersionedConfig, frozen=True):
    name: str = ""


class Limits(VersionedConfig, frozen=True):
    parts: tuple[Part, ...] = ()


def read(text):
    tree = load_first_document(text if isinstance(text, bytes) else text.encode())
    check_kind(tree, "example.com/v1 Limits", "example.com/v1beta1 Limits")
    check_duplicate_fields(tree)
    return convert_to_model(tree, Limits)


@pytest.mark.parametrize(
    "text",
    [
        SOUND,
        json.dumps(TREE),
        "\n\t" + json.dumps(TREE, indent="\t"),
        f"\ufeff{SOUND}",
        f"\ufeff{json.dumps(TREE)}",
        SOUND.replace("\n", "\r\n"),
        f"---\n{SOUND}---\nkind: Other\n",
        f"{SOUND}---\n{{]\n",
        SOUND.replace("v1", "v1beta1"),
    ],
    ids=["yaml", "json", "tabs", "bom", "json-bom", "crlf", "documents", "broken-document", "older"],
)
def test_files_that_upstream_accepts_are_accepted(text):
    assert read(text).parts == (Part(name="a"),)


def test_null_fields_are_treated_as_absent():
    assert read(HEAD + "parts:\n").parts == ()


@pytest.mark.parametrize("text", ["", "\n", "# nothing\n", "null", "---\n", f"---\n---\n{SOUND}", "parts: []", "{}"])
def test_files_without_a_kind_are_refused(text):
    with pytest.raises(UnknownKind, match=r"^Object 'Kind' is missing: expected Limits of example.com/v1$"):
        read(text)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("kind: Limits", "Object 'apiVersion' is missing: expected Limits of example.com/v1"),
        ("kind: Limits\napiVersion: ''", "Object 'apiVersion' is missing: expected Limits of example.com/v1"),
        (
            "kind: limits\napiVersion: example.com/v1",
            'no kind "limits" is registered for version "example.com/v1": expected Limits of example.com/v1',
        ),
        ("kind: 5", "kind: cannot unmarshal number into a field of type string"),
        ("- 1", "expected Limits of example.com/v1, got array"),
        (f"{SOUND}more: 1", 'strict decoding error: unknown field "more"'),
        (f"{HEAD}parts: [{{Name: a}}]", 'strict decoding error: unknown field "parts[0].Name"'),
        (
            f"{SOUND}kind: Limits\nparts: []",
            'strict decoding error: yaml: unmarshal errors:\n  line 4: key "kind" already set in map\n'
            '  line 5: key "parts" already set in map',
        ),
        (
            '{"kind": "Limits", "apiVersion": "example.com/v1", "parts": [{"name": "a", "name": "b"}]}',
            'strict decoding error: duplicate field "parts[0].name"',
        ),
        (f"{HEAD}parts: [{{name: 1}}]", "parts[0].name: cannot unmarshal number into a field of type string"),
        (f"{SOUND}x:\n\ty: 1", "yaml: line 5: found character that cannot start any token"),
        ("{kind: Limits}", "invalid character 'k' looking for beginning of object key string"),
        ('{"kind": "Limits"}\n{}', "invalid character '{' after top-level value"),
        (b'{"a":' * 100_000, "exceeded max depth"),
    ],
)
def test_invalid_files_are_rejected_with_upstream_messages(text, why):
    with pytest.raises(ValueError) as caught:
        read(text)
    assert str(caught.value) == why
