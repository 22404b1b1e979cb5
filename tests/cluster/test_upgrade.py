"""Replacing what runs of a cluster while it serves; with real packages and pods in tests/e2e/test_lifecycle.py."""

import signal

import pytest

from minik8s.cluster.processes.process_identity import Process
from minik8s.cluster.processes.supervisor_state import SupervisedTask, SupervisorPlan
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.upgrade import MachineUpgrade
from tests.cluster.processes.conftest import cluster as cluster
from tests.cluster.processes.supervised import HERE, Cluster

TOGETHER = SupervisedTask(name="together", module="toy", args=["steady"], parts=["dns", "scheduler"])


class Toys(MachineUpgrade):
    """A machine with a process that has two components."""

    def build_final_plan(self, supervisor: int) -> SupervisorPlan:
        return SupervisorPlan(directory=str(self.directory), tasks=[TOGETHER])

    def is_component_healthy(self, task: SupervisedTask, process: Process) -> bool:
        return True


@pytest.mark.slow
def test_components_that_share_a_process_are_replaced_together(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONPATH", str(HERE))
    cluster.start([TOGETHER])
    before = cluster.until_running(2)
    Toys(cluster.directory, StartupProgress(), 10.0).upgrade()
    assert cluster.process.wait(10) == -signal.SIGKILL
    state = cluster.state
    assert [task.name for task in state.tasks] == ["dns", "scheduler"]
    (process,) = {task.process for task in state.tasks}
    assert process not in before and process.is_alive()
