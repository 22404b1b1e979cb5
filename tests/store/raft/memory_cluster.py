"""Whole members for virtual time: their storage is in memory, and messages between them take no time."""

import asyncio
import random
from collections import defaultdict

import msgspec

from minik8s.store.raft.node import RaftNode
from tests.helpers.clocks import LoopClock
from tests.store.raft.members import Ledger, Members, config_of_a
from tests.store.raft.storages import MemoryStorage

MOMENT_S = 0.0001
"""Enough for all work that waits for no timer."""


class MemoryCluster(Members):
    """Starts the members `started`, or all. The test can play the others: `sent` has all messages, by receiver."""

    def __init__(self, names: str, started: str | None = None, **knobs) -> None:
        self.config = config_of_a(names, **knobs)
        super().__init__(dict.fromkeys(names if started is None else started, self.config))
        self.disks = defaultdict(MemoryStorage)
        self.sent = defaultdict(list)
        self.online = {}

    async def start(self, name: str, **options) -> RaftNode:
        self.ledgers[name] = Ledger()
        node = self.nodes[name] = RaftNode(
            msgspec.structs.replace(self.config, name=name),
            self.ledgers[name],
            clock=LoopClock(),
            rng=random.Random(f"{name} {asyncio.get_running_loop().time()}"),
            disk=self.disks[name],
            network=_Network(self, name),
            **options,
        )
        self.tasks[name] = asyncio.ensure_future(node.run())
        await asyncio.sleep(MOMENT_S)
        return node

    async def tell_a(self, *messages, sender: str = "b") -> None:
        for message in messages:
            self.nodes["a"].on_message(sender, message)
        await asyncio.sleep(MOMENT_S)

    def sent_to_b(self, kind: type) -> list:
        return [message for message in self.sent["b"] if isinstance(message, kind)]


class _Network:
    def __init__(self, cluster, name):
        self._cluster = cluster
        self._name = name

    async def run(self, receiver):
        online = self._cluster.online
        for name, node in online.items():
            node.on_connected(self._name)
            receiver.on_connected(name)
        online[self._name] = receiver
        try:
            await asyncio.Event().wait()
        finally:
            del online[self._name]
            for node in online.values():
                node.on_disconnected(self._name)

    def set_peers(self, peers):
        pass

    def is_writable(self, peer):
        return True

    def send(self, peer, message):
        self._cluster.sent[peer].append(message)
        if node := self._cluster.online.get(peer):
            asyncio.get_running_loop().call_soon(node.on_message, self._name, message)
