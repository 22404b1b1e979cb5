"""Leaders killed under load: see kill_leaders.py. How soon there is another, raft/test_election shows."""

import asyncio

import pytest

from tests.store.kill_leaders import kill_leaders, main

pytestmark = pytest.mark.slow


def test_killing_leaders_loses_no_acknowledged_write_and_no_watched_event(tmp_path):
    outcome = asyncio.run(kill_leaders(tmp_path, kills=2))
    assert outcome.violations == []
    assert outcome.in_flight_least >= 200
    assert len(outcome.gaps_s) == 2 and len(outcome.acknowledged) > outcome.in_flight_least


def test_run_without_kills_is_refused(monkeypatch, capsys):
    monkeypatch.setattr("sys.argv", ["kill-leaders", "--kills", "0"])
    with pytest.raises(SystemExit):
        main()
    assert "must be at least 1" in capsys.readouterr().err
