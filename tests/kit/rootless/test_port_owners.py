"""Who gets a connection to an address of the loopback network."""

import os
import socket

import pytest

from minik8s.kit.rootless.port_owners import foreign_port_owner, is_pod_port_closed, port_owner

POD_IP = "127.78.1.9"


@pytest.mark.parametrize(
    ("ip", "is_foreign"),
    [(POD_IP, True), ("127.79.255.1", True), ("127.78.255.1", False), ("127.0.0.1", False), ("::1", False)],
    ids=["pod", "service", "node", "localhost", "ipv6"],
)
def test_listener_on_all_addresses_is_foreign_only_for_pods_and_services(ip: str, is_foreign: bool) -> None:
    with socket.create_server(("0.0.0.0", 0)) as server:
        port = server.getsockname()[1]
        assert (f"process {os.getpid()} of this machine" in foreign_port_owner(ip, port)) is is_foreign
        assert is_pod_port_closed(ip, port) is is_foreign


@pytest.mark.parametrize("has_ipv4", [True, False])
def test_listener_of_ipv6_counts_if_it_also_accepts_ipv4(has_ipv4: bool) -> None:
    with socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=has_ipv4) as server:
        assert bool(foreign_port_owner(POD_IP, server.getsockname()[1])) is has_ipv4


def test_listener_at_the_address_of_a_pod_is_that_of_the_pod() -> None:
    with socket.socket() as server:
        server.bind((POD_IP, 0))
        address = server.getsockname()
        assert is_pod_port_closed(*address)
        server.listen()
        assert not is_pod_port_closed(*address)
        assert not foreign_port_owner(*address)
        assert port_owner(*address).endswith(f"of {POD_IP}")
