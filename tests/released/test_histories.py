"""A history that an earlier release has recorded opens whole."""

import json
from pathlib import Path

from click.testing import CliRunner

from minik8s.cli.verify import command


def test_history_of_format_1_has_its_calls_and_names_its_surplus_change():
    """It does not say that its program was the only writer, so the doubled write is a note."""
    result = CliRunner().invoke(command, [str(Path(__file__).with_name("history-0.9.0.jsonl")), "--json"])
    report = json.loads(result.stdout)
    assert (result.exit_code, report["calls"], report["events"], report["mistakes"]) == (0, 5, 3, [])
    (note,) = report["notes"]
    assert 'put "orders/2"' in note and "revision 6" in note and "only_writer" in note
