"""Faults that lie in a folder."""

import subprocess
import sys
from math import inf
from pathlib import Path

import pytest

from minik8s.api.fault_injection.fault_files import ActiveFaultsDirectory, activate_fault
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.fault_injection.request_filter import RequestFilter
from minik8s.api.request import Request
from tests.api.fault_injection.hits import faults_that_hit

UPDATE = Request("update", "", "v1", "pods", "ns", "web", "status", user_agent="kopf")


def test_fault_hits_are_counted_across_api_servers(tmp_path: Path) -> None:
    one, other = ActiveFaultsDirectory(tmp_path / "f"), ActiveFaultsDirectory(tmp_path / "f")
    fault = Fault("error", times=2)
    assert faults_that_hit(one, UPDATE, "bob") == []
    with activate_fault(fault, tmp_path / "f", "a") as entry:
        assert [faults_that_hit(folder, UPDATE, "bob") for folder in (one, other, one, other)] == [
            [fault],
            [fault],
            [],
            [],
        ]
        assert len(entry.read_affected_requests()) == 2
    assert faults_that_hit(one, UPDATE, "bob") == []
    assert [str(hit) for hit in entry.read_affected_requests()] == 2 * ["update pods/status ns/web by bob (kopf)"]
    assert list((tmp_path / "f").iterdir()) == []


def test_injected_fault_ends_when_the_injecting_process_is_killed(tmp_path: Path) -> None:
    code = (
        "import os, pathlib, sys; from minik8s.api.fault_injection import fault_files, faults\n"
        "with fault_files.activate_fault(faults.Fault('error'), pathlib.Path(sys.argv[1]), 'a'):\n"
        "    os.kill(os.getpid(), 9)"
    )
    subprocess.run([sys.executable, "-c", code, str(tmp_path)], check=False)
    assert "a.json" in [path.name for path in tmp_path.iterdir()]
    assert faults_that_hit(ActiveFaultsDirectory(tmp_path), UPDATE, "bob") == []
    with activate_fault(Fault("error"), tmp_path, "b"):
        assert {path.stem for path in tmp_path.iterdir()} == {"b"}


@pytest.mark.parametrize("wrong", [{"times": 2.5}, {"delay_s": inf}, {"meant": RequestFilter(namespace=None)}])
def test_fault_with_invalid_field_values_raises_and_writes_no_file(tmp_path: Path, wrong: dict) -> None:
    with pytest.raises(ValueError, match="Expected"), activate_fault(Fault("error", **wrong), tmp_path, "a"):
        pass
    assert not list(tmp_path.iterdir())


def test_ended_fault_affects_no_request(tmp_path: Path) -> None:
    with activate_fault(Fault("error"), tmp_path, "a") as entry:
        entry.close()
        assert faults_that_hit(ActiveFaultsDirectory(tmp_path), UPDATE, "bob") == []
    assert not list(tmp_path.iterdir())
