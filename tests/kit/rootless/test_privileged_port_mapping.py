"""Where pods from images are reached by users who may not have low ports."""

import os
from pathlib import Path

import pytest

from minik8s.kit.rootless.privileged_port_mapping import reachable_port

_FIRST = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")


def test_unprivileged_ports_are_not_remapped() -> None:
    assert reachable_port("127.2.0.1", 8080) == 8080


def test_addresses_of_other_machines_are_not_remapped() -> None:
    assert reachable_port("192.0.2.1", 80) == 80


@pytest.mark.skipif(os.getuid() == 0 or int(_FIRST.read_text()) <= 80, reason="this user may have all ports")
def test_privileged_pod_ports_are_remapped() -> None:
    assert reachable_port("127.2.0.1", 80) == 64080
