"""The relay for outgoing connections serves only connections that were redirected to it."""

import asyncio
import socket
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.node.proxy.egress import EgressRelay
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port


@scenario
async def test_client_that_was_not_redirected_is_reset(monkeypatch: pytest.MonkeyPatch) -> None:
    # The real forwarder needs root, and would load its rules into the network of this machine.
    monkeypatch.setattr("minik8s.node.proxy.egress.UdpEgressForwarder", Mock())
    monkeypatch.setattr("minik8s.node.proxy.egress.PingRelay.run", AsyncMock())
    gate = SimpleNamespace(nameservers=list)
    port = free_port()
    relay = EgressRelay(port, gate, clock=SystemClock())
    async with asyncio.TaskGroup() as group:
        running = group.create_task(relay.run())
        while relay.checks()["listening"]():
            await asyncio.sleep(0)
        with socket.create_connection(("127.0.0.1", port)) as client, pytest.raises(ConnectionResetError):
            await asyncio.to_thread(client.recv, 1)
        running.cancel()
    assert relay.registry.get_sample_value("minik8s_egress_connections_total", {"result": "refused"}) == 1
