"""The relay for outgoing connections serves only connections that were redirected to it."""

import asyncio
import socket
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.node.proxy.egress import EgressRelay
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port


@scenario
async def test_client_that_was_not_redirected_is_reset(monkeypatch: pytest.MonkeyPatch) -> None:
    # The real forwarder needs root, and would load its rules into the network of this machine.
    monkeypatch.setattr("minik8s.node.proxy.egress.UdpEgressForwarder", Mock())
    is_running = asyncio.Event()

    async def supervise_program() -> None:
        is_running.set()

    gate = SimpleNamespace(nameservers=list)
    port = free_port()
    relay = EgressRelay(port, gate, SimpleNamespace(supervise_program=supervise_program), clock=SystemClock())
    async with asyncio.TaskGroup() as group:
        running = group.create_task(relay.run())
        await is_running.wait()
        with socket.create_connection(("127.0.0.1", port)) as client, pytest.raises(ConnectionResetError):
            await asyncio.to_thread(client.recv, 1)
        running.cancel()
    assert relay.registry.get_sample_value("minik8s_egress_connections_total", {"result": "refused"}) == 1
