"""Random requests get the same answers, events and errors from a stock etcd and from this store."""

import asyncio
from typing import Any

import grpc
import pytest
from google.protobuf import json_format

from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.conformance.etcd.processes import needs_etcd, stock_etcd
from tests.conformance.etcd.random_requests import Requests
from tests.store.serving import serving

pytestmark = [pytest.mark.long, needs_etcd]


async def call(channel: grpc.aio.Channel, method: str, request: Any, kind: Any) -> Any:
    """The answer without what differs between any two clusters, or (code, text)."""
    rpc_call = channel.unary_unary(
        f"/etcdserverpb.{method}",
        request_serializer=lambda message: message.SerializeToString(),
        response_deserializer=kind.FromString,
    )
    try:
        response = await rpc_call(request, timeout=100)
    except grpc.aio.AioRpcError as error:
        return error.code().name, error.details()
    if kind is rpc.DefragmentResponse:
        return response.HasField("header")
    for field in ("cluster_id", "member_id", "raft_term"):
        response.header.ClearField(field)
    if kind is rpc.LeaseLeasesResponse:
        ids = sorted(lease.ID for lease in response.leases)
        return ids, response.header.revision
    if kind is rpc.AlarmResponse:
        return sorted((alarm.memberID, alarm.alarm) for alarm in response.alarms), response.header.revision
    if kind is rpc.LeaseTimeToLiveResponse and response.TTL > 0:
        response.TTL = response.grantedTTL
        keys = sorted(response.keys)
        del response.keys[:]
        response.keys.extend(keys)
    return response


async def replay(channel: grpc.aio.Channel, start_revision: int, last_revision: int) -> list[str]:
    """Every event up to the last revision, with what was before it."""
    watch = channel.stream_stream(
        "/etcdserverpb.Watch/Watch",
        request_serializer=rpc.WatchRequest.SerializeToString,
        response_deserializer=rpc.WatchResponse.FromString,
    )()
    create = rpc.WatchCreateRequest(key=b"\0", range_end=b"\0", start_revision=start_revision, prev_kv=True)
    await watch.write(rpc.WatchRequest(create_request=create))
    events: list[str] = []
    seen = 0
    while seen < last_revision:
        response = await asyncio.wait_for(watch.read(), 100)
        assert not response.canceled, response
        for event in response.events:
            seen = event.kv.mod_revision
            events.append(json_format.MessageToJson(event, indent=None))
    watch.cancel()
    return events


# 16: a sort target without an order, whose limit comes before the sort.
@pytest.mark.parametrize("seed", [*range(4), 16])
def test_random_requests_get_the_same_responses_as_from_etcd(seed, tmp_path):
    async def main() -> None:
        async with (
            stock_etcd(tmp_path) as stock,
            serving() as (_, ours),
            grpc.aio.insecure_channel(stock) as stock_channel,
            grpc.aio.insecure_channel(ours) as our_channel,
        ):
            requests = Requests(seed)
            compacted = 0
            for step in range(600):
                method, request, kind = requests.draw()
                expected = await call(stock_channel, method, request, kind)
                actual = await call(our_channel, method, request, kind)
                assert actual == expected, f"step {step}: {method} {request}\n{actual}\nand not\n{expected}"
                if hasattr(actual, "header"):
                    requests.revision = max(requests.revision, actual.header.revision)
                    if method == "KV/Compact":
                        compacted = request.revision
            for channel in (stock_channel, our_channel):
                for member in (7, 8):
                    disarm = rpc.AlarmRequest(action=rpc.AlarmRequest.DEACTIVATE, memberID=member, alarm=rpc.NOSPACE)
                    await call(channel, "Maintenance/Alarm", disarm, rpc.AlarmResponse)
                marker = await call(channel, "KV/Put", rpc.PutRequest(key=b"end"), rpc.PutResponse)
            last = marker.header.revision
            # At the compact revision itself 3.4 loses deletions (etcd's issue 18089), and we do not.
            start = compacted + 1
            assert await replay(our_channel, start, last) == await replay(stock_channel, start, last)

    asyncio.run(main())
