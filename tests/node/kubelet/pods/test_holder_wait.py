"""A container that can write waits for an outdated pod that can write to the same files, and for no other."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import msgspec
import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import EphemeralContainer, PersistentVolumeClaim, VolumeMount
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.pods import holder_wait
from minik8s.node.kubelet.pods.volume_setup import set_up_volumes
from minik8s.node.kubelet.volumes.volume_holders import announcing_start
from tests.helpers.factories import make_pod
from tests.node.kubelet.pods.claim_machine import Claim, Machine, Pause, Writer
from tests.sim.control.steered import in_virtual_time


@pytest.fixture
def machine(tmp_path) -> Machine:
    """Two nodes, and the claims `data` and `other`, whose volumes have the same files."""
    machine = Machine(
        tmp_path, MachinePaths(mounts=[NodeMount(node_path="/files", machine_path=str(tmp_path / "files"))])
    )
    (tmp_path / "files").mkdir()
    for name in ("data", "other"):
        machine.claims[name] = Claim(name, name, Path("/files"), "ReadWriteOnce")
    for node in ("node-0", "node-1"):
        machine.start_kubelet(node)
    return machine


def add_pod(machine: Machine, name: str, node: str, claim: str = "data", **fields) -> Writer:
    machine.writers.append(Writer(name, machine.claims[claim], node, known_state="living", **fields))
    return machine.writers[-1]


async def holder(machine: Machine, state: str, **fields) -> Writer:
    """Returns the pod `old`, which runs on node-0, and has a state in the API and for its kubelet."""
    old = add_pod(machine, "old", "node-0", **fields)
    assert await machine.start_container(old)
    old.state = old.known_state = state
    return old


def messages(machine: Machine, reason: str) -> list[str]:
    return [message for _, its_reason, message in machine.events if its_reason == reason]


@pytest.mark.parametrize("node", ["node-0", "node-1"])
@pytest.mark.parametrize("state", ["terminating", "deleted"])
@in_virtual_time
async def test_replacement_waits_until_its_predecessor_has_stopped(machine, node, state):
    old = await holder(machine, state)
    new = add_pod(machine, "new", node)
    assert not await machine.start_container(new)
    (message,) = messages(machine, "FailedMount")
    assert f"is {state}" in message
    assert ("Kubernetes would let both write" in message) == (node == old.node)
    old.is_running = False
    assert await machine.start_container(new)


@in_virtual_time
async def test_replacement_waits_for_a_deleted_pod_with_its_own_name(machine):
    await holder(machine, "deleted")
    assert not await machine.start_container(add_pod(machine, "old", "node-1", generation=1))


@in_virtual_time
async def test_pod_waits_if_it_cannot_read_whether_the_holder_is_outdated(machine):
    new = add_pod(machine, "new", "node-1")
    assert await machine.start_container(new)
    new.is_running = False
    await holder(machine, "living")
    machine.cut_nodes.add("node-1")
    assert not await machine.start_container(new)
    assert "cannot read from the API" in messages(machine, "FailedMount")[0]


@pytest.mark.parametrize("own_state", ["terminating", "deleted"])
@in_virtual_time
async def test_container_does_not_start_if_its_pod_is_terminating_or_deleted_in_the_api(machine, own_state):
    await holder(machine, "living")
    assert not await machine.start_container(add_pod(machine, "new", "node-1", state=own_state))


@pytest.mark.parametrize(("state", "claim"), [("living", "data"), ("terminating", "other")])
@in_virtual_time
async def test_pod_starts_beside_one_of_its_node_that_it_does_not_replace(machine, state, claim):
    await holder(machine, state)
    assert await machine.start_container(add_pod(machine, "new", "node-0", claim))  # Each claim has its controller.
    assert messages(machine, "VolumeSharedByNodes") == []


@pytest.mark.parametrize(("claim", "shared_claim"), [("data", "default/data"), ("other", "")])
@in_virtual_time
async def test_warning_of_a_living_pod_on_another_node_advises_recreate_only_for_one_claim(
    machine, claim, shared_claim
):
    await holder(machine, "living")
    assert await machine.start_container(add_pod(machine, "new", "node-1", claim))
    (message,) = messages(machine, "VolumeSharedByNodes")
    assert ("Recreate" in message) == bool(shared_claim)
    assert machine.annotations == {"minik8s.io/shared-claim": shared_claim}


@pytest.mark.parametrize("node", ["node-0", "node-1"])
@pytest.mark.parametrize(("is_old_reader", "is_new_reader"), [(True, True), (True, False), (False, True)])
@in_virtual_time
async def test_pod_does_not_wait_for_a_deleted_one_if_either_mounts_the_volume_read_only(
    machine, node, is_old_reader, is_new_reader
):
    await holder(machine, "deleted", is_read_only=is_old_reader)
    assert await machine.start_container(add_pod(machine, "new", node, is_read_only=is_new_reader))


@in_virtual_time
async def test_reader_becomes_a_holder_when_it_gets_a_container_that_writes(machine):
    old = await holder(machine, "living", is_read_only=True)
    pod = old.pod("living")
    debugger = EphemeralContainer(name="debug", volumeMounts=[VolumeMount(name="v", mountPath="/v")])
    pod = replace(pod, spec=replace(pod.spec, ephemeralContainers=[debugger]))
    await set_up_volumes(machine.kubelets[old.node], pod, pod.spec.volumes, (), is_refresh=False)
    old.state = "deleted"
    assert not await machine.start_container(add_pod(machine, "new", "node-1"))


@pytest.mark.parametrize(
    ("source", "container", "is_written"),
    [
        ({}, {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}, True),
        ({}, {"volumeMounts": [{"name": "v", "mountPath": "/v", "readOnly": True}]}, False),
        ({"readOnly": True}, {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}, False),
        ({}, {"volumeDevices": [{"name": "v", "devicePath": "/dev/v"}]}, True),
        ({"readOnly": True}, {"volumeDevices": [{"name": "v", "devicePath": "/dev/v"}]}, False),
        ({}, {}, False),
    ],
)
def test_container_writes_unless_its_mount_or_the_volume_is_read_only(source, container, is_written):
    volume = {"name": "v", "persistentVolumeClaim": {"claimName": "data", **source}}
    pod = make_pod(container=container, spec={"volumes": [volume]})
    assert holder_wait.written_volumes(pod, pod.spec.containers) == ({"v"} if is_written else set())


@pytest.mark.parametrize(
    ("modes", "is_for_one_node"),
    [
        (["ReadWriteOnce"], True),
        (["ReadWriteOncePod"], True),
        (["ReadWriteOnce", "ReadOnlyMany"], True),
        (["ReadWriteOnce", "ReadWriteMany"], False),
        (["ReadOnlyMany"], False),
    ],
)
def test_claim_is_for_one_node_if_it_is_writable_and_not_read_write_many(modes, is_for_one_node):
    claim = msgspec.convert({"spec": {"accessModes": modes}}, PersistentVolumeClaim)
    assert holder_wait.is_for_one_node(claim) == is_for_one_node


@in_virtual_time
async def test_pod_of_a_claim_for_several_nodes_does_not_wait(machine):
    machine.claims["data"].mode = "ReadWriteMany"
    await holder(machine, "deleted")
    assert await machine.start_container(add_pod(machine, "new", "node-1"))


@in_virtual_time
async def test_paused_kubelet_does_not_start_beside_a_pod_that_has_started_since_it_asked(machine):
    await holder(machine, "living")
    late = add_pod(machine, "late", "node-1")
    assert await machine.start_container(late)
    late.is_running = False
    pause = machine.pauses["node-1"] = Pause(steps_left=2)  # It has read the holder and its own pod.
    start = asyncio.create_task(machine.start_container(late))
    await pause.has_begun.wait()

    late.state = "deleted"
    assert await machine.start_container(add_pod(machine, "new", "node-0"))
    pause.has_ended.set()
    assert not await start


@in_virtual_time
async def test_pod_waits_for_a_kubelet_that_is_frozen_while_it_starts_a_container(machine, tmp_path: Path):
    old = await holder(machine, "living")
    old.is_running = False
    new = add_pod(machine, "new", "node-1")

    with announcing_start(tmp_path / "kubelet-node-0/pods" / old.uid):
        assert not await machine.start_container(new)
        assert messages(machine, "FailedMount") == []
        await asyncio.sleep(60)
        assert not await machine.start_container(new)
        assert "node-0 has begun to start" in messages(machine, "FailedMount")[0]
    assert await machine.start_container(new)


@in_virtual_time
async def test_holder_is_named_by_its_registered_node(machine):
    machine.kubelets["node-1"] = replace(machine.kubelets["node-1"], registered_names={"node-0": "ci-worker"})
    await holder(machine, "terminating")
    assert not await machine.start_container(add_pod(machine, "new", "node-1"))
    assert "the pod default/old on the node ci-worker still runs" in messages(machine, "FailedMount")[0]
    assert machine.annotations == {"minik8s.io/holder-pod": "default/old", "minik8s.io/holder-node": "ci-worker"}


@in_virtual_time
async def test_waiting_pod_names_its_holder_every_two_minutes_and_tries_again_without_a_back_off(machine):
    await holder(machine, "deleted")
    new = add_pod(machine, "new", "node-0")
    pod = new.pod("living")
    await machine.start_container(new)
    counts = []
    for _ in range(3):
        await asyncio.sleep(70)
        with pytest.raises(LaunchError, match="default/old on this node") as waiting:
            await holder_wait.check_holders(machine.kubelets["node-0"], pod, pod.spec.containers[0])
        assert waiting.value.is_passing
        counts.append(len(messages(machine, "FailedMount")))
    assert counts == [1, 2, 2]


@in_virtual_time
async def test_pod_counts_as_a_holder_while_its_container_is_being_started(machine, tmp_path: Path):
    first, second = add_pod(machine, "first", "node-0"), add_pod(machine, "second", "node-1")
    for writer in (first, second):
        assert await machine.start_container(writer)
        writer.is_running = False
    pod, other = first.pod("living"), second.pod("living")
    for _ in range(2):  # Two short starts are not one slow start.
        await asyncio.sleep(60)
        async with holder_wait.starting_container(machine.kubelets["node-0"], pod, pod.spec.containers[0]):
            with pytest.raises(LaunchError, match="another pod is starting") as waiting:
                await holder_wait.check_holders(machine.kubelets["node-1"], other, other.spec.containers[0])
        assert waiting.value.is_passing
        assert await holder_wait.check_holders(machine.kubelets["node-1"], other, other.spec.containers[0]) == []
    assert messages(machine, "FailedMount") == []

    with announcing_start(tmp_path / "kubelet-node-0/pods" / first.uid):  # as while another kubelet tests the lock
        assert not await machine.start_container(first)


@in_virtual_time
async def test_pod_waits_while_a_container_of_a_deleted_pod_with_its_volume_runs_on_the_same_node(machine):
    await holder(machine, "deleted")
    containers = [SimpleNamespace(state="exited"), SimpleNamespace(state="running")]
    view = SimpleNamespace(namespace="default", name="old", containers=containers)
    runtime = SimpleNamespace(pod_view=AsyncMock(return_value=view))
    machine.kubelets["node-0"] = replace(machine.kubelets["node-0"], cri=runtime)
    assert not await machine.start_container(add_pod(machine, "new", "node-0"))
