"""The scheduler overfills no node and harms no other pod when its writes fail, arrive late, or its caches lag."""

import asyncio
import contextlib
import random

import pytest

from minik8s.api.coordination_v1 import LEASES
from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.errors import StatusError
from minik8s.api.scheduling_v1 import PRIORITYCLASSES
from minik8s.client.client import Client
from minik8s.client.leader import LeaderElectionTiming
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.scheduler.pod_writes import SchedulingDecisionWriter
from minik8s.control.scheduler.scheduler import Config, Scheduler
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.control.scheduler.running import Cluster, scheduling
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_node
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle

CODES = {"Timeout": 504, "ServiceUnavailable": 503, "InternalError": 500, "TooManyRequests": 429, "NotFound": 404}


def error(reason):
    return StatusError(reason, "failed by a test", code=CODES[reason])


@pytest.mark.parametrize(
    ("reasons", "is_given_up"),
    [
        (["ServiceUnavailable"], True),
        (["TooManyRequests"], True),
        (["Timeout"] * 30, False),
        (["Timeout", "ServiceUnavailable", "ServiceUnavailable"], False),
        (["Timeout", "TooManyRequests", "InternalError"], False),
        (["Timeout", "NotFound"], True),
    ],
)
@in_virtual_time
async def test_a_write_is_repeated_from_its_first_timeout_until_its_outcome_is_known(reasons, is_given_up):
    failures = list(reasons)

    async def attempt():
        if failures:
            raise error(failures.pop(0))

    writer = SchedulingDecisionWriter(None, clock=LoopClock(), rng=random.Random(1))
    with pytest.raises(StatusError, match="by a test") if is_given_up else contextlib.nullcontext():
        await writer.retry_until_outcome_known(attempt)
    assert failures == []


@pytest.mark.parametrize("reason", ["Timeout", "ServiceUnavailable", "TooManyRequests"])
@in_virtual_time
async def test_the_room_of_a_pod_stays_reserved_while_its_binding_may_still_arrive(reason):
    transport, reasons = SteeredTransport(), ["Timeout"]

    async def fail(request):
        if (request.name, request.subresource) == ("first", "binding"):
            raise error(reasons.pop() if reasons else reason)

    transport.before = fail
    async with scheduling(through=transport.around) as made:
        await made.pod("first", "3")
        await settle()
        await made.pod("second", "3")
        await settle(60)
        await transport.repeat_writes("pods")
        assert [(await made.get(name)).spec.nodeName for name in ("first", "second")] == ["n1", None]


@pytest.mark.parametrize("is_response_lost", [False, True])
@in_virtual_time
async def test_the_room_of_a_bound_pod_stays_reserved_until_the_cache_shows_its_node(is_response_lost):
    transport = SteeredTransport()
    async with scheduling(through=transport.around) as made:
        may_bind = asyncio.Event()

        async def bind_late(request):
            if request.subresource == "binding" and not may_bind.is_set():
                await may_bind.wait()
                if is_response_lost:
                    await transport.inner.call(request)
                    raise error("Timeout")

        transport.before = bind_late
        await made.pod("first", "3")
        await made.pod("second", "3")
        await settle()
        with transport.lagging("pods"):
            may_bind.set()
            await settle()
            await made.client.patch(NODES, "n1", {"status": {"allocatable": {"cpu": "5"}}}, subresource="status")
            await settle(90)
            assert [(await made.get(name)).spec.nodeName for name in ("first", "second")] == ["n1", None]
            bindings = [each.name for each in transport.writes if each.subresource == "binding"]
            assert bindings == ["first"] * (1 + is_response_lost)


