"""A flow belongs to the addresses that send its packets, whatever address its client has called."""

import pytest

from minik8s.kit.netlink.flows import TrackedFlow


@pytest.mark.parametrize(("ip", "expected"), [("10.4.0.2", True), ("10.4.1.3", True), ("10.5.0.10", False)])
def test_flow_through_a_service_ends_in_its_two_pods(ip: str, expected: bool) -> None:
    flow = TrackedFlow("UDP", client=("10.4.0.2", 40000), destination=("10.5.0.10", 53), server=("10.4.1.3", 5353))
    assert flow.has_end_in({ip}) == expected
