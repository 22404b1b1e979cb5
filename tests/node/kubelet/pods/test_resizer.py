"""A running pod is resized: by a node that has room, and by one that has none."""

import asyncio

import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.lifecycle import resizing
from minik8s.node.kubelet.pods.resizer import PodResizer
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.spec.resources import HostResources
from minik8s.wire.cri.api_pb2 import LinuxContainerResources
from tests.node.kubelet.factories import api_pod, reported, running, view
from tests.sim.control.steered import in_virtual_time

SEEN = view(running())


class Runtime(CriClient):
    """Its container uses 100 MiB. `error` is what it says to a new limit."""

    def __init__(self) -> None:
        super().__init__("unix:///nonesuch")
        self.error: CriError | None = None
        self.quotas: list[int] = []
        self.pod_limits_mib: list[int] = []

    async def update_container(self, container_id, resources):
        if self.error:
            raise self.error
        self.quotas.append(resources.cpu_quota)

    async def update_sandbox(self, sandbox_id, resources):
        self.pod_limits_mib.append(resources.memory_limit_in_bytes >> 20)

    async def memory_usage_bytes(self, container_id):
        return 100 << 20


class Scene:
    """A resizer and what it says."""

    def __init__(self, *, has_cgroup: bool = True) -> None:
        self.runtime, self.room, self.events = Runtime(), "", []
        self.cgroup: list[tuple[int, int]] = []
        self.resizer = PodResizer(
            self.runtime,
            HostResources(),
            clock=SystemClock(),
            room=self._ask,
            event=self._tell,
            set_cgroup=self._set_cgroup if has_cgroup else None,
        )

    async def _ask(self, pod: Pod) -> str:
        return self.room

    async def _set_cgroup(self, pod: Pod, limits: LinuxContainerResources) -> None:
        self.cgroup.append((limits.cpu_quota, limits.memory_limit_in_bytes >> 20))

    def _tell(self, type_: str, reason: str, message: str) -> None:
        self.events.append(reason)

    @property
    def conditions(self) -> list[str]:
        return [f"{each.type} {each.reason}".strip() for each in self.resizer.resize_conditions]

    async def change(self, pod: Pod) -> Pod:
        """Have the API ask for another size; the pod as granted."""
        granted = self.resizer.update_pod(pod)
        granted = await self.resizer.grant_pending_resize() or granted
        await self.resizer.update_progress(granted, SEEN)
        return granted

    async def give(self, pod: Pod) -> None:
        await self.resizer.resize(pod, pod.spec.containers[0], "c0")
        await self.resizer.update_progress(pod, SEEN)


def limited_pod(cpu: str, memory: str = "1Gi") -> Pod:
    return api_pod(containers=[{"name": "c", "resources": {"limits": {"cpu": cpu, "memory": memory}}}])


def test_accepted_resize_updates_the_container_and_emits_started_and_completed_events():
    async def main() -> None:
        scene = Scene()
        await scene.change(limited_pod("1"))
        granted = await scene.change(limited_pod("2"))
        assert scene.conditions == ["PodResizeInProgress"]
        await scene.give(granted)
        assert (scene.runtime.quotas, scene.conditions) == ([200_000], [])
        assert scene.events == ["ResizeStarted", "ResizeCompleted"]

    asyncio.run(main())


def test_the_pod_s_cgroup_is_never_smaller_than_its_containers():
    async def main() -> None:
        scene = Scene()
        await scene.change(limited_pod("2", memory="1Gi"))
        granted = await scene.change(limited_pod("1", memory="2Gi"))
        assert scene.cgroup == [(200_000, 2048)]
        await scene.give(granted)
        assert scene.cgroup == [(200_000, 2048), (100_000, 2048)]

    asyncio.run(main())


def test_without_a_cgroup_the_runtime_gets_each_limit_of_the_pod_that_is_above_its_usage():
    async def main() -> None:
        scene = Scene(has_cgroup=False)
        container = {"name": "c", "resources": {"limits": {"memory": "50Mi"}}}
        for limit in ("200Mi", "200Mi", "300Mi", "60Mi", "150Mi"):
            await scene.change(api_pod(containers=[container], resources={"limits": {"memory": limit}}))
        assert scene.runtime.pod_limits_mib == [200, 300, 150]

    asyncio.run(main())


