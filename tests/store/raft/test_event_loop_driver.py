"""When a member acts, and how it ends."""

import asyncio

import pytest

from minik8s.store.raft.event_loop_driver import EventLoopDriver
from tests.sim.control.steered import in_virtual_time
from tests.sim.store.virtual_loop import run


def test_callbacks_of_one_event_loop_iteration_are_batched_into_one_raft_step():
    async def main():
        taken, came = [], []
        turns = EventLoopDriver(lambda: taken.append(len(came)))
        turns.schedule_soon()
        turns.start()
        for number in range(3):
            turns.call_and_schedule(came.append, number)
        await asyncio.sleep(0)
        assert taken == [3]
        turns.schedule_within(5)
        turns.schedule_within(9)  # The earlier one looks again by itself.
        for _ in range(2):
            await asyncio.sleep(6)
            assert taken == [3, 3]

    run(main())


@pytest.mark.parametrize("at", ["callback", "turn"])
def test_driver_does_nothing_after_an_error(at):
    async def main():
        taken = []

        def take():
            taken.append(at)
            if at == "turn":
                raise ValueError(at)

        def work():
            raise ValueError(at)

        turns = EventLoopDriver(take)
        end = turns.start()
        turns.call_and_schedule(work if at == "callback" else lambda: None)
        with pytest.raises(ValueError, match=at):
            await end
        turns.call_and_schedule(taken.append, "late")
        turns.schedule_soon()
        await asyncio.sleep(0)
        assert taken == ([] if at == "callback" else [at])

    run(main())


@pytest.mark.parametrize("waits_s", [[5], [9, 5], [0.01], [-1]])
@in_virtual_time
async def test_work_is_done_once_just_after_the_earliest_deadline(waits_s):
    times_s = []
    driver = EventLoopDriver(lambda: times_s.append(asyncio.get_running_loop().time()))
    driver.start()
    for begun_s in (0, 20):
        for wait_s in waits_s:
            driver.schedule_within(wait_s)
        await asyncio.sleep(20)
        due_s = begun_s + max(min(waits_s), 0)
        assert due_s <= times_s.pop() < due_s + 0.005
        assert not times_s


@in_virtual_time
async def test_work_follows_only_input_that_asks_for_it_and_can_wait_for_responses():
    steps = []
    driver = EventLoopDriver(lambda: steps.append("work"))
    driver.start()
    for asks in (False, True):
        driver.call_and_schedule_if_true(bool, asks)
        await asyncio.sleep(1)
        assert steps == ["work"] * asks
    driver.schedule_after_responses()
    asyncio.get_running_loop().call_soon(steps.append, "response")
    await asyncio.sleep(1)
    assert steps == ["work", "response", "work"]


@in_virtual_time
async def test_driver_ignores_input_and_errors_before_its_start_and_after_its_stop():
    steps = []
    driver = EventLoopDriver(lambda: steps.append("work"))
    driver.fail(ValueError("early"))
    driver.stop()
    end = driver.start()
    driver.schedule_soon()
    driver.stop()
    driver.fail(ValueError("late"))
    driver.call_and_schedule_if_true(steps.append, "input")
    await asyncio.sleep(1)
    assert (steps, end.cancelled()) == ([], True)
