"""What is left of a container's capabilities."""

import pytest

from minik8s.node.runtime.engines.oci.capabilities import from_mask, granted_capabilities
from minik8s.wire.cri.api_pb2 import Capability

HOST = ["CAP_CHOWN", "CAP_NET_ADMIN", "CAP_SYS_ADMIN"]


@pytest.mark.parametrize(
    ("add", "drop", "expected"),
    [
        (["ALL"], [], HOST),
        (["ALL"], ["CHOWN"], ["CAP_NET_ADMIN", "CAP_SYS_ADMIN"]),
        ([], ["ALL"], []),
        (["net_admin", "CAP_CHOWN"], ["ALL"], ["CAP_NET_ADMIN", "CAP_CHOWN"]),
    ],
)
def test_adding_or_dropping_all_capabilities_is_applied_before_named_ones(add, drop, expected):
    assert granted_capabilities(Capability(add_capabilities=add, drop_capabilities=drop), HOST) == expected


def test_default_capabilities_are_those_of_docker():
    usual = granted_capabilities(Capability(), HOST)
    assert len(usual) == 14
    assert "CAP_SYS_ADMIN" not in usual
    assert set(usual) == set(from_mask(0xA80425FB))
