"""What is said to who mistypes a command."""

import pytest

from minik8s.kubectl.root import COMMANDS, format_suggestions


@pytest.mark.parametrize(
    ("word", "meant"),
    [
        ("gte", "get"), ("Delte", "delete"), ("pod", "top"), ("inspect", "describe"), ("uncord", "uncordon"),
        ("rm", "run delete cp"), ("de", "set get delete describe cp debug"), ("start", ""),
    ],
)  # fmt: skip
def test_mistyped_command_gets_suggestions(word: str, meant: str):
    lines = format_suggestions(word, dict(COMMANDS)).split("\n\t")
    assert lines == (["\n\nDid you mean this?", *meant.split()] if meant else [""])
