"""The address that stands for the machine leads to its 127.0.0.1 only at open ports."""

import socket

import pytest

from minik8s.node.proxy import machine_address
from minik8s.node.proxy.machine_address import SPARE_LOOPBACK_IP, MachineAddress
from minik8s.node.proxy.sockets import OWN_NETWORK


@pytest.mark.parametrize("outward", ["", "0.0.0.0", "127.0.0.1"])
def test_loopback_stays_closed_on_a_machine_without_an_outward_address(monkeypatch, outward):
    monkeypatch.setattr(machine_address, "outward_address", lambda _: outward)
    machine = MachineAddress("10.1.253.2", frozenset({6379}))
    assert machine.translate((machine.ip, 5432), socket.SOCK_STREAM, OWN_NETWORK) == (SPARE_LOOPBACK_IP, 5432)
    assert machine.translate((machine.ip, 6379), socket.SOCK_STREAM, OWN_NETWORK) == ("127.0.0.1", 6379)
    assert machine.translate((machine.ip, 6379), socket.SOCK_DGRAM, OWN_NETWORK) == (SPARE_LOOPBACK_IP, 6379)
