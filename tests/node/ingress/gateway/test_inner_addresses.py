"""Each Gateway listens for pods at the address that nodes make of its own."""

from ipaddress import IPv4Network

from minik8s.node.ingress.gateway.inner_addresses import InnerAddresses


def test_address_for_pods_has_the_position_of_the_gateways_own() -> None:
    inner = InnerAddresses(for_pods=IPv4Network("10.5.251.0/24"), has_own_loopback=True)
    assert inner.ips_for("127.4.253.7", IPv4Network("127.4.253.0/24")) == ["127.4.253.7", "10.5.251.7"]
