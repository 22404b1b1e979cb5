"""An event that behaves like asyncio's."""

import asyncio

import pytest

from minik8s.kit.data.lightweight_event import LightweightAsyncEvent


@pytest.mark.parametrize("kind", [asyncio.Event, LightweightAsyncEvent])
def test_set_then_clear_wakes_all_waiters_even_if_one_was_cancelled(kind):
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
