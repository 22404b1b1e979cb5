"""A container with a claim is checked at growing intervals for data in a VOLUME of its image."""

import asyncio
from types import SimpleNamespace

import pytest

from minik8s.node.kubelet.pods.data_beside_claim import DataBesideClaimCheck
from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.node.kubelet.runtime.runtime_view import PodView
from tests.helpers.clocks import HandClock
from tests.helpers.factories import make_pod

CLAIM = {"persistentVolumeClaim": {"claimName": "data"}}
MOUNTS = {"volumeMounts": [{"name": "v", "mountPath": "/first"}, {"name": "v", "mountPath": "/second"}]}


class Node:
    """A node whose containers all write to /data. The runtime fails for the container `broken`."""

    refresh_s = 1.0

    def __init__(self, source: dict = CLAIM, *, files: object = "real", **spec: object) -> None:
        self.files = files
        self.cri = self
        self.clock = HandClock(0)
        self.warnings: list[str] = []
        spec = {"containers": [{"name": "db", **MOUNTS}, {"name": "plain"}], **spec}
        self.tracked = SimpleNamespace(pod=make_pod(spec={"volumes": [{"name": "v", **source}], **spec}))
        self.check = DataBesideClaimCheck(self.tracked, self, self.clock)

    async def written_image_volumes(self, container_id: str) -> list[str]:
        if container_id == "broken":
            raise CriError("UNAVAILABLE", "down")
        return ["/data"]

    def emit_lasting(self, pod, type_, reason, message) -> None:
        assert (type_, reason) == ("Warning", "DataBesideClaim")
        self.warnings.append(message)

    def look(self, at_s: float = 0, **states: str) -> list[str]:
        """Returns the new warnings."""
        self.clock.at_s = at_s
        self.warnings = []
        containers = [SimpleNamespace(id=name, name=name, state=state) for name, state in states.items()]
        asyncio.run(self.check.check_if_due(PodView("uid", containers=tuple(containers))))
        return self.warnings


@pytest.mark.parametrize(("source", "count"), [(CLAIM, 1), ({"ephemeral": {}}, 1), ({"emptyDir": {}}, 0)])
def test_only_a_container_with_a_claim_is_warned(source, count):
    warnings = Node(source).look(db="running", plain="running")
    assert len(warnings) == count
    assert all("db writes to /data" in warning and warning.endswith("/first") for warning in warnings)


def test_sidecar_is_warned_but_not_an_init_container_and_a_failure_of_the_runtime_hides_nothing():
    sidecars = [{"name": name, "restartPolicy": "Always", **MOUNTS} for name in ("broken", "sidecar")]
    node = Node(initContainers=[{"name": "init", **MOUNTS}, *sidecars])
    [warning] = node.look(init="exited", broken="running", sidecar="running")
    assert "sidecar writes" in warning


def test_intervals_double_up_to_the_refresh_period_and_begin_anew_with_a_start():
    node = Node()
    checked_at_s = [step / 4 for step in range(12) if node.look(step / 4, db="running")]
    assert checked_at_s == [0, 0.25, 0.75, 1.75, 2.75]
    assert node.look(3, db="exited") and node.check.due_at_s is None
    assert not node.look(99, db="exited")
    assert node.look(100, db="running") and node.check.due_at_s == 100.25


def test_simulated_node_and_deleted_pod_are_not_checked():
    assert not Node(files=None).look(db="running")
    node = Node()
    node.look(db="running")
    node.tracked.pod = None
    assert not node.look(9, db="running") and node.check.due_at_s is None
