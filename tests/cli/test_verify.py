"""The command says by its exit code whether a history is one of a store."""

from click.testing import CliRunner

from minik8s.cli.verify import command
from minik8s.store.verify.history import encode_line
from tests.store.verify.histories import history, skip, spoiled


def test_exit_code_reports_the_verdict(tmp_path):
    good, bad, other = tmp_path / "good", tmp_path / "bad", tmp_path / "other"
    good.write_bytes(b"".join(encode_line(record) for record in history(1)))
    bad.write_bytes(b"".join(encode_line(record) for record in spoiled(history(1), skip)))
    other.write_text("hello\n")
    runner = CliRunner()
    assert "linearizable: yes" in (found := runner.invoke(command, [str(good)])).output and found.exit_code == 0
    assert "skipped" in (found := runner.invoke(command, [str(bad)])).output and found.exit_code == 1
    assert '"violations": 1' in runner.invoke(command, [str(bad), "--json"]).output
    assert runner.invoke(command, [str(other)]).exit_code == 2
