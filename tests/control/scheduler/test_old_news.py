"""The scheduler evicts no pod and frees no claim for a reason that has ceased, and hits no successor."""

import contextlib

import pytest

from minik8s.api.compute_resources.extended_resources import CLAIM_ANNOTATION
from minik8s.api.compute_resources.resource_claims import FINALIZER
from minik8s.api.core_v1 import PODS
from minik8s.api.resource_v1 import RESOURCECLAIMS
from minik8s.api.scheduling_v1 import PRIORITYCLASSES
from tests.control.controllers.devices.claims import ALLOCATION
from tests.control.old_news import Scene, cases, play
from tests.control.scheduler.gpus import claim, extended_class, gpu_class, requesting, using
from tests.control.scheduler.running import scheduling
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle


class SchedulerScene(Scene):
    @contextlib.asynccontextmanager
    async def running(self):
        transport = SteeredTransport()
        async with scheduling(through=transport.around) as self.cluster:
            yield self.cluster.client, transport


class PreemptedForDeletedPod(SchedulerScene):
    row, kind = "scheduling_attempts._report_unschedulable", PODS

    async def arrange(self, client):
        await client.create(PRIORITYCLASSES, {"metadata": {"name": "high"}, "value": 1000})
        await self.cluster.pod("victim", "2", nodeName="n1")
        await self.cluster.pod("equal", "2", nodeName="n1", priorityClassName="high")

    async def provoke(self, client):
        await self.cluster.pod("important", "2", priorityClassName="high")

    async def cease(self, client):
        await client.patch(PODS, "important", {"metadata": {"finalizers": ["example.com/kept"]}}, namespace="default")
        await self.cluster.leave("important")


class PreemptedForFreedRoom(PreemptedForDeletedPod):
    async def cease(self, client):
        await self.cluster.leave("equal")


class UnusableAllocation(SchedulerScene):
    row, kind = "device_binder._unused_claim", RESOURCECLAIMS

    async def arrange(self, client):
        await gpu_class(self.cluster)
        await claim(self.cluster, self.name)
        elsewhere = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n2"]}]}
        allocation = ALLOCATION | {"nodeSelector": {"nodeSelectorTerms": [elsewhere]}}
        await self.patch(client, {"status": {"allocation": allocation}}, "status")
        await self.cluster.pod("starts-the-caches", resourceClaims=using("missing"))

    async def provoke(self, client):
        await self.cluster.pod("user", resourceClaims=using(self.name))

    async def cease(self, client):
        binding = {"metadata": {"name": "user"}, "target": {"kind": "Node", "name": "n2"}}
        await client.create_subresource(PODS, "user", "binding", binding, namespace="default")

    async def state(self, client):
        return await self.document(client)


class ObsoleteExtendedClaim(UnusableAllocation):
    """An earlier attempt has left a claim for the extended resources of a pod, and no node has a device for it."""

    async def arrange(self, client):
        await extended_class(self.cluster)
        await requesting(self.cluster, "starts-the-caches")
        await requesting(self.cluster, "user", schedulingGates=[{"name": "example.com/later"}])
        uid = (await self.cluster.get("user")).metadata.uid
        await claim(self.cluster, self.name)
        owner = {"apiVersion": "v1", "kind": "Pod", "name": "user", "uid": uid, "controller": True}
        meta = {"annotations": {CLAIM_ANNOTATION: "true"}, "ownerReferences": [owner], "finalizers": [FINALIZER]}
        await self.patch(client, {"metadata": meta})

    async def provoke(self, client):
        await client.patch(PODS, "user", {"spec": {"schedulingGates": None}}, namespace="default")


SCENES = (PreemptedForDeletedPod, PreemptedForFreedRoom, UnusableAllocation, ObsoleteExtendedClaim)


@pytest.mark.parametrize(("scene", "twist"), cases(*SCENES))
@in_virtual_time
async def test_stale_state_causes_no_destructive_write(scene, twist):
    await play(scene(), twist)


@in_virtual_time
async def test_pod_that_is_being_deleted_is_not_marked_as_preempted():
    scene = PreemptedForDeletedPod()
    async with scene.running() as (client, _):
        await scene.arrange(client)
        await client.delete(PODS, "victim", namespace="default")
        await scene.provoke(client)
        await settle()
        assert "DisruptionTarget" not in str((await scene.document(client))["status"])
        await scene.cluster.leave("victim")
        assert await scene.cluster.node_of("important") == "n1"
