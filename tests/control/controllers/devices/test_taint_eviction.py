"""Pods whose devices are tainted."""

from types import SimpleNamespace

import msgspec
import pytest

from minik8s.api.conditions import find_condition
from minik8s.api.core_v1 import PODS
from minik8s.api.resource_v1 import (
    DEVICETAINTRULES,
    RESOURCECLAIMS,
    RESOURCESLICES,
    DeviceTaint,
    ResourceClaim,
    ResourceSlice,
)
from minik8s.client.client import Client
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.informer import Store
from minik8s.control.controllers.devices.taint_eviction import DeviceTaintEviction, eviction_time_s
from tests.control.apiserver.harness import ADMIN
from tests.control.controllers.devices.claims import ALLOCATION, Claims
from tests.control.controllers.factories import pod
from tests.control.controllers.running import admin_api, controllers
from tests.control.controllers.single_steps import SteppedCluster
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers
from tests.sim.store import virtual_loop

TAINT = {"key": "broken", "effect": "NoExecute"}


def tolerating(**fields):
    return {"key": "broken", "operator": "Exists", "effect": "NoExecute"} | fields


@pytest.mark.parametrize(
    ("tolerations", "expected"),
    [
        ([], 100),
        ([tolerating()], None),
        ([tolerating(effect="NoSchedule")], 100),
        ([tolerating(key="other")], 100),
        ([tolerating(tolerationSeconds=20), tolerating(tolerationSeconds=30)], 120),
        ([tolerating(tolerationSeconds=0)], 100),
        ([tolerating(tolerationSeconds=-5)], 100),
        ([tolerating(tolerationSeconds=20), tolerating()], None),
    ],
)
def test_device_tolerations_delay_or_prevent_pod_eviction(tolerations, expected):
    [result] = ALLOCATION["devices"]["results"]
    allocation = {"devices": {"results": [result | {"tolerations": tolerations}]}}
    document = {"metadata": {"name": "c"}, "spec": {}, "status": {"allocation": allocation}}
    taint = msgspec.convert(TAINT, DeviceTaint)
    assert (
        eviction_time_s(msgspec.convert(document, ResourceClaim), lambda _: [(taint, 500.0), (taint, 100.0)])
        == expected
    )


class Objects(Store):
    """The objects that a controller sees."""

    def get(self, key):
        return self.items.get(key)


def test_toleration_seconds_restart_when_a_device_taint_is_removed_and_added_again():
    now = SimpleNamespace(s=0.0)
    caches = {kind: Objects() for kind in (COMPACT_PODS, RESOURCECLAIMS, RESOURCESLICES, DEVICETAINTRULES)}
    clock = SimpleNamespace(now_s=lambda: now.s)
    controller = DeviceTaintEviction(
        SimpleNamespace(client=None, clock=clock, events=None, informer=caches.__getitem__)
    )
    [result] = ALLOCATION["devices"]["results"]
    devices = {"results": [result | {"tolerations": [tolerating(tolerationSeconds=30)]}]}
    claim = {"metadata": {"name": "c", "namespace": "d"}, "spec": {}, "status": {"allocation": {"devices": devices}}}
    caches[RESOURCECLAIMS].apply("ADDED", msgspec.convert(claim, ResourceClaim), 1)
    [_, slices, *_] = controller.watches()
    left_s = []
    for revision, (at_s, taints) in enumerate([(0, [TAINT]), (10, [TAINT]), (20, []), (100, [TAINT])], 1):
        now.s = at_s
        pool = {"name": "n1", "generation": revision, "resourceSliceCount": 1}
        spec = {"driver": "a.b", "nodeName": "n1", "pool": pool, "devices": [{"name": "gpu-0", "taints": taints}]}
        slice_ = msgspec.convert({"metadata": {"name": "s"}, "spec": spec}, ResourceSlice)
        caches[RESOURCESLICES].apply("MODIFIED", slice_, revision)
        slices.keys(slice_)
        left_s.append(virtual_loop.run(controller.reconcile("d/c", None)))
    assert left_s == [30, 20, None, 30]


