"""When a member acts, and how it ends."""

import asyncio

import pytest

from minik8s.store.raft.event_loop_driver import EventLoopDriver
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
