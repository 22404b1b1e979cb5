"""A container that waits for an image which then comes onto the node."""

from typing import Any

import pytest

from minik8s.api.core_v1 import Container, Pod
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.pods.image_arrival import CHECK_INTERVAL_S
from minik8s.node.kubelet.runtime.runtime_view import ImageView
from tests.node.kubelet.factories import api_pod, ended, running, view
from tests.node.kubelet.pods.workers import WorkerBench
from tests.sim.control.steered import in_virtual_time

LONG_BACK_OFF_S = 320.0  # The last attempt was at second 310, and the next one is at 610.


class NodeWithoutImage:
    """A worker whose container starts only when the node has its image, and the pod may use it."""

    def __init__(self, policy: str, reason: str = "ErrImagePull", *, is_volume: bool = False) -> None:
        self.image_id = ""
        self.is_usable = True
        self.starts = 0
        self._reason = reason
        pod = api_pod(containers=[{"name": "c", "image": "i", "imagePullPolicy": policy}])
        if is_volume:
            volume = {"name": "v", "image": {"reference": "i", "pullPolicy": policy}}
            pod = api_pod(containers=[{"name": "c", "image": "own", "imagePullPolicy": "Never"}], volumes=[volume])
        self.bench = WorkerBench(pod, view(), start=self._start)
        self.bench.runtime.image_status = self._image_status  # type: ignore[attr-defined]

    async def _image_status(self, image: str) -> ImageView:
        return ImageView(self.image_id if image == "i" else "sha256:0")

    async def _start(self, pod: Pod, container: Container, attempt: int, *_: Any, **__: Any) -> str:
        self.starts += 1
        if not (self.image_id and self.is_usable):
            raise LaunchError(self._reason, "not found", image="i")
        started = running(container.name, attempt)
        self.bench.runtime.found = view(started, *self.bench.runtime.found.containers)
        return started.id


@pytest.mark.parametrize(("policy", "reason"), [("IfNotPresent", "ErrImagePull"), ("Never", "ErrImageNeverPull")])
@pytest.mark.parametrize("is_volume", [False, True])
@in_virtual_time
async def test_loaded_image_ends_the_back_off(policy: str, reason: str, is_volume: bool) -> None:
    node = NodeWithoutImage(policy, reason, is_volume=is_volume)
    await node.bench.run(LONG_BACK_OFF_S + 1)
    assert node.starts == 6
    node.image_id = "sha256:1"
    await node.bench.run(CHECK_INTERVAL_S + 1)
    assert node.bench.phases[-1] == "Running"


@pytest.mark.parametrize(("policy", "further_starts"), [("IfNotPresent", 1), ("Always", 0)])
@pytest.mark.parametrize("is_volume", [False, True])
@in_virtual_time
async def test_image_that_the_pod_cannot_use_does_not_end_the_back_off_again(
    policy: str, further_starts: int, is_volume: bool
) -> None:
    node = NodeWithoutImage(policy, is_volume=is_volume)
    await node.bench.run(LONG_BACK_OFF_S + 1)
    node.image_id, node.is_usable, node.starts = "sha256:1", False, 0
    await node.bench.run(10 * CHECK_INTERVAL_S)
    assert node.starts == further_starts


@in_virtual_time
async def test_failed_pulls_do_not_delay_the_first_restart() -> None:
    node = NodeWithoutImage("IfNotPresent")
    await node.bench.run(LONG_BACK_OFF_S + 1)
    node.image_id = "sha256:1"
    await node.bench.run(CHECK_INTERVAL_S + 1)
    node.starts = 0
    node.bench.runtime.found = view(ended(code=1, at_s=100 + LONG_BACK_OFF_S + CHECK_INTERVAL_S))
    node.bench.worker.wake()
    await node.bench.run()
    assert node.starts == 1


@in_virtual_time
async def test_back_off_names_the_image_of_the_volume() -> None:
    node = NodeWithoutImage("IfNotPresent", is_volume=True)
    await node.bench.run(5)
    assert 'Back-off pulling image "i"' in str(node.bench.api.statuses[-1])
