"""Timeouts while a cancelled task ends."""

import asyncio
import contextlib

from minik8s.kit.time import timeout_backport


async def _let_end(ended: list[str]) -> None:
    try:
        await asyncio.Event().wait()
    finally:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(0):
                await asyncio.Event().wait()
        ended.append("all")


def test_timeout_during_cleanup_does_not_abort_the_cleanup_of_a_cancelled_task() -> None:
    async def check() -> None:
        ended: list[str] = []
        task = asyncio.create_task(_let_end(ended))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])
        assert ended == ["all"]
        assert task.cancelled()

    timeout_backport.fix_asyncio_timeout()
    asyncio.run(check())


def test_cancellation_during_cleanup_is_not_mistaken_for_a_timeout() -> None:
    async def check() -> None:
        ended: list[str] = []
        task = asyncio.create_task(_let_end(ended))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])
        assert ended == []

    timeout_backport.fix_asyncio_timeout()
    asyncio.run(check())
