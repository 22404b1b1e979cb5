"""Which address a pod gets."""

import pytest

from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.pod_addresses import next_address, parse_cidr

NETWORK = parse_cidr("127.9.0.0/29")  # .2 to .6 can be given


@pytest.mark.parametrize(
    ("taken", "last", "expected"),
    [
        ((), "", "127.9.0.2"),
        ((), "127.9.0.2", "127.9.0.3"),
        (("127.9.0.3",), "127.9.0.2", "127.9.0.4"),
        ((), "127.9.0.6", "127.9.0.2"),
        (("127.9.0.2",), "127.9.0.6", "127.9.0.3"),
        ((), "127.44.0.9", "127.9.0.2"),  # the range has changed since
    ],
)
def test_pod_ips_are_allocated_round_robin(taken, last, expected):
    assert next_address(NETWORK, set(taken), last) == expected


def test_exhausted_pod_cidr_is_reported():
    with pytest.raises(CriCallError, match="no IP addresses available"):
        next_address(NETWORK, {f"127.9.0.{n}" for n in range(8)}, "")


@pytest.mark.parametrize("text", ["", "pods", "127.0.0.1/31", "fd00::/64"])
def test_invalid_pod_cidr_is_rejected(text):
    with pytest.raises(CriCallError, match="pod CIDR"):
        parse_cidr(text)
