"""Servers that listen at all addresses announce one that others can reach."""

from ipaddress import ip_address

import pytest

from minik8s.kit.net import own_address
from minik8s.kit.net.own_address import reachable_address


def test_specific_bind_address_is_advertised_unchanged() -> None:
    assert reachable_address("192.0.2.7") == "192.0.2.7"


@pytest.mark.parametrize("everywhere", ["0.0.0.0", "::"])
def test_wildcard_address_becomes_an_address_of_this_machine(everywhere: str) -> None:
    address = reachable_address(everywhere)
    assert address == "" or not ip_address(address).is_unspecified


def test_wildcard_address_resolves_to_nothing_without_an_outbound_route(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(own_address, "_OUTSIDE", dict.fromkeys(own_address._OUTSIDE, "no address"))
    assert reachable_address("0.0.0.0") == ""