@in_virtual_time
async def test_pods_using_a_tainted_device_are_evicted():
    async with admin_api() as api, controllers(api, DeviceTaintEviction):
        made = Claims(Client(api.as_user(ADMIN), field_manager="test"))
        using = {"name": "gpu", "resourceClaimName": "one"}
        pods = [await made.pod("a", using, nodeName="n1"), await made.pod("b", using, nodeName="n1")]
        await made.pod("other", nodeName="n1")
        await made.allocated("one", *pods)
        pool = {"name": "n1", "resourceSliceCount": 1}
        slices = {"driver": "a.b", "nodeName": "n1", "pool": pool, "devices": [{"name": "gpu-0", "taints": [TAINT]}]}
        await made.client.create(RESOURCESLICES, {"metadata": {"name": "s"}, "spec": slices})

        async def leaving():
            listed = (await made.client.list(PODS, namespace="default")).items
            names = {pod.metadata.name for pod in listed if pod.metadata.deletionTimestamp is None}
            return names == {"other"}

        await until(leaving)
        assert (await made.client.get(RESOURCECLAIMS, "one", namespace="default")).status.allocation


@pytest.mark.parametrize(
    ("device", "effect", "generation", "uid", "is_evicted"),
    [
        ("gpu-0", "NoExecute", 2, "p", True),
        ("gpu-1", "NoExecute", 2, "p", False),
        ("gpu-0", "NoSchedule", 2, "p", False),
        ("gpu-0", "NoExecute", 1, "p", False),
        ("gpu-0", "NoExecute", 2, "successor", False),
    ],
)
def test_only_a_current_no_execute_taint_of_its_own_device_evicts_a_pod(device, effect, generation, uid, is_evicted):
    def slice_of(name, generation, *taints):
        pool = {"name": "n1", "generation": generation, "resourceSliceCount": 2}
        spec = {"driver": "a.b", "pool": pool, "devices": [{"name": name, "taints": taints}]}
        return msgspec.convert({"metadata": {"name": name}, "spec": spec}, ResourceSlice)

    status = {"allocation": ALLOCATION, "reservedFor": [{"resource": "pods", "name": "p", "uid": "p"}]}
    claim = msgspec.convert({"metadata": {"name": "c", "namespace": "d"}, "spec": {}, "status": status}, ResourceClaim)
    slices = slice_of("spare", 2), slice_of(device, generation, TAINT | {"effect": effect})
    cluster = SteppedCluster(DeviceTaintEviction, claim, pod(uid=uid), *slices)
    assert ("delete pods p" in cluster.reconcile()) is is_evicted


@in_virtual_time
async def test_taint_rule_reports_a_trial_and_then_evicts():
    async with steered_controllers(DeviceTaintEviction) as (client, _):
        made = Claims(client)
        await made.allocated("one", await made.pod("a", {"name": "gpu", "resourceClaimName": "one"}, nodeName="n1"))
        await client.create(DEVICETAINTRULES, {"metadata": {"name": "nothing"}, "spec": {"taint": TAINT}})
        trial = {"deviceSelector": {"driver": "a.b", "device": "gpu-0"}, "taint": TAINT | {"effect": "None"}}
        await client.create(DEVICETAINTRULES, {"metadata": {"name": "r"}, "spec": trial})

        async def state():
            await settle(2)
            condition = find_condition(await client.get(DEVICETAINTRULES, "r"), "EvictionInProgress")
            is_evicted = (await client.get(PODS, "a", namespace="default")).metadata.deletionTimestamp is not None
            return is_evicted, condition.reason, condition.message

        is_evicted, reason, message = await state()
        assert (is_evicted, reason) == (False, "NoEffect")
        assert "1 allocated device selected. 1 pod would be evicted in 1 namespace" in message
        await client.patch(DEVICETAINTRULES, "r", {"spec": {"taint": {"effect": "NoExecute"}}})
        assert await state() == (True, "Completed", "1 pod evicted since starting the controller.")


@in_virtual_time
async def test_deleted_rule_evicts_no_pod_although_the_cache_still_has_it():
    async with steered_controllers(DeviceTaintEviction) as (client, transport):
        made = Claims(client)
        await client.create(
            DEVICETAINTRULES, {"metadata": {"name": "r"}, "spec": {"deviceSelector": {}, "taint": TAINT}}
        )
        await settle(2)
        with transport.lagging("devicetaintrules"):
            await client.delete(DEVICETAINTRULES, "r")
            await made.allocated("one", await made.pod("a", {"name": "gpu", "resourceClaimName": "one"}, nodeName="n1"))
            await settle(2)
        await settle(2)
        assert (await client.get(PODS, "a", namespace="default")).metadata.deletionTimestamp is None
