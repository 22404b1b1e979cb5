"""A history that an earlier release has recorded keeps its verdict."""

import json
from pathlib import Path

from click.testing import CliRunner

from minik8s.cli.verify import command


def test_history_of_format_1_has_its_calls_and_its_one_mistake():
    result = CliRunner().invoke(command, [str(Path(__file__).with_name("history-0.9.0.jsonl")), "--json"])
    report = json.loads(result.stdout)
    assert (result.exit_code, report["calls"], report["events"], report["notes"]) == (1, 5, 3, [])
    assert [mistake["kind"] for mistake in report["mistakes"]] == ["write applied twice"]
