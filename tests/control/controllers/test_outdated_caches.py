"""Controllers do no harm when their caches lag, or when their writes arrive after a pod has been replaced."""

import asyncio

import pytest

from minik8s.api import errors
from minik8s.api.apps_v1 import DAEMONSETS, DEPLOYMENTS, REPLICASETS, STATEFULSETS
from minik8s.api.batch_v1 import JOBS
from minik8s.api.coordination_v1 import LEASES
from minik8s.api.core_v1 import NODES, PODS, RESOURCEQUOTAS, SECRETS
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.control.controllers.namespaces.resourcequota import ResourceQuotaController
from minik8s.control.controllers.nodes.node_lifecycle import NodeLifecycleController
from minik8s.control.controllers.nodes.pod_gc import OUT_OF_SERVICE, QUARANTINE_S, PodGarbageCollector
from minik8s.control.controllers.shared.context import Config
from minik8s.control.controllers.workloads.daemonset import DaemonSetController
from minik8s.control.controllers.workloads.deployment import DeploymentController
from minik8s.control.controllers.workloads.job import JobController
from minik8s.control.controllers.workloads.replicaset import ReplicaSetController
from minik8s.control.controllers.workloads.statefulset import StatefulSetController
from tests.control.apiserver.harness import ADMIN, running
from tests.control.controllers.running import admin_api, manager_of
from tests.control.controllers.steered_objects import HERE, pods, workload
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_node, make_pod
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle, steered_controllers

OWNERS = {
    "ReplicaSet": (ReplicaSetController, REPLICASETS, PODS),
    "StatefulSet": (StatefulSetController, STATEFULSETS, PODS),
    "DaemonSet": (DaemonSetController, DAEMONSETS, PODS),
    "Job": (JobController, JOBS, PODS),
    "Deployment": (DeploymentController, DEPLOYMENTS, REPLICASETS),
}


async def create_orphan(client, kind):
    metadata = {"name": "web-7", "labels": {"app": "web"}}
    document = make_pod(metadata=metadata) if kind is PODS else workload(kind, replicas=3) | {"metadata": metadata}
    return await client.create(kind, document, **HERE)


async def create_running_pod(client, name="web"):
    await client.create(PODS, make_pod(name, node="n1"))
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return await client.patch(PODS, name, {"status": status}, subresource="status", **HERE)


async def assert_late_writes_spare_a_namesake(client, transport, name="web"):
    with transport.lagging("pods"):
        if name in await pods(client):
            await client.delete(PODS, name, grace_period_s=0, **HERE)
        namesake = await create_running_pod(client, name)
        await transport.repeat_writes("pods")
        assert (await client.list(PODS)).items == [namesake]


@pytest.mark.parametrize("fate", ["orphaning", "gone", "replaced"])
@pytest.mark.parametrize("owner", OWNERS)
@in_virtual_time
async def test_an_owner_that_lives_only_in_the_cache_adopts_nothing(owner, fate):
    controller, kind, children = OWNERS[owner]
    async with steered_controllers(controller) as (client, transport):
        await client.create(kind, workload(kind))
        await settle()
        with transport.lagging(kind.plural):
            await client.delete(kind, "web", propagation="Orphan" if fate == "orphaning" else "Background", **HERE)
            if fate == "replaced":
                await client.create(kind, workload(kind))
            await create_orphan(client, children)
            await settle(30)
            assert not (await client.get(children, "web-7", **HERE)).metadata.ownerReferences


@in_virtual_time
async def test_an_adoption_does_not_replace_an_owner_that_the_cache_does_not_show_yet():
    async with steered_controllers(ReplicaSetController) as (client, transport):
        await create_orphan(client, PODS)
        await settle()
        with transport.lagging("pods"):
            other = {"apiVersion": "v1", "kind": "ConfigMap", "name": "other", "uid": "1", "controller": True}
            await client.patch(PODS, "web-7", {"metadata": {"ownerReferences": [other]}}, **HERE)
            await client.create(REPLICASETS, workload(REPLICASETS))
            assert [each.name for each in (await pods(client))["web-7"].metadata.ownerReferences] == ["other"]


@pytest.mark.parametrize("owner", OWNERS)
@in_virtual_time
async def test_an_owner_that_is_being_deleted_does_not_replace_what_it_loses(owner):
    controller, kind, children = OWNERS[owner]
    async with steered_controllers(controller) as (client, _):
        await client.create(NODES, make_node("n1"))
        await client.patch(NODES, "n1", {"spec": {"taints": None}})
        await client.create(kind, workload(kind))
        await settle()
        (child,) = (await client.list(children)).items
        await client.delete(kind, "web", propagation="Foreground", **HERE)
        await settle()
        await client.delete(children, child.metadata.name, **HERE)
        await settle(30)
        assert (await client.list(children)).items == []


