"""What `minik8s join` refuses before it connects to a cluster."""

import click
import pytest

from minik8s.cli.join import _build_join_credentials, _resolve_node_ip
from minik8s.cluster.startup.wait_until_ready import StartupError


@pytest.mark.parametrize("endpoint", ["", "192.0.2.1", "192.0.2.1:", "192.0.2.1:99999", ":6443"])
def test_api_server_address_needs_a_host_and_a_port(endpoint: str) -> None:
    with pytest.raises(click.UsageError, match="HOST:PORT of an API server is missing"):
        _build_join_credentials(endpoint, "abcdef.0123456789abcdef", (), unpinned=True)


@pytest.mark.parametrize("address", ["localhost", "::1", "192.0.2.1"])
def test_join_rejects_a_node_address_that_is_not_a_local_ipv4_address(address: str) -> None:
    with pytest.raises(StartupError, match=f"does not have the address {address}"):
        _resolve_node_ip(address, "")
