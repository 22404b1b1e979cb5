"""Generates kubeconfigs whose scalars readers of YAML disagree about, and shows what stock kubectl reads in them."""

import json
import os
import subprocess
from pathlib import Path
from random import Random

import pytest

from tests.conformance.kubectl.cluster import ONE_THREAD, find_kubectl

WORDS = [
    *("y", "N", "yes", "No", "on", "OFF", "true", "=", "012", "089", "012345678901", "1e3", "1E-7", "1.0", "0o7"),
    *("0O7", "0X1f", "0B1", "0b-1", "0x_", "1_000", "1_0.5", "-_1", ".5", ".5_5", ".5_", "1:30", "1:30.5", "1e999"),
    *("2001-02-03", "2001-13-45", "2001-2-3T4:5:6Z", "2001-02-03 04:05:06.10 -5", "1.2.3", "ü"),
]
LONG_NUMBERS = ["18446744073709551615", "18446744073709551616", "-9223372036854775809", "0x" + "f" * 17, "9" * 50]
OTHER_VALUES = ["", "~", "null", "<<", "! 12", "!!str 12", "!own 12", "!!binary aGk=", "!!binary /w==", "!!float 1"]
BLOCKS = ["|+\n        a\n\n", "|-\n        a\n         b", ">\n        a\n        b", "{}", "[]"]
MERGES = ["*base", "{<<: *base, a: 2}", "{a: 2, <<: *base}", "{<<: [*base, {a: 3}]}", '{"<<": *base}', "{a: 1, a: 2}"]
TEXT_PIECES = [
    *" \t\n\r\x00\x7f\x85\xa0\u2028\ufeff'\"\\#:-{*ü😀",
    "\n",
    " ",
    "...",
    "---",
    "awkward " * 11,
    ".inf",
    "<<",
]
ENCODINGS = [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")]


def generate_kubeconfig(seed: int, users: int = 400) -> bytes:
    """Returns a valid kubeconfig, with an awkward string, key and value of an extension for each user."""
    random = Random(seed)
    values = [*WORDS, *LONG_NUMBERS, *OTHER_VALUES, *BLOCKS, *MERGES]
    lines = [
        "apiVersion: v1",
        "kind: Config",
        "extensions: [{name: base, extension: &base {a: 1, b: y}}]",
        "clusters: [{name: '012', cluster: {server: 'https://127.0.0.1:9', insecure-skip-tls-verify: y}}]",
        "contexts: [{name: 'n', context: {cluster: '012', user: u0, namespace: 1:30}}]",
        "users:",
    ]
    for number in range(users):
        value = values[number] if number < len(values) else _word(random)
        lines += [
            f"- name: u{number}",
            "  user:",
            f"    token: {_quoted_string(random)}",
            "    extensions:",
            f"    - {{name: quoted, extension: {{{_quoted_string(random)}: 1}}}}",
            "    - name: plain",
            "      extension:",
            f"       {_word(random)}: {value}",
        ]
    encoding, line_end = ENCODINGS[seed % len(ENCODINGS)]
    text = "\n".join([*lines, random.choice(["", "---\n", "...\n"])])
    return text.replace("\n", line_end).encode(encoding)


def entries_seen_by_kubectl(file: Path, without: str = "") -> dict[str, object]:
    """Returns the entries by section and name, but for those with the name `without`."""
    kubectl = find_kubectl() or pytest.skip("needs kubectl")
    line = [kubectl, "--kubeconfig", str(file), "config", "view", "--raw", "--output=json"]
    done = subprocess.run(line, capture_output=True, env=os.environ | ONE_THREAD, timeout=60)
    assert done.returncode == 0, done.stderr
    config = json.loads(done.stdout)
    entries = {}
    for section in ("clusters", "users", "contexts", "extensions"):
        entries |= {f"{section}/{entry['name']}": repr(entry) for entry in config[section] if entry["name"] != without}
    return entries


def _word(random: Random) -> str:
    if random.random() < 0.3:
        return random.choice(WORDS)
    start = random.choice(["0", "0", "1", "9", "-0", "+1", ".", "-."])
    return start + "".join(random.choices("001789__..eExXbo-+", k=random.randrange(5)))


def _quoted_string(random: Random) -> str:
    if random.random() < 0.5:
        return f'"{_word(random)}"'
    text = "".join(random.choices(TEXT_PIECES, k=random.randrange(6)))
    return '"' + "".join(letter if letter.isalpha() else f"\\U{ord(letter):08x}" for letter in text) + '"'
