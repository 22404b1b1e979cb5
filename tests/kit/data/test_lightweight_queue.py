"""A LightweightAsyncQueue passes on its items in their order."""

import asyncio

from minik8s.kit.data.lightweight_queue import LightweightAsyncQueue


def test_a_waiting_task_gets_the_oldest_item():
    async def main():
        queue = LightweightAsyncQueue()
        for _ in range(2):
            getting = asyncio.create_task(queue.get())
            await asyncio.sleep(0)
            assert not getting.done()
            queue.put_nowait("first")
            queue.put_nowait("second")
            assert (await getting, queue.qsize(), queue.get_nowait(), queue.empty()) == ("first", 1, "second", True)

    asyncio.run(main())
