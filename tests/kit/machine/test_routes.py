"""Which routes show that the machine uses a range of addresses."""

import json

import pytest

from minik8s.kit.machine.routes import find_overlap, parse_used_ranges


@pytest.mark.parametrize(
    ("route", "overlap"),
    [
        pytest.param({"dst": "10.6.0.0/24", "dev": "wlan0"}, "10.6.0.0/24", id="local network"),
        pytest.param({"dst": "10.0.0.0/12", "dev": "wg0", "table": "52"}, "10.0.0.0/12", id="VPN"),
        pytest.param({"dst": "default", "gateway": "10.6.0.1", "dev": "eth0"}, "10.6.0.1/32", id="router"),
        pytest.param({"dst": "10.6.0.0/24", "nexthops": [{"dev": "eth0"}]}, "10.6.0.0/24", id="several paths"),
        pytest.param({"dst": "10.8.0.0/24", "dev": "eth0"}, None, id="other addresses"),
        pytest.param({"dst": "10.0.0.0/8", "dev": "tun0"}, None, id="catch-all"),
        pytest.param({"dst": "10.6.0.0/24", "type": "blackhole"}, None, id="blackhole"),
        pytest.param({"dst": "10.6.0.0/24", "dev": "m8s-6"}, None, id="own nodes"),
        pytest.param({"dst": "10.6.0.2", "dev": "veth0123abcd"}, None, id="own pod"),
        pytest.param({"dst": "10.6.2.0/24", "dev": "eth0", "protocol": "110"}, None, id="own machines"),
    ],
)
def test_only_addresses_that_others_use_overlap(route: dict[str, object], overlap: str | None) -> None:
    used = find_overlap("10.6.0.0/15", parse_used_ranges(json.dumps([route]).encode()))
    assert (used and str(used.network)) == overlap
