"""Runs the two directions of a stream concurrently until the first one ends."""

import asyncio
from collections.abc import Coroutine
from typing import Any


async def run_until_first_ends(*ways: Coroutine[Any, Any, object]) -> None:
    """Runs coroutines until the first one ends, and cancels the others."""
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(way) for way in ways]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()
