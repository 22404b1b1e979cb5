"""Two API servers over one store, whose links to it a test can cut or delay."""

import asyncio
import contextlib
import copy
import json

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.request.users import ADMIN
from minik8s.control.apiserver.storage.stored_object import LAST_BYTE, ROOT
from minik8s.wire.etcd.rpc_pb2 import CompactionRequest
from tests.control.apiserver.authn import tokens
from tests.control.apiserver.faultystores import CuttableStore
from tests.control.apiserver.harness import local_core, local_store
from tests.helpers.clocks import LoopClock
from tests.sim.control.servers import Reply, request
from tests.sim.control.steered import settle

MAPS, PODS, SERVICES = "configmaps/default", "pods/default", "services/default"
DEFINITIONS, GADGETS = "customresourcedefinitions.apiextensions.k8s.io", "gadgets.example.com/default"
GADGET = {"apiVersion": "example.com/v1", "kind": "Gadget", "spec": {"size": 1}}


class SlowStore(CuttableStore):
    """A store that can delay the loading of a cache, and run `before_txn` once before the next transaction.

    While it is cut, it answers serializable reads at `member_revision`, as a member that lags does.
    """

    def __init__(self, store):
        super().__init__(store)
        self.may_load, self.before_txn = asyncio.Event(), None
        self.may_load.set()
        self.member_revision = 0

    def mend(self):
        self.member_revision = 0
        super().mend()

    async def range(self, query):
        if query.range_end == ROOT + LAST_BYTE:
            await self.may_load.wait()
        if not (query.serializable and self.member_revision):
            return await self._store.range(query)
        local = copy.deepcopy(query)
        local.revision = query.revision or self.member_revision
        response = await self._store.range(local)
        response.header.revision = self.member_revision
        return response

    async def txn(self, txn):
        before, self.before_txn = self.before_txn, None
        if before:
            await before()
        return await self._store.txn(txn)


class Server:
    """One of several API servers over a store."""

    def __init__(self, core, link):
        self.core, self.link = core, link

    async def call(self, verb, path, body=None, *, user=ADMIN, **query):
        try:
            response = await self.core.api.as_user(user).call(request(verb, path, body, **query))
        except StatusError as error:
            return Reply(error.code, error.status())
        return Reply(response.code, json.loads(response.body), response.revision)

    async def must(self, verb, path, body=None, **options):
        """Returns the document of a response that has to be a success."""
        reply = await self.call(verb, path, body, **options)
        assert reply.code < 300, reply.document["message"]
        return reply.document

    async def watch(self, path, **query):
        """Returns the type and name of each event of the next ten seconds."""
        stream = await self.core.api.as_user(ADMIN).watch(request("watch", path, timeoutSeconds=10, **query))
        return [(event.type, json.loads(event.object)["metadata"].get("name")) async for event in stream]

    async def lag(self):
        """From now on, the cache and the server's member of the store miss all changes."""
        await settle(1)
        self.link.member_revision = self.core.cache.revision
        self.link.cut()
        await settle(1)

    @contextlib.asynccontextmanager
    async def reloading(self):
        """Ends a lag after a compaction. The cache is being reloaded during the block, and complete after it."""
        await self.link.compact(CompactionRequest(revision=await self.core.registry.current_revision()))
        self.link.may_load.clear()
        self.link.mend()
        await settle(1)
        assert self.core.not_ready_reason()
        yield
        await settle(1)
        self.link.may_load.set()
        await settle(1)


@contextlib.asynccontextmanager
async def server(store, seed):
    link = SlowStore(store)
    async with local_core(clock=LoopClock(), seed=seed, store=link, config=tokens.config()) as core:
        yield Server(core, link)


@contextlib.asynccontextmanager
async def two_servers():
    async with (
        local_store(clock=LoopClock(), with_policy=True) as store,
        server(store, 1) as fresh,
        server(store, 2) as slow,
    ):
        yield fresh, slow
