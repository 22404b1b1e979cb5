"""An event that behaves like asyncio's."""

import asyncio

import pytest

from minik8s.kit.data.lightweight_event import LightweightAsyncEvent


@pytest.mark.parametrize("kind", [asyncio.Event, LightweightAsyncEvent])
def test_all_waiters_are_woken_although_one_was_cancelled_and_the_flag_is_cleared_again(kind):
    async def scenario():
        event = kind()
        cancelled, *others = (asyncio.ensure_future(event.wait()) for _ in range(3))
        await asyncio.sleep(0)
        cancelled.cancel()
        event.set()
        await event.wait()
        event.clear()
        late = asyncio.ensure_future(event.wait())
        await asyncio.gather(*others)
        assert cancelled.cancelled() and not late.done() and not event.is_set()
        event.set()
        await late

    asyncio.run(scenario())
