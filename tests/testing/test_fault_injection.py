"""What tests do to a cluster."""

import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cluster.directory.cluster import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.testing.fault_injection import FaultInjection
from tests.cluster.factories import wanted


class Silent(FaultInjection):
    """Its API servers write no list of requests."""

    def requests(self, **selection: object) -> list:
        raise ClusterError("the list is not written")


def test_describe_still_works_for_an_unresponsive_cluster(tmp_path: Path) -> None:
    cluster = Silent()
    cluster.attach(resolve_settings(tmp_path / "a", wanted(has_fault_injection=True)), tmp_path / "a", "")
    assert cluster.describe("default").splitlines()[-1] == "the list is not written"


USER_TESTS = """
import pytest
from minik8s.api.fault_injection.fault_files import ActiveFaultsDirectory
from minik8s.api.request import Request
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.processes.component_locks import api_faults_directory
from minik8s.testing.fault_injection import FaultInjection

@pytest.mark.parametrize("resource", ["pods", "secrets"])
def test_it(tmp_path, resource):
    cluster = FaultInjection()
    record = resolve_settings(tmp_path / "a", RequestedSettings(name="a", has_fault_injection=True))
    cluster.attach(record, tmp_path / "a", "")
    folder = api_faults_directory(tmp_path / "a")
    folder.parent.mkdir(exist_ok=True)
    with cluster.api_fault("error", resources=resource):
        faults_that_hit(ActiveFaultsDirectory(folder), Request("list", "", "v1", "pods"), "ann")
"""


@pytest.mark.long
def test_pytest_names_a_fault_that_hit_nothing_and_the_test_still_passes(tmp_path: Path) -> None:
    (tmp_path / "test_user.py").write_text(USER_TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "-Werror", "--junitxml=junit.xml", f"--basetemp={tmp_path / 't'}"]
    command += ["-p", "no:asyncio"]  # Without settings, that plugin has a warning of its own.
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout
    named = [line for line in done.stdout.splitlines() if "api_fault" in line]
    assert named == ['test_user.py::test_it[secrets]: api_fault("error", resources="secrets")']
    assert (tmp_path / "junit.xml").read_text().count("minik8s_fault_without_hits") == 1
