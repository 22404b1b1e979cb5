"""A kubelet deletes no object for a reason that has ceased, and hits no successor.

Each step is frozen at its first request, or at its deletion. It has no caches that could lag.
"""

import asyncio
import contextlib
import random
from types import SimpleNamespace

import pytest

from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.errors import StatusError
from minik8s.api.nodes.simulation import COPIED
from minik8s.api.resource_v1 import RESOURCESLICES
from minik8s.api.storage_v1 import CSINODES
from minik8s.client.client import Client
from minik8s.kit.data.backoff import Backoff
from minik8s.node.kubelet.devices.simulated_devices import SimulatedDevicePublisher
from minik8s.node.kubelet.devices.slice_removal import ABSENCE_MAX_S, ResourceSliceCleaner
from minik8s.node.kubelet.pods.copied_pods import CopiedPods
from minik8s.node.kubelet.pods.mirrors import MirrorPodManager
from minik8s.node.kubelet.pods.static_pod_manifest import MIRROR
from minik8s.node.kubelet.pods.status_manager import StatusManager
from minik8s.node.kubelet.volumes.csi.csi_node import CsiNodeWriter, DriverInfo
from tests.control.apiserver.harness import ADMIN, local_api
from tests.control.old_news import Scene, cases, play
from tests.control.storage_objects import set_phase
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_pod
from tests.node.kubelet.devices.resource_slices import slice_of
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle


class KubeletScene(Scene):
    """Runs `act` once, when it is provoked."""

    @contextlib.asynccontextmanager
    async def running(self):
        async with local_api(clock=LoopClock()) as api:
            transport = SteeredTransport(api.as_user(ADMIN))
            self.own, client = (
                Client(transport, field_manager="kubelet"),
                Client(api.as_user(ADMIN), field_manager="test"),
            )
            self.node = await client.create(NODES, {"metadata": {"name": "n1"}})
            yield client, transport
            self.acting.cancel()
            with contextlib.suppress(asyncio.CancelledError, StatusError):
                await self.acting

    async def provoke(self, client):
        self.acting = asyncio.create_task(self.act())


class EndedPod(KubeletScene):
    row, kind, can_cease = "status_manager._delete_pod", PODS, False
    annotations = None

    async def arrange(self, client):
        await client.create(PODS, make_pod(self.name, node="n1", metadata={"annotations": self.annotations}))
        await client.delete(PODS, self.name, namespace="default")
        await set_phase(client, PODS, self.name, "Failed")
        self.pod = await client.get(PODS, self.name, namespace="default")

    async def act(self):
        manager = StatusManager(self.own, self.pod, rng=random.Random(1))
        manager.request_deletion()
        await manager.run()


class CopiedPod(EndedPod):
    row = "copied_pods._end"
    annotations = {COPIED: "ready"}  # noqa: RUF012

    async def act(self):
        launcher = SimpleNamespace(release_volumes=lambda uid: settle(0))
        pods = CopiedPods(self.own, launcher, None, clock=LoopClock(), rng=random.Random(1))
        pods.take("ADDED", self.pod)
        await pods.run()


class MirrorPod(EndedPod):
    row = "mirrors._delete_if_stale"
    annotations = {MIRROR: "gone"}  # noqa: RUF012

    async def act(self):
        listed = {"default/victim": self.pod}
        await MirrorPodManager(self.own, statics={}, listed=listed, node=lambda: None, rng=random.Random(1)).run()


class SliceOfAbsentDriver(KubeletScene):
    row, kind, name = "slice_removal._delete_driver_slices", RESOURCESLICES, "n1-a.b"

    async def arrange(self, client):
        self.connected = set()
        drivers = SimpleNamespace(names=["a.b"], connected_drivers=lambda: self.connected)
        self.cleaner = ResourceSliceCleaner(self.own, "n1", drivers, LoopClock(), Backoff(random.Random(1)))
        await self.cleaner.delete_stale_slices()
        await client.create(self.kind, slice_of("n1", "a.b"))
        await settle(ABSENCE_MAX_S)

    async def act(self):
        await self.cleaner.delete_stale_slices()

    async def cease(self, client):
        self.connected = {"a.b"}

    async def replace(self, client):
        await super().replace(client)
        await self.cease(client)  # Only the driver creates slices.


class OutdatedSlice(KubeletScene):
    row, kind, name, can_cease = "simulated_devices._publish_slices", RESOURCESLICES, "n1-a.b", False

    async def arrange(self, client):
        await client.create(self.kind, slice_of("n1", "a.b"))

    async def act(self):
        await SimulatedDevicePublisher(self.own, "n1", [], random.Random(1)).run()

    async def replace(self, client):
        await self.remove(client)
        await client.create(self.kind, slice_of("n2", "a.b") | {"metadata": {"name": self.name}})


class CsiNodeOfEarlierNode(KubeletScene):
    row, kind, name = "csi_node._ensure_csi_node", CSINODES, "n1"

    async def arrange(self, client):
        await client.create(self.kind, {"metadata": {"name": "n1"}, "spec": {"drivers": []}})

    async def act(self):
        writer = CsiNodeWriter(self.own, "n1", random.Random(1))
        writer.on_node_changed("ADDED", None, self.node)
        await writer.add_driver("a.b", DriverInfo("1"))

    async def cease(self, client):
        await client.delete(NODES, "n1")
        node = await client.create(NODES, {"metadata": {"name": "n1"}})
        owner = {"apiVersion": "v1", "kind": "Node", "name": "n1", "uid": node.metadata.uid}
        await self.patch(client, {"metadata": {"ownerReferences": [owner]}})

    async def replace(self, client):
        await super().replace(client)
        await self.cease(client)


@pytest.mark.parametrize(
    ("scene", "twist"), cases(EndedPod, CopiedPod, MirrorPod, SliceOfAbsentDriver, OutdatedSlice, CsiNodeOfEarlierNode)
)
@in_virtual_time
async def test_stale_state_causes_no_destructive_write(scene, twist):
    await play(scene(), twist)
