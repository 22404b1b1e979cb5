"""The relay for outgoing connections serves only connections that were redirected to it."""

import asyncio
import errno
import socket
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.node.proxy.egress import EgressRelay
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port


@pytest.fixture(autouse=True)
def _only_tcp_and_names(monkeypatch: pytest.MonkeyPatch) -> None:
    # The real forwarder needs root, and would load its rules into the network of this machine.
    monkeypatch.setattr("minik8s.node.proxy.egress.UdpEgressForwarder", Mock())
    monkeypatch.setattr("minik8s.node.proxy.egress.PingRelay.run", AsyncMock())


@scenario
async def test_client_that_was_not_redirected_is_reset() -> None:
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


@scenario
async def test_relay_outlasts_a_lack_of_descriptors_but_not_its_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.node.proxy.egress._REFRESH_S", 0)
    responses = [[], OSError(errno.EMFILE, "Too many open files"), [], ConnectionResetError()]
    gate = SimpleNamespace(nameservers=Mock(side_effect=responses))
    with pytest.RaisesGroup(ConnectionResetError):
        await EgressRelay(free_port(), gate, clock=SystemClock()).run()
