"""A story of two API servers in trouble, and of clients that each check one of their promises."""

import asyncio
from collections import Counter

from tests.sim.control import access, consistency, contention
from tests.sim.control.servers import server_pair

CLIENTS = (
    *[consistency.write] * 3,
    *[consistency.get_and_label, consistency.list_pages, consistency.watch] * 2,
    contention.take_addresses,
    contention.use_quota,
    contention.bind,
    contention.evict,
    access.rely_on_rules,
    access.grant_and_revoke,
    access.use_tokens,
    access.use_new_namespaces,
)


async def tell(seed: int, chapters: int) -> Counter[str]:
    """Returns how often each situation was reached. Each chapter has two faults."""
    async with server_pair(seed) as pair:
        await access.set_rules(pair)
        async with asyncio.TaskGroup() as tasks:
            for client in CLIENTS:
                tasks.create_task(client(pair))
            await pair.make_trouble(2 * chapters)
        await pair.catch_up()
        return pair.reached
