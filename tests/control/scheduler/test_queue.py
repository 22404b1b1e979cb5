"""The scheduling queue, in virtual time."""

import asyncio

import pytest

from minik8s.control.scheduler.queue import ANYTHING, SchedulingQueue
from tests.helpers.clocks import HandClock, LoopClock
from tests.sim.store.virtual_loop import run

FIT = frozenset({"NodeResourcesFit"})
AFFINITY = frozenset({"NodeAffinity"})


async def popped(queue, within_s=1000.0):
    """(key, when), or None."""
    try:
        async with asyncio.timeout(within_s):
            return await queue.pop(), asyncio.get_running_loop().time()
    except TimeoutError:
        return None


def test_pods_are_popped_by_priority_then_in_arrival_order():
    async def main():
        queue = SchedulingQueue(LoopClock())
        for key, priority in (("a", 0), ("b", 5), ("c", 0), ("d", 5)):
            queue.add(key, -priority)
        assert [(await popped(queue))[0] for _ in range(4)] == ["b", "d", "a", "c"]

    run(main())


def test_unschedulable_pod_is_requeued_only_by_a_relevant_cluster_event():
    async def main():
        queue = SchedulingQueue(LoopClock())
        queue.add("a")
        await queue.pop()
        queue.mark_unschedulable("a", FIT | {"NodePorts"})
        await asyncio.sleep(20)
        queue.on_cluster_change(AFFINITY)
        assert await popped(queue, 20) is None
        queue.on_cluster_change(FIT)
        assert await popped(queue) == ("a", 40)

    run(main())


def refused(queue, **plugins):
    """Pods that found no node, and that something has happened for since."""
    for key, plugin in plugins.items():
        queue.add(key, -9)
        assert queue.pop_nowait() == key
        queue.mark_unschedulable(key, plugin)
    queue.on_cluster_change()


def test_pod_in_backoff_is_popped_only_when_the_active_queue_is_empty():
    queue = SchedulingQueue(HandClock(100.0))
    refused(queue, a=FIT)
    queue.add("less important")
    assert [queue.pop_nowait() for _ in range(3)] == ["less important", "a", None]


def test_pod_returns_to_the_active_queue_when_its_backoff_expires():
    clock = HandClock(100.0)
    queue = SchedulingQueue(clock)
    refused(queue, a=FIT)
    for key in "bcd":
        queue.add(key)
    clock.at_s += 0.9
    assert queue.pop_nowait() == "b"
    clock.at_s += 0.1
    assert [queue.pop_nowait() for _ in range(3)] == ["a", "c", "d"]


def test_the_back_off_doubles_up_to_its_limit():
    clock = HandClock(100.0)
    queue = SchedulingQueue(clock)
    queue.add("a", -9)
    for backoff_s in (1, 2, 4, 8, 10, 10):
        assert queue.pop_nowait() == "a"
        queue.mark_unschedulable("a", FIT)
        queue.on_cluster_change()
        clock.at_s += backoff_s - 1
        queue.add("b")
        assert queue.pop_nowait() == "b"
        queue.delete("b")
        clock.at_s += 1


def test_pods_whose_backoff_ends_in_the_same_second_are_ordered_by_priority():
    clock = HandClock(100.0)
    queue = SchedulingQueue(clock)
    for key, order, at_s in (("a", 0, 100.1), ("b", -5, 100.8), ("c", -9, 101.2)):
        clock.at_s = at_s
        queue.add(key, order)
        assert queue.pop_nowait() == key
        queue.mark_unschedulable(key, FIT)
    clock.at_s = 100.9
    queue.on_cluster_change()
    assert [queue.pop_nowait() for _ in range(4)] == ["b", "a", "c", None]


def test_pod_waits_its_full_backoff_after_a_scheduler_error():
    async def main():
        queue = SchedulingQueue(LoopClock())
        queue.add("a")
        await queue.pop()
        for expected_s in (1, 3, 7, 15, 25, 35):
            queue.retry_after_error("a")
            queue.on_cluster_change()
            assert await popped(queue) == ("a", expected_s)

    run(main())


def test_irrelevant_change_does_not_shorten_the_backoff():
    async def main():
        queue = SchedulingQueue(LoopClock())
        refused(queue, a=frozenset({"Mine", ANYTHING}))
        assert await popped(queue) == ("a", 1)

    run(main())


def test_gated_pod_is_checked_again_on_any_change():
    async def main():
        queue = SchedulingQueue(LoopClock())
        queue.add("a")
        await queue.pop()
        queue.mark_gated("a", "Mine", ANYTHING)
        assert await popped(queue, 10) is None
        queue.on_cluster_change(AFFINITY)
        assert await popped(queue) == ("a", 10)

    run(main())


