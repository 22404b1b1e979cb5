"""Answers to Range requests: pages, counts, orders."""

import asyncio
import random
from operator import attrgetter

from minik8s.store.state.range import read_one_key
from minik8s.store.steps import finish
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.serving import local_store
from tests.store.state.machines import delete, machine_after, put
from tests.store.state.operations import execute_range, range_steps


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


def expected_response(present, request):
    end = {b"": request.key + b"\0", b"\0": b"\xff"}.get(request.range_end, request.range_end)
    kvs = [kv for kv in present if request.key <= kv.key < end]
    response = rpc.RangeResponse(count=len(kvs))
    for field in ("mod_revision", "create_revision"):
        allowed = range(getattr(request, f"min_{field}"), (getattr(request, f"max_{field}") or 99) + 1)
        kvs = [kv for kv in kvs if getattr(kv, field) in allowed and not request.count_only]
    field = ("key", "version", "create_revision", "mod_revision", "value")[request.sort_target]
    kvs.sort(key=attrgetter(field), reverse=request.sort_order == request.DESCEND)
    response.more = 0 < request.limit < len(kvs)
    response.kvs.extend(kvs[: request.limit] if response.more else kvs)
    for kv in response.kvs if request.keys_only else []:
        kv.ClearField("value")
    return response


def test_each_option_applies_beside_any_other_to_one_key_and_to_short_and_long_ranges(monkeypatch):
    monkeypatch.setattr("minik8s.store.state.long_reads._KEYS_AT_ONCE_MAX", 3)
    monkeypatch.setattr("minik8s.store.steps._ITEMS_PER_STEP", 2)
    rng = random.Random(1)
    keys = [bytes([key]) for key in b"abcdefg"]
    log = [put(key, rng.randbytes(1)) if rng.random() < 0.8 else delete(key) for key in rng.choices(keys, k=30)]
    mvcc = machine_after(*log).space.mvcc
    bounds = ["revision", "min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"]
    options = dict.fromkeys(bounds, range(1, mvcc.revision + 1)) | {"keys_only": [True], "count_only": [True]}
    for _ in range(1500):
        chosen = {name: rng.choice(values) for name, values in options.items() if rng.random() < 0.2}
        request = rpc.RangeRequest(key=rng.choice(keys[:3]), range_end=rng.choice([b"", b"\0", b"b", b"g"]), **chosen)
        request.limit = rng.randrange(-1, 5)
        request.sort_order = rng.choice([0, 0, 1, 2])
        if request.sort_order or request.limit <= 0:  # Otherwise etcd sorts only the keys of the page.
            request.sort_target = rng.randrange(5)
        present = [record.key_value() for key in keys if (record := mvcc.get(key, request.revision))]
        expected = expected_response(present, request).SerializeToString()
        assert execute_range(mvcc, request) == finish(range_steps(mvcc, request)) == expected, request
        assert request.range_end or bytes(read_one_key(mvcc, request)) == expected, request