@in_virtual_time
async def test_the_runtime_gets_the_sum_of_the_containers_limits_before_they_grow():
    scene = Scene(has_cgroup=False)
    await scene.change(limited_pod("1", memory="200Mi"))
    await scene.change(limited_pod("1", memory="300Mi"))
    assert scene.runtime.pod_limits_mib == [200, 300]
    granted = await scene.change(limited_pod("1", memory="150Mi"))
    assert scene.runtime.pod_limits_mib == [200, 300]
    await scene.give(granted)
    assert scene.runtime.pod_limits_mib == [200, 300, 150]


@in_virtual_time
async def test_restarted_kubelet_does_not_lower_the_pod_s_memory_limit_below_its_usage():
    scene = Scene(has_cgroup=False)
    status = {
        "conditions": [{"type": "PodResizeInProgress", "status": "True", "reason": "Error"}],
        "resources": {"limits": {"memory": "1Gi"}},
    }
    container = {"name": "c", "resources": {"limits": {"memory": "50Mi"}}}
    await scene.change(api_pod(containers=[container], resources={"limits": {"memory": "60Mi"}}, status=status))
    assert (scene.runtime.pod_limits_mib, scene.conditions) == ([1024], ["PodResizeInProgress Error"])


@in_virtual_time
async def test_container_gets_the_limit_of_its_pod_that_was_raised_while_the_kubelet_was_down():
    scene = Scene()
    status = {
        "observedGeneration": 1,
        "resources": {"limits": {"memory": "200Mi"}},
        "containerStatuses": [reported(containerID="x://c0", resources={})],
    }
    pod = api_pod(containers=[{"name": "c"}], resources={"limits": {"memory": "1Gi"}}, status=status)
    pod.metadata.generation = 2
    granted = await scene.change(pod)
    assert scene.conditions == ["PodResizeInProgress"]
    await scene.give(granted)
    assert scene.conditions == []


def test_the_pod_s_memory_limit_is_not_lowered_below_its_usage():
    async def main() -> None:
        scene = Scene()
        whole = {"limits": {"memory": "1Gi"}}
        container = {"name": "c", "resources": {"limits": {"memory": "50Mi"}}}
        await scene.change(api_pod(containers=[container], resources=whole))
        await scene.change(
            api_pod(containers=[container], resources={"limits": {"memory": "60Mi"}, "requests": {"memory": "60Mi"}})
        )
        assert scene.conditions == ["PodResizeInProgress Error"]
        assert (
            "set pod memory limit (62914560) below current usage (104857600)"
            in scene.resizer.resize_conditions[0].message
        )
        assert scene.cgroup == []
        assert scene.resizer.pod_level_resources["allocatedResources"] == {"memory": "60Mi"}
        assert scene.resizer.pod_level_resources["resources"]["limits"] == {"memory": "1Gi"}
        await scene.change(api_pod(containers=[container], resources=whole))
        assert (scene.conditions, scene.cgroup) == ([], [])

    asyncio.run(main())


def test_resize_is_deferred_until_the_node_has_enough_resources():
    async def main() -> None:
        scene = Scene()
        await scene.change(limited_pod("1"))
        scene.room = "Node didn't have enough resource: cpu"
        granted = await scene.change(limited_pod("9"))
        assert granted.spec.containers[0].resources.limits["cpu"] == "1"
        await scene.change(limited_pod("9"))
        assert (scene.conditions, scene.events) == (["PodResizePending Deferred"], ["ResizeDeferred"])
        scene.room = ""
        assert (await scene.change(limited_pod("9"))).spec.containers[0].resources.limits["cpu"] == "9"
        assert scene.conditions == ["PodResizeInProgress"]

    asyncio.run(main())


def test_reverted_resize_is_no_longer_pending():
    async def main() -> None:
        scene = Scene()
        await scene.change(limited_pod("1"))
        scene.room = "none"
        await scene.change(limited_pod("9"))
        await scene.change(limited_pod("1"))
        assert (scene.conditions, scene.resizer.retry_at_s) == ([], 0)

    asyncio.run(main())


