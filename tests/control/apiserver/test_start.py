"""An API server whose watch cache is not complete never answers as if the cluster had no rules or custom kinds."""

import asyncio
import itertools
import random
from types import SimpleNamespace

import pytest

from minik8s.control.apiserver.core import ApiServerCore, CoreConfig
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.resources.secret import SECRETS
from minik8s.control.apiserver.server import ApiServer
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.extensions.samples import define
from tests.control.apiserver.harness import ADMIN, local_core, local_store, running, scenario
from tests.control.apiserver.writes.client import refused
from tests.helpers.clocks import LoopClock
from tests.sim.control.servers import named, request
from tests.sim.control.steered import in_virtual_time
from tests.sim.store.virtual_loop import run


@in_virtual_time
async def test_requests_that_need_the_cache_are_unavailable_until_it_is_filled():
    async with local_store(clock=LoopClock()) as store:
        api = ApiServerCore(CoreConfig(), store, clock=LoopClock(), rng=random.Random(1)).api
        handler = api.as_user(ADMIN)
        for verb, path, query in (
            ("create", "namespaces", {}),
            ("create", "namespaces", {"dryRun": "All"}),
            *((verb, "pods/default/a", {}) for verb in ("update", "patch", "delete")),
            *((verb, "pods/default/a/status", {}) for verb in ("update", "patch")),
            *(("create", f"pods/default/a/{subresource}", {}) for subresource in ("binding", "eviction")),
            ("create", "serviceaccounts/default/a/token", {}),
            ("deletecollection", "pods/default", {}),
            ("list", "gadgets.example.com", {}),
            ("list", "pods", {}),
            ("list", "pods", {"resourceVersion": "0"}),
            ("get", "pods/default/a", {"resourceVersion": "0"}),
        ):
            assert (await refused(handler.call(request(verb, path, named("a"), **query)))).code == 503, (verb, path)
        for path in ("pods", "gadgets.example.com"):
            assert (await refused(handler.watch(request("watch", path, resourceVersion="0")))).code == 503
        assert (await refused(handler.admit_connect(request("create", "pods/default/a/exec"), {}))).code == 503
        for user in (User("ann", ("system:authenticated",)), User("system:node:n1", ("system:nodes",))):
            assert (await refused(api.as_user(user).call(request("get", "secrets/default/a")))).code == 503


@pytest.mark.long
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
