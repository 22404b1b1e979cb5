"""Who gets which address. The files beside the stock plugin's: test_calling.py."""

from itertools import islice
from pathlib import Path

import pytest

from minik8s.node.runtime.engines.oci.cni import CniError, Document
from minik8s.node.runtime.engines.oci.plugins import host_local
from minik8s.node.runtime.engines.oci.plugins.protocol import PluginCall


def call(directory: Path, pod: str, **ipam: object) -> PluginCall:
    configuration: Document = {"cniVersion": "1.0.0", "name": "n", "ipam": {"dataDir": str(directory), **ipam}}
    return PluginCall(pod, "", "eth0", configuration, lambda _: {})


def take(directory: Path, pod: str, **ipam: object) -> list[str]:
    return [each["address"] for each in host_local.add(call(directory, pod, **ipam))["ips"]]


def test_released_address_is_not_reused_at_once(tmp_path):
    small = {"subnet": "10.4.1.0/29", "rangeStart": "10.4.1.4"}
    assert [take(tmp_path, pod, **small) for pod in "ab"] == [["10.4.1.4/29"], ["10.4.1.5/29"]]
    host_local.delete(call(tmp_path, "a", **small))
    assert [take(tmp_path, pod, **small) for pod in "cd"] == [["10.4.1.6/29"], ["10.4.1.4/29"]]
    with pytest.raises(CniError, match=r"no IP addresses available in range set: 10\.4\.1\.4-10\.4\.1\.6"):
        take(tmp_path, "e", **small)
    host_local.check(call(tmp_path, "d", **small))
    with pytest.raises(CniError, match="failed to find address added by container a"):
        host_local.check(call(tmp_path, "a", **small))


def test_interrupted_allocation_leaks_no_address(tmp_path):
    (tmp_path / "n").mkdir()
    (tmp_path / "n/new").write_bytes(b"a\r\neth0")
    assert take(tmp_path, "b", subnet="10.4.1.0/30") == ["10.4.1.2/30"]
    host_local.delete(call(tmp_path, "a"))
    assert {file.name for file in (tmp_path / "n").iterdir()} == {"lock", "last_reserved_ip.0", "10.4.1.2"}


def test_gateway_address_is_reserved_and_ranges_are_used_in_order():
    ranges = [
        host_local.parse_range({"subnet": "10.4.1.0/30"}),
        host_local.parse_range({"subnet": "10.4.2.0/29", "gateway": "10.4.2.2", "rangeEnd": "10.4.2.3"}),
    ]
    last = ranges[1].first
    found = [str(each.own.ip) for each in islice(host_local.candidate_addresses(ranges, last), 4)]
    assert found == ["10.4.2.3", "10.4.1.2", "10.4.2.1", "10.4.2.3"]


@pytest.mark.parametrize(
    "wrong",
    [
        {},
        {"subnet": "10.4.1.1/24"},
        {"subnet": "10.4.1.0/24", "rangeStart": "x"},
        {"subnet": "10.4.1.0/24", "rangeStart": "10.4.0.9"},
        {"subnet": "10.4.1.0/24", "rangeEnd": "10.4.2.9"},
    ],
)
def test_invalid_ipam_range_is_rejected(wrong):
    with pytest.raises(CniError, match="invalid range set"):
        host_local.parse_range(wrong)


@pytest.mark.parametrize("content", [b"", bytes(7)], ids=["empty", "zeros"])
def test_an_address_whose_owner_a_power_cut_has_erased_is_free(tmp_path, content):
    (tmp_path / "n").mkdir()
    (tmp_path / "n/10.4.1.2").write_bytes(content)
    assert take(tmp_path, "b", subnet="10.4.1.0/30") == ["10.4.1.2/30"]