def test_failed_runtime_resize_is_reported_and_retried():
    async def main() -> None:
        scene = Scene()
        await scene.change(limited_pod("1"))
        granted = await scene.change(limited_pod("1", memory="50Mi"))
        await scene.give(granted)
        assert scene.conditions == ["PodResizeInProgress Error"]
        assert "below current usage" in scene.resizer.resize_conditions[0].message
        assert scene.resizer.retry_at_s > 0
        granted = await scene.change(limited_pod("2"))
        scene.runtime.error = CriError("UNKNOWN", "cannot")
        await scene.give(granted)
        assert scene.resizer.resize_conditions[0].message == "cannot"
        scene.runtime.error = CriError("UNIMPLEMENTED", "there are no limits")
        await scene.give(granted)
        assert scene.conditions == []

    asyncio.run(main())


def test_restarted_kubelet_recovers_actual_container_resources_from_the_pod_status():
    async def main() -> None:
        scene = Scene()
        container_status = {
            "name": "c",
            "image": "",
            "imageID": "",
            "ready": True,
            "restartCount": 0,
            "containerID": "x://c0",
        }
        container_status |= {"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}
        asked = api_pod(containers=[{"name": "c", "resources": {"limits": {"cpu": "2", "memory": "1Gi"}}}])
        known = api_pod(
            containers=[{"name": "c", "resources": {"limits": {"cpu": "2", "memory": "1Gi"}}}],
            status={"containerStatuses": [container_status]},
        )
        await scene.change(known)
        wanted = resizing.fully_actuated_resources(asked, asked.spec.containers[0])
        assert (
            resizing.required_resize_action(asked.spec.containers[0], scene.resizer.actuated_resources["c0"], wanted)
            == "update"
        )
        await scene.resizer.update_progress(known, replace(SEEN, containers=()))
        assert scene.resizer.actuated_resources == {}

    asyncio.run(main())


@pytest.mark.parametrize(
    ("old", "new", "is_refused"),
    [
        ("1Gi", "100Mi", True),
        ("1Gi", "101Mi", False),
        ("0", "60Mi", True),
        ("60Mi", "70Mi", False),
        ("60Mi", "60Mi", False),
        ("60Mi", "0", False),
    ],
)
@pytest.mark.parametrize("is_of_pod", [False, True])
@in_virtual_time
async def test_only_a_new_or_lower_memory_limit_must_exceed_the_usage(old, new, is_of_pod, is_refused):
    def sized(cpu: str, memory: str) -> Pod:
        pod = limited_pod(cpu, "50Mi" if is_of_pod else memory)
        pod.spec.containers.append(replace(pod.spec.containers[0], name="unlimited", resources=None))
        pod.spec.resources = limited_pod(cpu, memory).spec.containers[0].resources if is_of_pod else None
        return pod

    scene = Scene()
    await scene.change(sized("1", old))
    await scene.give(await scene.change(sized("2", new)))
    assert scene.conditions == (["PodResizeInProgress Error"] if is_refused else [])
    assert is_of_pod or scene.runtime.quotas == ([] if is_refused else [200_000])


@in_virtual_time
async def test_deferred_resize_keeps_its_place_when_it_changes_and_hides_none_in_progress():
    scene = Scene()
    await scene.change(limited_pod("1"))
    await scene.change(limited_pod("2"))
    scene.room, since_s = "none", set()
    for generation in (3, 4):
        pod = limited_pod(str(generation))
        pod.metadata.generation = generation
        await scene.change(pod)
        since_s.add(scene.resizer.deferred_resize.since_s)
        assert [each.generation for each in scene.resizer.resize_conditions] == [generation, 1]
    assert (len(since_s), scene.events.count("ResizeDeferred")) == (1, 2)


@pytest.mark.parametrize(("container_id", "cpu"), [("x://c0", "1"), ("x://earlier", "2")])
@in_virtual_time
async def test_sidecar_has_the_resources_of_its_status_only_in_the_same_attempt(container_id, cpu):
    sidecar = {"name": "c", "restartPolicy": "Always", "resources": {"limits": {"cpu": "2"}}}
    status = {"initContainerStatuses": [reported(containerID=container_id, resources={"limits": {"cpu": "1"}})]}
    scene = Scene()
    await scene.change(api_pod(initContainers=[sidecar], containers=[{"name": "d"}], status=status))
    assert scene.resizer.actuated_resources["c0"].resources.limits == {"cpu": cpu}
