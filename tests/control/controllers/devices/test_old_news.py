"""No pod loses its devices for a reason that has ceased, or in place of its predecessor."""

import pytest

from minik8s.api.core_v1 import PODS
from minik8s.api.resource_v1 import RESOURCECLAIMS, RESOURCESLICES
from minik8s.control.controllers.devices.claim_release import ClaimReleaseController
from minik8s.control.controllers.devices.taint_eviction import DeviceTaintEviction
from tests.control.controllers.devices.claims import SPEC, Claims
from tests.control.old_news import Scene, cases, play
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers

USING = {"name": "gpu", "resourceClaimName": "victim"}


class ReleasedClaim(Scene):
    row, controllers, kind = "claim_release.reconcile", (ClaimReleaseController,), RESOURCECLAIMS

    async def arrange(self, client):
        await Claims(client).allocated("victim", await Claims(client).pod("user", USING, nodeName="n1"))

    async def provoke(self, client):
        await client.delete(PODS, "user", namespace="default", grace_period_s=0)

    async def cease(self, client):
        await Claims(client).allocate("victim", await Claims(client).pod("user", USING, nodeName="n1"))

    async def state(self, client):
        return await self.document(client)


class PodOfTaintedDevice(Scene):
    row, controllers, kind = "taint_eviction.reconcile", (DeviceTaintEviction,), PODS

    async def arrange(self, client):
        await Claims(client).allocated("victim", await Claims(client).pod("victim", USING, nodeName="n1"))

    async def provoke(self, client):
        devices = [{"name": "gpu-0", "taints": [{"key": "broken", "effect": "NoExecute"}]}]
        spec = {"driver": "a.b", "nodeName": "n1", "pool": {"name": "n1", "resourceSliceCount": 1}, "devices": devices}
        await client.create(RESOURCESLICES, {"metadata": {"name": "s"}, "spec": spec})

    async def cease(self, client):
        await client.patch(RESOURCESLICES, "s", {"spec": {"devices": [{"name": "gpu-0"}]}})


@pytest.mark.parametrize(("scene", "twist"), cases(ReleasedClaim, PodOfTaintedDevice))
@in_virtual_time
async def test_stale_state_causes_no_destructive_write(scene, twist):
    await play(scene(), twist)


@in_virtual_time
async def test_pod_keeps_its_claims_while_the_cache_has_its_predecessor():
    async with steered_controllers(ClaimReleaseController) as (client, transport):
        made = Claims(client)
        await made.pod("user", USING, nodeName="n1")
        await settle()
        with transport.lagging("pods"):
            await client.delete(PODS, "user", namespace="default", grace_period_s=0)
            pod = await made.pod("user", USING, nodeName="n1")
            await made.allocated("victim", pod)
            owner = {"apiVersion": "v1", "kind": "Pod", "name": "user", "uid": pod.metadata.uid, "controller": True}
            own = {"metadata": {"name": "own", "ownerReferences": [owner]}, "spec": SPEC}
            await client.create(RESOURCECLAIMS, own, namespace="default")
            await settle()
            assert [bool(claim.status and claim.status.allocation) for claim in await made.all()] == [False, True]
