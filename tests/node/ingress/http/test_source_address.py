"""The connections of Ingresses and Gateways to their endpoints."""

import asyncio
import socket

import pytest

from minik8s.node.ingress.http.source_address import connect_from

POD_IP = "127.78.1.9"


def test_connection_to_a_pod_does_not_reach_a_server_of_the_machine_on_all_addresses() -> None:
    with socket.create_server(("0.0.0.0", 0)) as server, pytest.raises(ConnectionRefusedError, match="this machine"):
        asyncio.run(connect_from("", POD_IP, server.getsockname()[1]))


def test_connection_reaches_a_server_at_the_address_of_the_pod() -> None:
    with socket.create_server((POD_IP, 0)) as server, asyncio.run(connect_from("", *server.getsockname())) as client:
        assert client.getpeername() == server.getsockname()
