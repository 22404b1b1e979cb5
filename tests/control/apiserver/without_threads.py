"""Two API servers in virtual time that can handle large documents, for which a server otherwise uses a thread."""

import asyncio
import contextlib

from tests.control.apiserver import test_lagging


async def _run_at_once(executor, work):
    return work()


@contextlib.asynccontextmanager
async def two_servers():
    """Yields two servers over one store. Virtual time would not wait for a thread."""
    asyncio.get_running_loop().run_in_executor = _run_at_once
    async with test_lagging.two_servers() as servers:
        yield servers
