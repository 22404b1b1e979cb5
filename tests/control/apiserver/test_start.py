"""An API server whose watch cache is not complete never answers as if the cluster had no rules or custom kinds."""

import asyncio
import itertools
import random
from types import SimpleNamespace

import pytest

from minik8s.control.apiserver.core import ApiServerCore, CoreConfig
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.control.apiserver.resources.secret import SECRETS
from minik8s.control.apiserver.server import ApiServer
from minik8s.kit.time.clock import LoopClock, SystemClock
from tests.control.apiserver.extensions.samples import define
from tests.control.apiserver.harness import ADMIN, local_core, local_store, running, scenario
from tests.control.apiserver.writes.client import refused
from tests.sim.control.servers import named, request
from tests.sim.store.virtual_loop import run


def test_requests_that_need_the_cache_are_unavailable_until_it_is_filled():
    async def main():
        async with local_store(clock=LoopClock()) as store:
            handler = ApiServerCore(CoreConfig(), store, clock=LoopClock(), rng=random.Random(1)).api.as_user(ADMIN)
            assert (await refused(handler.call(request("create", "namespaces", named("a"))))).code == 503
            assert (await refused(handler.call(request("list", "gadgets.example.com")))).code == 503
            assert (await refused(handler.admit_connect(request("create", "pods/default/a/exec"), {}))).code == 503

    run(main())


@pytest.mark.slow
@scenario
async def test_discovery_waits_for_the_custom_kinds(world):
    async with local_store() as store:
        async with local_core(store=store) as earlier:
            await define(earlier.api.as_user(ADMIN))
        may_read, read = asyncio.Event(), store.range

        async def read_late(request):
            await may_read.wait()
            return await read(request)

        store.range = read_late
        server = ApiServer(world.config, store, clock=SystemClock(), rng=random.Random(1))
        async with running(server.run()):
            await server.listening.wait()
            async with world.session(server, world.admin) as session:
                discovery = asyncio.ensure_future(session.get("/apis"))
                for _ in range(3):
                    assert (await session.get("/livez")).status == 200
                may_read.set()
                assert '"example.com"' in await (await discovery).text()


def test_the_cache_is_filled_with_the_state_of_one_revision():
    async def main():
        async with local_store(clock=LoopClock()) as store, local_core(clock=LoopClock(), store=store) as other:
            numbers = itertools.count()

            async def read_after_a_write(query):
                await other.api.as_user(ADMIN).call(request("create", "secrets/default", named(f"s{next(numbers)}")))
                return await store.range(query)

            config = CoreConfig(watch_cache=WatchCacheConfig(page_objects=50))
            link = SimpleNamespace(range=read_after_a_write, watch=store.watch)
            cache = ApiServerCore(config, link, clock=LoopClock(), rng=random.Random(1)).cache
            async with running(cache.run()):
                await cache.filled.wait()
                assert await cache.wait_for_revision(await other.registry.current_revision(), 60)
                changes = cache.kind_cache(SECRETS).history
                assert changes and all(change.before is None for change in changes)

    run(main())
