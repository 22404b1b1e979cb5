"""The gRPC transport tells a failure of its server from one of a webhook or an aggregated server; in virtual time."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from minik8s.api import errors
from minik8s.api.request import Request
from minik8s.client.transport_grpc import STATUS_METADATA, GrpcTransport
from minik8s.control.apiserver.aggregation.aggregator import BackendUnavailable
from minik8s.control.apiserver.aggregation.remote_reads import AggregatedApiReader
from minik8s.control.apiserver.request.users import ADMIN
from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.status import RpcError, StatusCode
from tests.sim.control.steered import in_virtual_time

LIST = Request("list", "notes.example.com", "v1", "notes")


def transport_to(serve, monkeypatch):
    """Returns a transport whose server calls `serve` for each request."""

    async def call(self, path, message, *, timeout_s, metadata):
        try:
            await asyncio.wait_for(serve(), timeout_s)
        except TimeoutError:
            raise RpcError(StatusCode.DEADLINE_EXCEEDED, "too late") from None
        except errors.StatusError as error:
            raise RpcError(StatusCode.UNAVAILABLE, "", {STATUS_METADATA: json.dumps(error.status())}) from None
        return b""

    monkeypatch.setattr(Channel, "is_ready", True)
    monkeypatch.setattr(Channel, "call", call)
    return GrpcTransport(["127.0.0.1:1"])


@in_virtual_time
async def test_a_request_gets_all_the_time_that_the_server_gives_its_webhooks(monkeypatch):
    transport = transport_to(lambda: asyncio.sleep(59), monkeypatch)
    assert (await transport.call(Request("create", "", "v1", "pods"))).code == 200


@in_virtual_time
async def test_the_503_of_an_aggregated_server_is_not_repeated(monkeypatch):
    calls = []

    async def forward_request(*arguments, **options):
        calls.append(options)
        raise BackendUnavailable("connection refused", 503)

    reader = AggregatedApiReader(SimpleNamespace(forward_request=forward_request), None)
    remote = SimpleNamespace(group=LIST.group, version=LIST.version)
    with pytest.raises(errors.StatusError, match="connection refused"):
        await transport_to(lambda: reader.read(remote, ADMIN, LIST), monkeypatch).call(LIST)
    assert len(calls) == 1


@in_virtual_time
async def test_the_503_of_the_api_server_itself_is_repeated_for_fifteen_seconds(monkeypatch):
    loop, times_s = asyncio.get_running_loop(), []

    async def serve():
        times_s.append(loop.time())
        raise errors.service_unavailable("the store is not available")

    with pytest.raises(errors.StatusError, match="the store"):
        await transport_to(serve, monkeypatch).call(LIST)
    assert round(times_s[-1] - times_s[0]) == 15  # in virtual time
