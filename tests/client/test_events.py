"""Events: said once, counted after, never more than their budget; in virtual time."""

import asyncio
import random

import pytest

from minik8s.api.core_v1 import CONFIGMAPS, EVENTS, ConfigMap
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.api.rbac_v1 import CLUSTERROLES
from minik8s.client.client import Client
from minik8s.client.event_correlator import EventCorrelator, EventKey
from minik8s.client.events import NORMAL, QUEUE_MAX, WARNING, EventRecorder
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import LoopClock
from tests.sim.control.faulty import Faults, FaultyTransport
from tests.sim.store.virtual_loop import run


async def _about(client):
    return await client.create(CONFIGMAPS, {"metadata": {"name": "a"}}, namespace="default")


def test_repeated_event_raises_the_count_and_a_different_one_is_new():
    async def main():
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="test")
            recorder = EventRecorder(client, "me", clock=LoopClock())
            task = asyncio.ensure_future(recorder.run())
            obj = await _about(client)
            for _ in range(3):
                recorder.event(obj, NORMAL, "Scheduled", "here")
            recorder.event(obj, WARNING, "Failed", "there", component="other")
            await asyncio.sleep(1)
            found = {one.reason: one for one in (await client.list(EVENTS, namespace="default")).items}
            assert {reason: one.count for reason, one in found.items()} == {"Scheduled": 3, "Failed": 1}
            assert found["Failed"].source.component == "other"
            assert found["Scheduled"].involvedObject.uid == obj.metadata.uid
            assert found["Scheduled"].type == "Normal"
            task.cancel()

    run(main())


def test_events_keep_their_annotations_also_if_many_are_similar():
    async def main():
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="test")
            recorder = EventRecorder(client, "me", clock=LoopClock())
            task = asyncio.ensure_future(recorder.run())
            obj = await _about(client)
            for number in map(str, range(30)):
                recorder.event(obj, WARNING, "Failed", number, annotations={"number": number})
            await asyncio.sleep(1)
            events = (await client.list(EVENTS, namespace="default")).items
            assert len(events) == 25  # They share the budget of their object.
            assert all(event.metadata.annotations == {"number": event.message} for event in events)
            task.cancel()

    run(main())


@pytest.mark.parametrize("name", ["a" * 253, "system:a"])
def test_object_whose_name_is_invalid_for_events_still_gets_events(name):
    async def main():
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="test")
            recorder = EventRecorder(client, "me", clock=LoopClock())
            task = asyncio.ensure_future(recorder.run())
            role = await client.create(CLUSTERROLES, {"metadata": {"name": name}})
            recorder.event(role, WARNING, "Failed", "there")
            await asyncio.sleep(1)
            (event,) = (await client.list(EVENTS, namespace="default")).items
            assert event.involvedObject.name == name
            task.cancel()

    run(main())


def test_events_are_rate_limited_per_object_and_dropped_when_the_queue_is_full():
    async def main():
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="test")
            recorder = EventRecorder(client, "me", clock=LoopClock())
            obj = await _about(client)
            for number in range(QUEUE_MAX + 10):
                recorder.event(obj, NORMAL, f"Busy{number}", "")
            assert recorder.dropped == 10
            task = asyncio.ensure_future(recorder.run())
            await asyncio.sleep(1)
            assert len((await client.list(EVENTS, namespace="default")).items) == 25
            await asyncio.sleep(301)
            recorder.event(obj, NORMAL, "Busy", "again")
            await asyncio.sleep(1)
            assert len((await client.list(EVENTS, namespace="default")).items) == 26
            task.cancel()

    run(main())


def test_similar_events_are_combined_and_do_not_use_the_budget_of_warnings():
    async def main():
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="test")
            recorder = EventRecorder(client, "me", clock=LoopClock())
            obj = await _about(client)

            async def record(type_, reason, *messages):
                for message in messages:
                    recorder.event(obj, type_, reason, message)
                await asyncio.sleep(1)
                events = (await client.list(EVENTS, namespace="default")).items
                return [(each.message, each.count) for each in events if each.reason == reason]

            async with running(recorder.run()):
                first = [(f"pod {number}", 1) for number in range(9)]
                created = await record(NORMAL, "Created", *(f"pod {number}" for number in range(30)))
                assert created == [*first, ("(combined from similar events): pod 24", 16)]
                assert await record(WARNING, "Failed", "quota") == [("quota", 1)]
                await asyncio.sleep(301)
                created = await record(NORMAL, "Created", "pod 30")
                assert created == [*first, ("(combined from similar events): pod 30", 22)]
                await asyncio.sleep(601)
                assert await record(NORMAL, "Created", "pod 31") == [*created, ("pod 31", 1)]

    run(main())


def test_correlator_forgets_similar_events_and_budgets_that_have_expired():
    async def main():
        correlator = EventCorrelator(LoopClock())
        for minute in range(60):
            correlator.correlate(EventKey("v1", "Pod", "default", f"pod-{minute}", "", NORMAL, "Started", "", "me"))
            await asyncio.sleep(61)
        return len(correlator._similar), len(correlator._budgets)

    assert run(main()) == (10, 5)


def test_unwritable_event_is_dropped_and_later_ones_are_written():
    async def main():
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="test")
            lost = FaultyTransport(api.as_user(ADMIN), random.Random(1), Faults(request_lost=0.5, reply_lost=0, late=0))
            recorder = EventRecorder(Client(lost, field_manager="test"), "me", clock=LoopClock())
            task = asyncio.ensure_future(recorder.run())
            obj = await _about(client)
            for number in range(20):
                recorder.event(obj, NORMAL, f"Busy{number}", "")
            await asyncio.sleep(5)
            assert 3 < len((await client.list(EVENTS, namespace="default")).items) < 17
            assert not task.done()
            task.cancel()

    run(main())


def test_events_that_come_faster_than_one_write_takes_are_all_written_in_the_order_of_their_object():
    class SlowApi:
        async def create(self, kind, document):
            await asyncio.sleep(0.05 if document["reason"] == "First" else 0.01)
            written.setdefault(document["involvedObject"]["name"], []).append(document["reason"])

    async def main():
        recorder = EventRecorder(SlowApi(), "me", clock=LoopClock())
        async with running(recorder.run()):
            for number in range(QUEUE_MAX):
                obj = ConfigMap(metadata=ObjectMeta(name=f"c{number}", namespace="default"))
                recorder.event(obj, NORMAL, "First", "")
                recorder.event(obj, NORMAL, "Second", "")
                await asyncio.sleep(0.005)
            await asyncio.sleep(1)
        assert list(written.values()) == [["First", "Second"]] * QUEUE_MAX

    written = {}
    run(main())
