"""`minik8s fault` at a user's second step: the second kill, the second instance, and a terminal that closes."""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from minik8s.cluster.faults.outage import FaultError
from minik8s.cluster.processes.process_identity import Process, is_paused
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.testing import Cluster
from minik8s.tools.ui.fault_control import UiFaultInjector
from tests.helpers.waiting import wait_until
from tests.tools.ui.serving import place_of

pytestmark = pytest.mark.long

MINIK8S = Path(sys.executable).with_name("minik8s")


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(stores=5, nodes=0, engine="fake") as running:
        yield running


def run(cluster: Cluster, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([MINIK8S, *words, *place_of(cluster)], capture_output=True, text=True, timeout=120)


@contextmanager
def lasting_fault(cluster: Cluster, *words: str) -> Iterator[subprocess.Popen[str]]:
    line = ["env", "--default-signal=HUP", MINIK8S, "fault", *words, "--for=2m", *place_of(cluster)]
    with subprocess.Popen(line, stderr=subprocess.PIPE, text=True) as fault:
        try:
            yield fault
        finally:
            fault.terminate()


def process_of(cluster: Cluster, name: str) -> Process | None:
    return next(task.process for task in read_state(cluster.directory).tasks if task.name == name)


@pytest.mark.parametrize("kind", ["scheduler", "controllers", "cloud"])
def test_each_kill_of_a_leading_instance_hits_the_successor_of_the_last(cluster: Cluster, kind: str) -> None:
    with cluster.killed(f"{kind}-leader") as first:
        assert first.successor in (kind, f"{kind}-1")
    with cluster.killed(f"{kind}-leader") as second:
        assert second.successor != first.successor
    assert str(second).startswith(f"killed {first.successor} (pid")
    assert str(second).endswith(f"; {second.successor} took over after {second.takeover_after_s:.2f} s")


def test_status_and_the_kill_of_a_standby_name_the_leader(cluster: Cluster) -> None:
    with cluster.killed("scheduler"):
        wait_until(lambda: "leading instances: scheduler-1, " in run(cluster, "status").stdout)
    leader = process_of(cluster, "scheduler-1")
    kill = run(cluster, "fault", "kill", "scheduler")
    assert f"cluster {cluster.record.name}: killing scheduler (standby)" in kill.stderr
    assert "scheduler-1 leads, and was not hit" in kill.stdout
    assert leader.is_alive()


def test_faults_and_the_clock_report_json(cluster: Cluster) -> None:
    def report(*words: str) -> dict:
        return json.loads(run(cluster, *words, "-o", "json").stdout)

    paused = report("fault", "pause", "store-4", "--for=0s")
    assert f"writes went on after {paused['writes_after_s']:.2f} s" in paused["summary"]
    assert report("fault", "api", "error", "--resources=limitranges", "--for=0s")["hits"] == []
    assert report("clock")["time"].endswith("Z")


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGTERM])
def test_pause_ends_with_its_command(cluster: Cluster, number: signal.Signals) -> None:
    member = process_of(cluster, "store-4")
    with lasting_fault(cluster, "pause", "store-4") as fault:
        wait_until(lambda: is_paused(member))
        fault.send_signal(number)
        assert fault.wait() == -number
    is_left_paused = is_paused(member)
    member.kill(signal.SIGCONT)
    assert not is_left_paused


def test_fault_ends_if_another_thread_receives_the_signal(cluster: Cluster) -> None:
    with lasting_fault(cluster, "pause", "store-4") as fault:
        assert "pausing store-4" in fault.stderr.readline()
        wait_until(lambda: "store-4" in run(cluster, "status").stdout)  # Meanwhile, the command begins to sleep.
        threads = {int(task.name) for task in Path(f"/proc/{fault.pid}/task").iterdir()}
        os.kill(min(threads - {fault.pid}), signal.SIGTERM)  # Linux prefers the thread whose ID it is given.
        assert fault.wait(timeout=60) == -signal.SIGTERM


@pytest.mark.parametrize("fault", ["killed", "cut"])
def test_revive_says_that_another_program_holds_the_fault(cluster: Cluster, fault: str) -> None:
    with getattr(cluster, fault)("store-4"), pytest.raises(FaultError, match="of another program"):
        UiFaultInjector(cluster.record, cluster.directory).perform_action("revive", "store-4")


def test_killing_a_follower_twice_kills_two_different_members(cluster: Cluster) -> None:
    with cluster.killed("follower") as first, cluster.killed("follower") as second:
        assert str(first).split()[1] != str(second).split()[1]


def test_five_members_survive_two_killed_leaders_and_name_the_lost_quorum_at_the_third(cluster: Cluster) -> None:
    with cluster.leader_killed(), cluster.leader_killed() as second:
        assert "quorum" not in str(second)
        cluster.kubectl("create", "configmap", "with-three-members")
        with lasting_fault(cluster, "kill", "leader") as third:
            line = third.stderr.readline()
    assert re.match(rf"cluster {cluster.record.name}: killing store-\d \(leader of term \d+\); ", line)
    assert "no quorum (2 of 5 members up, 3 needed)" in line
    cluster.kubectl("get", "configmap", "with-three-members")
