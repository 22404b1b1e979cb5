"""Answers to Range requests: pages, counts, orders."""

import asyncio

import pytest

from minik8s.store.state.mvcc import Mvcc
from minik8s.store.state.range import execute_range
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.serving import local_store
from tests.store.state.machines import machine_after, put


def test_paginated_range_at_a_fixed_revision_ignores_concurrent_writes():
    async def main() -> None:
        store = local_store()
        keys = [f"k{number:03}".encode() for number in range(100)]
        for key in keys:
            await store.put(rpc.PutRequest(key=key))
        seen: list[bytes] = []
        start, revision = b"k", 0
        while True:
            page = await store.range(rpc.RangeRequest(key=start, range_end=b"l", limit=30, revision=revision))
            revision = revision or page.header.revision
            seen += [kv.key for kv in page.kvs]
            await store.delete_range(rpc.DeleteRangeRequest(key=seen[0]))
            await store.put(rpc.PutRequest(key=b"k999"))
            if not page.more:
                break
            assert page.count == 100 - len(seen) + len(page.kvs)
            start = seen[-1] + b"\0"
        assert seen == keys

    asyncio.run(main())


def test_count_ignores_limit_and_filters():
    async def main() -> None:
        store = local_store()
        for number in range(5):
            await store.put(rpc.PutRequest(key=str(number).encode()))
        everything = {"key": b"\0", "range_end": b"\0"}
        answer = await store.range(rpc.RangeRequest(**everything, limit=2, min_mod_revision=4))
        assert ([kv.key for kv in answer.kvs], answer.more, answer.count) == ([b"2", b"3"], True, 5)
        answer = await store.range(rpc.RangeRequest(**everything, count_only=True, limit=2))
        assert (len(answer.kvs), answer.more, answer.count) == (0, False, 5)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("target", "order", "expected"),
    [
        (rpc.RangeRequest.MOD, rpc.RangeRequest.DESCEND, "acb"),
        (rpc.RangeRequest.MOD, rpc.RangeRequest.NONE, "bca"),
        (rpc.RangeRequest.VERSION, rpc.RangeRequest.DESCEND, "abc"),
        (rpc.RangeRequest.VALUE, rpc.RangeRequest.ASCEND, "cba"),
        (rpc.RangeRequest.CREATE, rpc.RangeRequest.ASCEND, "abc"),
        (rpc.RangeRequest.KEY, rpc.RangeRequest.DESCEND, "cba"),
    ],
)
def test_range_results_are_sorted_before_the_limit_is_applied(target, order, expected):
    async def main() -> None:
        store = local_store()
        for key, value in [("a", "9"), ("b", "5"), ("c", "1"), ("a", "7")]:
            await store.put(rpc.PutRequest(key=key.encode(), value=value.encode()))
        for limit in (0, 2):
            request = rpc.RangeRequest(key=b"a", range_end=b"z", sort_target=target, sort_order=order, limit=limit)
            answer = await store.range(request)
            assert "".join(kv.key.decode() for kv in answer.kvs) == expected[: limit or None]
            assert answer.more is (limit == 2)

    asyncio.run(main())


@pytest.mark.parametrize(
    "options", [{}, {"limit": 1}, {"keys_only": True}, {"count_only": True}, {"min_mod_revision": 3}]
)
def test_one_key_is_read_as_a_range_of_only_that_key(options):
    mvcc = Mvcc()
    for value in (b"old", b"new"):
        mvcc.put(b"a", value, 0)
        mvcc.commit()
    mvcc.delete(b"a")
    mvcc.commit()
    for revision in range(5):
        one_key = rpc.RangeRequest(key=b"a", revision=revision, **options)
        as_range = rpc.RangeRequest(key=b"a", range_end=b"b", revision=revision, **options)
        assert execute_range(mvcc, one_key) == execute_range(mvcc, as_range)


@pytest.mark.parametrize(
    ("bound", "expected"),
    [
        ({"min_create_revision": 3}, b"bc"),
        ({"max_create_revision": 3}, b"ab"),
        ({"min_mod_revision": 4}, b"ac"),
        ({"max_mod_revision": 4}, b"bc"),
    ],
)
def test_revision_filter_includes_its_bound(bound, expected):
    mvcc = machine_after(put(b"a"), put(b"b"), put(b"c"), put(b"a")).space.mvcc
    response = rpc.RangeResponse.FromString(execute_range(mvcc, rpc.RangeRequest(key=b"a", range_end=b"z", **bound)))
    assert b"".join(kv.key for kv in response.kvs) == expected


def test_keys_only_leaves_out_only_the_value():
    body = execute_range(machine_after(put(b"a", b"1")).space.mvcc, rpc.RangeRequest(key=b"a", keys_only=True))
    expected = {"key": b"a", "create_revision": 2, "mod_revision": 2, "version": 1}
    assert rpc.RangeResponse.FromString(body) == rpc.RangeResponse(kvs=[expected], count=1)