@pytest.mark.parametrize("code", [0, 500, 503, 504], ids=lambda code: f"status {code or 201}")
@in_virtual_time
async def test_a_pod_is_created_once_although_the_cache_lags_and_the_request_arrives_late(code):
    async with steered_controllers(ReplicaSetController) as (client, transport):

        async def give_up(request):
            if code and (request.verb, request.resource) == ("create", "pods"):
                transport.before = None
                raise StatusError("", "given up by a test", code=code)

        transport.before = give_up
        with transport.lagging("pods"):
            await client.create(REPLICASETS, workload(REPLICASETS))
            await settle(30)
        await settle(30)
        assert len({each.body for each in transport.writes if each.resource == "pods"}) == 1
        assert len(await pods(client)) == 1


@pytest.mark.parametrize("policy", ["OrderedReady", "Parallel"])
@pytest.mark.parametrize("phase", ["Pending", "Running", "Unknown"])
@in_virtual_time
async def test_a_stateful_pod_on_a_lost_node_keeps_its_ordinal_until_its_kubelet_removes_it(policy, phase):
    controllers = StatefulSetController, NodeLifecycleController, PodGarbageCollector
    async with steered_controllers(*controllers) as (client, _):
        await client.create(NODES, make_node("n1"))
        document = workload(STATEFULSETS, podManagementPolicy=policy)
        document["spec"]["template"]["spec"]["nodeName"] = "n1"
        await client.create(STATEFULSETS, document)
        uid = (await pods(client))["web-0"].metadata.uid
        await client.patch(PODS, "web-0", {"status": {"phase": phase}}, subresource="status", **HERE)
        await client.delete(PODS, "web-0", **HERE)
        await settle(120)
        await client.patch(STATEFULSETS, "web", {"metadata": {"labels": {"touched": "yes"}}}, **HERE)
        assert [(pod.metadata.uid, pod.status.phase) for pod in (await pods(client)).values()] == [(uid, phase)]
        await client.delete(PODS, "web-0", grace_period_s=0, **HERE)
        assert (await pods(client))["web-0"].metadata.uid != uid


@in_virtual_time
async def test_a_late_deletion_of_a_failed_stateful_pod_spares_its_successor():
    async with steered_controllers(StatefulSetController) as (client, transport):
        await client.create(STATEFULSETS, workload(STATEFULSETS))
        await settle()
        await client.patch(PODS, "web-0", {"status": {"phase": "Failed"}}, subresource="status", **HERE)
        await settle()
        await assert_late_writes_spare_a_namesake(client, transport, "web-0")


@pytest.mark.parametrize("owner", OWNERS)
@in_virtual_time
async def test_a_late_status_is_refused_or_corrected(owner):
    controller, kind, _ = OWNERS[owner]
    async with steered_controllers(controller) as (client, transport):

        async def status():
            return (await client.get(kind, "web", **HERE)).status

        await client.create(kind, workload(kind))
        await settle()
        early = list(transport.writes)
        spec = {"suspend": True} if kind is JOBS else {"template": {"metadata": {"labels": {"version": "2"}}}}
        if kind is STATEFULSETS:
            spec["replicas"] = 0  # completes the rollout
        await client.patch(kind, "web", {"spec": spec}, **HERE)
        await settle(30)
        newer, transport.writes = await status(), early
        with transport.lagging(kind.plural):
            await transport.repeat_writes(kind.plural)
            if kind in (STATEFULSETS, JOBS):  # Their controllers cannot compute their status again.
                assert await status() == newer
        await settle(30)
        if kind is DEPLOYMENTS:  # The times of conditions are those of the correction.
            assert (await status()).observedGeneration == newer.observedGeneration
        else:
            assert await status() == newer


@pytest.mark.parametrize("node", ["missing", "out of service"])
@in_virtual_time
async def test_late_writes_of_the_pod_collector_spare_a_namesake(node):
    async with steered_controllers(PodGarbageCollector) as (client, transport):
        await create_running_pod(client)
        if node == "out of service":
            taints = [{"key": OUT_OF_SERVICE, "effect": "NoExecute"}]
            await client.create(NODES, make_node("n1", spec={"taints": taints}, status={"conditions": []}))
            await client.delete(PODS, "web", **HERE)
        await settle(QUARANTINE_S)
        assert await pods(client) == {}
        await assert_late_writes_spare_a_namesake(client, transport)


@in_virtual_time
async def test_late_writes_for_a_lost_and_tainted_node_spare_a_namesake():
    async with steered_controllers(NodeLifecycleController) as (client, transport):
        await client.create(NODES, make_node("n1"))
        await create_running_pod(client)
        await settle(90)
        await client.patch(NODES, "n1", {"spec": {"taints": [{"key": "example.com/off", "effect": "NoExecute"}]}})
        pod = (await pods(client))["web"]
        assert pod.metadata.deletionTimestamp and pod.metadata.deletionGracePeriodSeconds == 30
        await assert_late_writes_spare_a_namesake(client, transport)


