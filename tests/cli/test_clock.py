"""`minik8s clock` beside other commands."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.clock import command
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.faults import clock_skip
from tests.cluster.factories import wanted


def test_clock_moves_under_the_lock_of_the_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Of two commands that add to the same offset at once, one would be lost."""
    refusals = []

    def try_the_lock(*arguments: object) -> None:
        with ThreadPoolExecutor(1) as thread:
            refusals.append(str(thread.submit(lock_cluster(tmp_path / "a").__enter__).exception()))

    resolve_settings(tmp_path / "a", wanted())
    monkeypatch.setattr(clock_skip, "advance_clock", try_the_lock)
    assert CliRunner().invoke(command, ["+1h", "--data-dir", str(tmp_path)]).exit_code == 0
    assert refusals == ["another command is changing cluster a: try again when it has ended"]
