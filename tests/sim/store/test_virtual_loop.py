"""The loop with virtual time waits for no thread."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

from tests.sim.store.virtual_loop import run


def test_loop_with_a_default_executor_ends_without_a_deadlock():
    async def main():
        executor = ThreadPoolExecutor()
        executor.submit(time.sleep, 0.2)
        asyncio.get_running_loop().set_default_executor(executor)
        return "done"

    assert run(main()) == "done"
