"""Compacts the history of the store at an interval, up to its revision one interval ago. As kube-apiserver.

API servers coordinate by one key, whose version counts the rounds. The first API server that finds it unchanged since
the last round compacts; the others skip the round.
"""

from asyncio import sleep

from minik8s.control.apiserver.storage.store import Store, StoreError
from minik8s.kit.process.log import get_logger
from minik8s.wire.etcd import rpc_pb2 as rpc

log = get_logger(__name__)

# Upstream's name, but below the prefix that the watch cache follows. Otherwise the cache could not reach the revision
# of the store after each round.
KEY = b"/registry/compact_rev_key"


class Compactor:
    """Compacts the history of the store periodically, in turns with other API servers."""

    def __init__(self, store: Store, *, interval_s: float = 300.0) -> None:
        self._store = store
        self._interval_s = interval_s

    async def run(self) -> None:
        """Runs until cancelled. With an interval of 0, it never compacts."""
        version, revision = 0, 0
        while self._interval_s:
            await sleep(self._interval_s)
            try:
                version, revision = await self._compact_once(version, revision)
            except StoreError as error:
                log.warning("compaction failed", error=str(error))

    async def _compact_once(self, version: int, revision: int) -> tuple[int, int]:
        """Compacts up to `revision`, that of the last round, unless another API server did.

        Returns the version and revision for the next round.
        """
        compare = rpc.Compare(key=KEY, target=rpc.Compare.VERSION, result=rpc.Compare.EQUAL, version=version)
        put = rpc.RequestOp(request_put=rpc.PutRequest(key=KEY, value=str(revision).encode()))
        read = rpc.RequestOp(request_range=rpc.RangeRequest(key=KEY))
        response = await self._store.txn(rpc.TxnRequest(compare=[compare], success=[put], failure=[read]))
        now = response.header.revision
        if not response.succeeded:
            kvs = response.responses[0].response_range.kvs
            return (kvs[0].version if kvs else 0), now
        if revision:
            await self._store.compact(rpc.CompactionRequest(revision=revision))
            log.info("compacted the store", revision=revision)
        return version + 1, now
