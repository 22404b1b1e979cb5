"""Containers that have run according to the status of their pod, but that the runtime does not have."""

import pytest
from msgspec.structs import replace

from minik8s.node.kubelet.lifecycle.lost_containers import with_lost_containers
from minik8s.node.kubelet.runtime.runtime_view import ContainerView
from tests.node.kubelet.factories import DEBUGGED, api_pod, ended, reported, rules, running, view

RAN = reported(containerID="minik8s://c2", restartCount=2, state={"running": {}})
STATUS = {"phase": "Running", "containerStatuses": [RAN]}
EXITED = ContainerView("c2", "c", 2, "", "exited", image="i", image_id="sha")
KILLED = replace(
    EXITED,
    exit_code=137,
    reason="ContainerStatusUnknown",
    message="The container could not be located when the pod was terminated",
)
TIMES = {"startedAt": "1970-01-01T00:00:10Z", "finishedAt": "1970-01-01T00:00:20Z"}


@pytest.mark.parametrize(
    ("kind", "name"),
    [("initContainerStatuses", "one"), ("containerStatuses", "c"), ("ephemeralContainerStatuses", "e")],
)
def test_lost_container_that_was_running_counts_as_killed(kind, name):
    pod = api_pod(restart="Never", status={kind: [RAN | {"name": name}]}, initContainers=[{"name": "one"}], **DEBUGGED)
    assert with_lost_containers(pod, view(running("d"))) == view(running("d"), replace(KILLED, name=name))


@pytest.mark.parametrize(
    ("end", "expected"),
    [
        ({"exitCode": 0}, EXITED),
        (
            {"exitCode": 3, "reason": "Error", "message": "bye"} | TIMES,
            replace(EXITED, exit_code=3, reason="Error", message="bye", started_at_s=10, finished_at_s=20),
        ),
    ],
)
def test_lost_container_that_had_terminated_keeps_its_result(end, expected):
    pod = api_pod(restart="Never", status={"containerStatuses": [RAN | {"state": {"terminated": end}}]})
    assert with_lost_containers(pod, view()) == view(expected)


@pytest.mark.parametrize("fields", [{"state": None}, {"state": {"waiting": {}}}, {"containerID": None}])
def test_container_that_has_not_started_is_not_lost(fields):
    pod = api_pod(restart="Never", status={"containerStatuses": [RAN | fields]})
    assert with_lost_containers(pod, view()) == view()


@pytest.mark.parametrize(
    ("pod", "seen"),
    [
        pytest.param(replace(api_pod(restart="Never"), status=None), view(), id="no status"),
        pytest.param(api_pod(restart="Never", status=STATUS), view(running()), id="the runtime has it"),
        pytest.param(api_pod(restart="Never", status=STATUS | {"phase": "Failed"}), view(), id="the pod has ended"),
        pytest.param(api_pod(restart="OnFailure", status=STATUS), view(), id="it may restart"),
    ],
)
def test_view_is_unchanged_if_no_container_would_wrongly_run_again(pod, seen):
    assert with_lost_containers(pod, seen) == seen


@pytest.mark.parametrize(
    ("removed", "condition", "code", "lost"),
    [([], "False", 1, [KILLED]), (["c"], "False", 1, []), ([], "True", 1, []), ([], "False", 9, [])],
)
def test_container_is_not_lost_while_all_containers_restart(removed, condition, code, lost):
    containers = [{"name": "c"}, {"name": "d", "restartPolicyRules": rules("RestartAllContainers", "In", 9)}]
    status = STATUS | {"conditions": [{"type": "AllContainersRestarting", "status": condition}]}
    pod = api_pod(restart="Never", containers=containers, status=status)
    other = ended("d", code=code)
    assert with_lost_containers(pod, view(other), removed=removed) == view(other, *lost)