@in_virtual_time
async def test_late_bindings_and_preemptions_spare_new_pods_of_the_same_names():
    transport = SteeredTransport()
    async with scheduling(through=transport.around) as made:
        await made.client.create(PRIORITYCLASSES, {"metadata": {"name": "high"}, "value": 1000})
        await made.pod("victim", "3")
        await made.node_of("victim")
        await made.pod("important", "3", priorityClassName="high")
        await settle()
        assert (await made.get("victim")).metadata.deletionGracePeriodSeconds == 30
        assert not (await made.get("important")).spec.nodeName
        await made.leave("victim")
        await made.node_of("important")
        await made.leave("important")
        for name in ("victim", "important"):
            await made.pod(name, schedulerName="nobody")
        before = (await made.client.list(PODS)).items
        await transport.repeat_writes("pods")
        assert (await made.client.list(PODS)).items == before


@pytest.mark.parametrize("lagging", ["pods", "nodes"])
@in_virtual_time
async def test_a_new_leader_binds_nothing_until_its_caches_have_all_earlier_writes(lagging):
    async with local_api(clock=LoopClock()) as api:
        made = Cluster(Client(api.as_user(ADMIN), field_manager="test"))
        await made.client.create(NODES, make_node("n1"))
        await made.client.patch(NODES, "n1", {"spec": {"taints": None}})
        lease = {"metadata": {"name": "kube-scheduler"}, "spec": {"holderIdentity": "old", "leaseDurationSeconds": 20}}
        await made.client.create(LEASES, lease, namespace="kube-system")
        transport = SteeredTransport(api.as_user(ADMIN))
        client, config = Client(transport, field_manager="standby"), Config(timing=LeaderElectionTiming(5, 3, 0.5))
        standby = Scheduler(
            config, client, clock=LoopClock(), rng=random.Random(1), identity="new", compile_selector=compile_selector
        )
        async with running(standby.run()):
            await made.pod("waiting", "3")
            await settle()
            with transport.lagging(lagging):
                if lagging == "pods":
                    await made.pod("earlier", "3", nodeName="n1")
                else:
                    await made.client.patch(NODES, "n1", {"spec": {"unschedulable": True}})
                await settle(60)
            assert "0/1 nodes are available" in await made.refusal_of("waiting")
            assert not (await made.get("waiting")).spec.nodeName


@pytest.mark.parametrize("write", ["binding", "preemption"])
@in_virtual_time
async def test_a_leader_that_is_elected_again_repeats_the_writes_that_ended_with_its_term(write):
    async with local_api(clock=LoopClock()) as api:
        made = Cluster(Client(api.as_user(ADMIN), field_manager="test"))
        await made.client.create(NODES, make_node("n1"))
        await made.client.patch(NODES, "n1", {"spec": {"taints": None}})
        await made.client.create(PRIORITYCLASSES, {"metadata": {"name": "high"}, "value": 1000})
        if write == "preemption":
            await made.pod("victim", "3", nodeName="n1")
        transport = SteeredTransport(api.as_user(ADMIN))
        client, config = Client(transport, field_manager="leader"), Config(timing=LeaderElectionTiming(5, 3, 0.5))
        leader = Scheduler(
            config, client, clock=LoopClock(), rng=random.Random(1), identity="same", compile_selector=compile_selector
        )
        is_cut_off = False

        async def cut_off(request):
            nonlocal is_cut_off
            is_cut_off |= request.subresource == "binding" or request.name == "victim"
            if is_cut_off:
                await asyncio.Event().wait()

        async with running(leader.run()):
            await settle()
            transport.before = cut_off
            await made.pod("waiting", "3", priorityClassName="high")
            await settle(10)
            assert is_cut_off
            transport.before = None
            await settle(10)
            if write == "preemption":
                assert (await made.get("victim")).metadata.deletionTimestamp
                await made.leave("victim")
                await settle(10)
            assert (await made.get("waiting")).spec.nodeName == "n1"


@in_virtual_time
async def test_unschedulable_pod_keeps_its_transition_time_when_the_message_changes():
    async with scheduling() as cluster:
        await cluster.pod("big", cpu="100")
        await settle()
        (before,) = (await cluster.get("big")).status.conditions
        await cluster.client.create(NODES, {"metadata": {"name": "n2"}})
        await settle(400)
        (after,) = (await cluster.get("big")).status.conditions
        assert after.message != before.message
        assert after.lastTransitionTime == before.lastTransitionTime