@pytest.mark.parametrize("is_readable", [True, False])
@in_virtual_time
async def test_pods_stay_on_a_node_that_only_the_cache_lacks(is_readable):
    async def fail(request):
        if request.verb == "get" and not is_readable:
            raise errors.service_unavailable("failed by a test")

    async with steered_controllers(PodGarbageCollector) as (client, transport):
        transport.before = fail
        with transport.lagging("nodes"):
            await client.create(NODES, make_node("n1"))
            pod = await create_running_pod(client)
            await settle(3 * QUARANTINE_S)
            assert await pods(client) == {"web": pod}


@in_virtual_time
async def test_quarantine_of_an_orphaned_pod_restarts_each_time_its_node_disappears():
    async with steered_controllers(PodGarbageCollector) as (client, _):
        pod = await create_running_pod(client)
        for _ in range(3):
            await settle(QUARANTINE_S - 10)
            assert await pods(client) == {"web": pod}
            await client.create(NODES, make_node("n1"))
            await settle()
            await client.delete(NODES, "n1")


@pytest.mark.parametrize("verb", ["get", "patch"], ids=["before the quota is read", "before it is written"])
@pytest.mark.parametrize("lagging", [("secrets",), ("secrets", "resourcequotas")], ids=" and ".join)
@in_virtual_time
async def test_a_recount_keeps_the_charge_for_an_object_that_the_cache_does_not_have_yet(lagging, verb):
    async with steered_controllers(ResourceQuotaController) as (client, transport):
        may_go_on = asyncio.Event()

        async def hold(request):
            if request.verb == verb:
                await may_go_on.wait()

        async def used():
            await settle(30)
            return int((await client.get(RESOURCEQUOTAS, "q", **HERE)).status.used["secrets"])

        await client.create(RESOURCEQUOTAS, {"metadata": {"name": "q"}, "spec": {"hard": {"secrets": "9"}}}, **HERE)
        await settle()
        await client.create(SECRETS, {"metadata": {"name": "old"}}, **HERE)
        await settle()
        transport.before = hold
        await client.delete(SECRETS, "old", **HERE)
        await settle()
        with transport.lagging(*lagging):
            await client.create(SECRETS, {"metadata": {"name": "new"}}, **HERE)
            may_go_on.set()
            assert await used() >= 1
        assert await used() == 1


@pytest.mark.parametrize("owner", ["ReplicaSet", "StatefulSet"])
@in_virtual_time
async def test_a_deletion_that_may_still_arrive_is_repeated_before_another_pod_is_chosen(owner):
    controller, kind, _ = OWNERS[owner]
    async with steered_controllers(controller) as (client, transport):

        async def give_up(request):
            if request.verb == "delete":
                raise errors.timeout("given up by a test")

        async def set_ready(name, status):
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]}
            await client.patch(PODS, name, {"status": status}, subresource="status", **HERE)

        await client.create(
            kind, workload(kind, replicas=2, **{"podManagementPolicy": "Parallel"} if kind is STATEFULSETS else {})
        )
        first, second = sorted(await pods(client))
        await set_ready(first, "True")
        await settle()
        transport.before = give_up
        await client.patch(kind, "web", {"spec": {"replicas": 1}}, **HERE)
        await settle()
        await set_ready(second, "True")
        await set_ready(first, "False")
        if kind is STATEFULSETS:
            await client.patch(kind, "web", {"spec": {"ordinals": {"start": 1}}}, **HERE)
        await settle(60)
        assert {each.name for each in transport.writes if each.verb == "delete"} == {second}


@pytest.mark.parametrize("lagging", ["pods", "replicasets"])
@in_virtual_time
async def test_a_new_leader_writes_nothing_until_its_caches_have_all_earlier_writes(lagging):
    async with admin_api() as api:
        client, transport = Client(api.as_user(ADMIN), field_manager="test"), SteeredTransport(api.as_user(ADMIN))
        spec = {"holderIdentity": "old", "leaseDurationSeconds": 20}
        await client.create(
            LEASES, {"metadata": {"name": "kube-controller-manager"}, "spec": spec}, namespace="kube-system"
        )
        await client.create(REPLICASETS, workload(REPLICASETS))
        own = Client(transport, field_manager="standby")
        async with running(manager_of(own, ReplicaSetController, clock=LoopClock(), config=Config()).run()):
            await settle()
            with transport.lagging(lagging):
                await create_orphan(client, PODS)
                await client.patch(REPLICASETS, "web", {"spec": {"replicas": 2}}, **HERE)
                await settle(60)
                assert {each.resource for each in transport.writes} == {"leases"}
            assert len(await pods(client)) == 2
