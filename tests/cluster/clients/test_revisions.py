"""Earlier versions of objects, as the store still has them."""

import asyncio

import pytest

from minik8s.cluster.clients.revisions import ObjectVersion, ObjectVersionRange, read_object_versions
from minik8s.cluster.clients.store_members import send_requests_sequentially
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.serving import serving


def put(key: str, value: str) -> rpc.TxnRequest:
    request = rpc.PutRequest(key=key.encode(), value=value.encode())
    return rpc.TxnRequest(success=[rpc.RequestOp(request_put=request)])


def delete(key: str) -> rpc.TxnRequest:
    return rpc.TxnRequest(success=[rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key.encode()))])


WRITES = [
    put("/registry/pods/a", "1"),  # revision 2
    put("/registry/pods/b", "1"),
    put("/registry/pods/a", "2"),
    delete("/registry/pods/b"),
    put("/registry/pods/b", "2"),
    put("/other", "x"),  # revision 7
]
VERSIONS = [
    ObjectVersion("pods/a", 2, b"1", is_new=True),
    ObjectVersion("pods/b", 3, b"1", is_new=True),
    ObjectVersion("pods/a", 4, b"2"),
    ObjectVersion("pods/b", 5, b""),
    ObjectVersion("pods/b", 6, b"2", is_new=True),
]


@pytest.mark.parametrize(
    ("compacted", "after", "expected"),
    [
        (0, 0, ObjectVersionRange(VERSIONS, 0, 7)),
        (0, 4, ObjectVersionRange(VERSIONS[3:], 4, 7)),
        (0, 6, ObjectVersionRange([], 6, 7)),
        (0, 7, ObjectVersionRange([], 7, 7)),
        (4, 0, ObjectVersionRange(VERSIONS[1:], 0, 7, oldest=4)),
        (5, 2, ObjectVersionRange([VERSIONS[2], VERSIONS[4]], 2, 7, oldest=5)),
        (4, 4, ObjectVersionRange(VERSIONS[3:], 4, 7)),
    ],
)
def test_object_history_is_read_back_to_the_compacted_revision(
    compacted: int, after: int, expected: ObjectVersionRange
) -> None:
    async def scenario() -> ObjectVersionRange:
        async with serving() as (_, address):
            urls = [f"http://{address}"]
            await asyncio.to_thread(send_requests_sequentially, urls, None, "KV/Txn", WRITES, rpc.TxnResponse)
            if compacted:
                request = rpc.CompactionRequest(revision=compacted)
                await asyncio.to_thread(
                    send_requests_sequentially, urls, None, "KV/Compact", [request], rpc.CompactionResponse
                )
            return await asyncio.to_thread(read_object_versions, urls, None, after=after)

    assert asyncio.run(scenario()) == expected
