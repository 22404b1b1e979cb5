"""What the commands say first when the store has lost its quorum, and what is recorded of failovers."""

import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from minik8s import testing
from minik8s.cluster.faults.faults import ClusterFaultInjector
from minik8s.cluster.faults.outage import OutageProbe
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.tools.timeline.collect import collect_timeline, read_components
from tests.helpers.waiting import wait_until
from tests.tools.ui.serving import place_of

pytestmark = pytest.mark.long

MINIK8S = Path(sys.executable).with_name("minik8s")
HEADLINE = "the store has no quorum (1 of 3 members up, 2 needed): "


@pytest.fixture(scope="module")
def cluster() -> Iterator[testing.Cluster]:
    with testing.Cluster(apiservers=1, nodes=0, engine="fake") as running:
        yield running


@pytest.fixture
def frozen(cluster: testing.Cluster) -> Iterator[None]:
    with ExitStack() as stack:
        for task in read_state(cluster.directory).tasks:
            if task.name in ("store-0", "store-1"):
                stack.callback(task.process.kill, signal.SIGCONT)
                task.process.kill(signal.SIGSTOP)
        yield


def run(cluster: testing.Cluster, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([MINIK8S, *words, *place_of(cluster)], capture_output=True, text=True, timeout=120)


@pytest.mark.usefixtures("frozen")
def test_status_reports_the_lost_quorum_first_and_omits_the_unhealthy_api_server(cluster: testing.Cluster) -> None:
    status = run(cluster, "status")
    assert status.returncode == 1
    assert status.stdout.startswith(f"not healthy: {HEADLINE}")
    assert "not healthy: apiserver-0" not in status.stdout


@pytest.mark.usefixtures("frozen")
def test_output_and_error_of_up_begin_with_the_quorum(cluster: testing.Cluster) -> None:
    up = run(cluster, "up", "--wait=1")
    assert up.stdout.startswith(HEADLINE)
    assert HEADLINE in up.stderr.splitlines()[0]


@pytest.mark.usefixtures("frozen")
def test_fault_of_the_leader_names_a_remedy_and_goes_on_after_it(cluster: testing.Cluster) -> None:
    line = [MINIK8S, "fault", "pause", "leader", "--for=0s", *place_of(cluster)]
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as fault:
        first = fault.stdout.readline()
        assert first.startswith(HEADLINE)
        subprocess.run(["/bin/sh", "-c", first.split("`")[1]], env={"PATH": str(MINIK8S.parent)}, check=True)
        assert "writes went on" in fault.stdout.read()


def test_two_kills_of_the_leader_at_once_hit_two_processes(cluster: testing.Cluster) -> None:
    injectors = [ClusterFaultInjector(cluster.record, cluster.directory) for _ in range(2)]
    with ThreadPoolExecutor() as pool:
        reports = " ".join(pool.map(lambda faults: str(faults.kill("leader")), injectors))
    assert len(set(re.findall(r"killed store-\d \(pid (\d+)\)", reports))) == 2


def test_recorded_history_has_the_components_of_a_shared_process(cluster: testing.Cluster) -> None:
    recorded = {component.name for component in read_components(cluster.directory).components}
    assert recorded == {task.name for task in read_state(cluster.directory).tasks}


def test_recorded_followers_have_the_term_of_the_new_leader(cluster: testing.Cluster) -> None:
    ClusterFaultInjector(cluster.record, cluster.directory).kill("leader")
    leader = OutageProbe(cluster.record, cluster.directory).wait_for_leader()

    def have_the_term() -> bool:
        terms = {member.name: member.term for member in read_components(cluster.directory).members}
        return min(terms.values()) >= leader.term

    wait_until(have_the_term, within_s=20)


def test_saved_page_names_the_lost_quorum(cluster: testing.Cluster) -> None:
    with ClusterFaultInjector(cluster.record, cluster.directory, measures_outages=False).killed("store"):
        timeline = collect_timeline(cluster.record, cluster.directory)
    assert timeline.lost_quorum == "the store has no quorum (0 of 3 members up, 2 needed)"
