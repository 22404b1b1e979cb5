"""How pods end: at their deadline, after their hooks, within their grace."""

import pytest

from minik8s.api.core_v1 import PODS
from tests.node.kubelet.world import World, container_state, in_phase, is_gone, is_ready
from tests.node.runtime.process import is_alive
from tests.waiting import until

pytestmark = pytest.mark.long


def test_pod_fails_with_deadline_exceeded_after_active_deadline_seconds(node):
    async def scenario(w: World):
        await w.create("late", "sleep", "1000", activeDeadlineSeconds=1)
        pod = await w.wait("late", in_phase("Failed"))
        assert pod.status.reason == "DeadlineExceeded"
        assert all(each.state.terminated for each in pod.status.containerStatuses or ())  # none, if it came too late

    node.run(scenario)


def test_pre_stop_hook_runs_before_sigterm(tmp_path, node):
    async def scenario(w: World):
        lifecycle = {"preStop": {"exec": {"command": ["sh", "-c", f"echo hook >>{tmp_path}/told"]}}}
        script = f"trap 'echo signal >>{tmp_path}/told; exit 0' TERM; echo up; while :; do sleep 0.05; done"
        await w.create("hooked", "sh", "-c", script, container={"lifecycle": lifecycle})
        await w.logged("hooked", "up")
        await w.client.delete(PODS, "hooked", namespace="default")
        await w.wait("hooked", is_gone)
        assert (tmp_path / "told").read_text().split() == ["hook", "signal"]

    node.run(scenario)


def test_a_deleted_pod_does_not_wait_for_its_post_start_hook(node):
    async def scenario(w: World):
        lifecycle = {"postStart": {"exec": {"command": ["sleep", "3600"]}}}
        script = "trap 'exit 0' TERM; echo up; while :; do sleep 0.05; done"
        await w.create("eager", "sh", "-c", script, container={"lifecycle": lifecycle})
        await w.logged("eager", "up")
        assert not is_ready(await w.get("eager"))
        await w.client.delete(PODS, "eager", namespace="default")
        await w.wait("eager", is_gone)

    node.run(scenario)


def test_second_delete_with_grace_period_zero_kills_a_pod_that_ignores_sigterm(node):
    async def scenario(w: World):
        script = "trap '' TERM; echo up; while :; do sleep 0.05; done"
        await w.create("stubborn", "sh", "-c", script, terminationGracePeriodSeconds=600)
        await w.logged("stubborn", "up")
        pod = await w.wait("stubborn", is_ready)
        container = container_state(pod).containerID.removeprefix("minik8s://")
        pid = int((w.home / "root/containers" / container / "pid").read_text().split()[0])
        await w.client.delete(PODS, "stubborn", namespace="default")
        await w.wait("stubborn", lambda pod: pod.metadata.deletionTimestamp is not None)
        await w.client.delete(PODS, "stubborn", namespace="default", grace_period_s=0)
        await w.wait("stubborn", is_gone)

        async def is_dead() -> bool:
            return not is_alive(pid)

        await until(is_dead)

    node.run(scenario)