@pytest.mark.parametrize("is_early", [False, True])
def test_update_of_one_gated_pod_requeues_only_that_pod(is_early):
    async def main():
        queue = SchedulingQueue(LoopClock())
        for name in ("b", "a"):
            queue.add(name)
            await queue.pop()
            if is_early and name == "a":
                queue.on_pod_change("a")
            queue.mark_gated(name, "Mine")
        queue.on_cluster_change(AFFINITY)
        if not is_early:
            queue.on_pod_change("a")
        assert await popped(queue, 10) == ("a", 0)
        assert await popped(queue, 10) is None

    run(main())


def test_pod_updated_just_before_it_is_gated_is_requeued_at_once():
    queue = SchedulingQueue(HandClock(100.0))
    queue.add("a")
    queue.pop_nowait()
    queue.add("a")
    queue.mark_gated("a", "Mine")
    assert queue.pop_nowait() == "a"
    queue.mark_gated("a", "Mine")
    assert queue.pop_nowait() is None


@pytest.mark.parametrize(("changed", "comes"), [(FIT, "a"), (None, "a"), (AFFINITY, None)])
@pytest.mark.parametrize("also", ["NodePorts", ANYTHING])
def test_cluster_event_during_a_scheduling_cycle_requeues_the_failed_pod(also, changed, comes):
    clock = HandClock(100.0)
    queue = SchedulingQueue(clock)
    queue.add("a")
    queue.pop_nowait()
    since = queue.wakes
    queue.on_cluster_change(changed)
    queue.on_cluster_change(AFFINITY)
    queue.mark_unschedulable("a", FIT | {also}, since=since)
    clock.at_s += 1
    assert queue.pop_nowait() == ("a" if also == ANYTHING else comes)


def test_pod_updated_during_a_failed_attempt_is_retried_at_once():
    queue = SchedulingQueue(HandClock(100.0))
    queue.add("a")
    queue.pop_nowait()
    queue.add("a")
    assert queue.pop_nowait() is None
    queue.mark_unschedulable("a", FIT)
    assert queue.pop_nowait() == "a"
    queue.mark_unschedulable("a", FIT)
    assert queue.pop_nowait() is None


def test_unschedulable_pod_is_retried_after_five_minutes_without_any_event():
    async def main():
        queue = SchedulingQueue(LoopClock())
        queue.add("a")
        await queue.pop()
        queue.mark_unschedulable("a", FIT)
        assert await popped(queue) == ("a", 300)

    run(main())


def test_blocked_pop_returns_a_pod_that_became_unschedulable_meanwhile_after_five_minutes():
    async def main():
        queue = SchedulingQueue(LoopClock())
        queue.add("a")
        await queue.pop()
        waiting = asyncio.create_task(popped(queue))
        await asyncio.sleep(1)
        queue.mark_unschedulable("a", FIT)
        assert await waiting == ("a", 300)

    run(main())


def test_cancelled_pop_raises_even_if_a_pod_was_just_added():
    async def main():
        queue = SchedulingQueue(LoopClock())
        refused(queue, a=FIT)
        queue.pop_nowait()
        queue.mark_unschedulable("a", FIT)
        waiting = asyncio.create_task(queue.pop())
        await asyncio.sleep(1)
        queue.add("b")
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting

    run(main())


def test_updated_unschedulable_pod_is_retried_at_once_and_a_deleted_pod_is_dropped():
    async def main():
        queue = SchedulingQueue(LoopClock())
        queue.add("a")
        await queue.pop()
        queue.mark_unschedulable("a", FIT)
        queue.add("a")
        assert await popped(queue) == ("a", 0)
        queue.mark_unschedulable("a", FIT)
        queue.delete("a")
        queue.on_cluster_change()
        assert await popped(queue) is None
        assert len(queue) == 0

    run(main())


def test_backoff_for_errors_starts_anew_after_an_attempt_without_one_and_ignores_waiting_pods():
    async def main():
        queue = SchedulingQueue(LoopClock())
        for key in ("a", "waits"):
            queue.add(key)
            queue.retry_after_error(await queue.pop())
            queue.mark_unschedulable(await queue.pop(), FIT)
        queue.on_pod_change("a")
        assert await popped(queue) == ("a", 2)
        queue.retry_after_error("a")
        assert await popped(queue) == ("a", 3)

    run(main())


def test_updated_pod_does_not_wait_for_the_backoff_of_an_earlier_error():
    queue = SchedulingQueue(HandClock(100.0))
    queue.add("a")
    queue.retry_after_error(queue.pop_nowait())
    queue.add("a")
    assert queue.pop_nowait() == "a"


def test_pods_whose_backoff_has_just_ended_are_requeued_in_the_order_in_which_they_began_to_wait():
    clock = HandClock(100.5)
    queue = SchedulingQueue(clock)
    for key in "abc":
        queue.add(key)
        queue.pop_nowait()
    for key, plugins in (("c", FIT), ("a", AFFINITY), ("b", FIT)):
        queue.mark_unschedulable(key, plugins)
    clock.at_s += 1
    queue.on_cluster_change()
    queue.add("new")
    assert [queue.pop_nowait() for _ in range(4)] == ["c", "a", "b", "new"]
