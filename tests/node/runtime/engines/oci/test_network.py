"""Which network is in force, and what is written down of a pod's: with plugins that are small shell scripts."""

import json
from pathlib import Path

import pytest

from minik8s.node.runtime.engines.oci.cni import CniError, PodAttachment
from minik8s.node.runtime.engines.oci.network import CniNetworkManager

POD = PodAttachment("c1", "/run/ns")


@pytest.fixture
def network(tmp_path: Path) -> CniNetworkManager:
    """Two plugins, which note what they are told in `called` and `told`."""
    for name in ("bin", "conf"):
        (tmp_path / name).mkdir()
    for plugin in ("first", "second"):
        (tmp_path / "bin" / plugin).write_text(
            f'#!/bin/sh\nread -r line\necho "$CNI_COMMAND {plugin}" >>{tmp_path}/called\n'
            f'echo "$line" >>{tmp_path}/told\n'
            f'[ ! -e {tmp_path}/fail-{plugin} ] || {{ echo \'{{"msg": "out of order"}}\'; exit 1; }}\n'
            f'[ "$CNI_COMMAND" != ADD ] || echo \'{{"from": "{plugin}", "ips": [{{"address": "10.0.0.2/24"}}]}}\'\n'
        )
        (tmp_path / "bin" / plugin).chmod(0o755)
    plugins = [{"type": "first"}, {"type": "second"}]
    write(tmp_path / "conf/10-a.conflist", {"cniVersion": "1.0.0", "name": "a", "plugins": plugins})
    return CniNetworkManager(tmp_path / "bin", tmp_path / "conf", tmp_path / "state")


def write(path: Path, document: object) -> None:
    path.write_text(json.dumps(document))


def plugin_inputs(tmp_path: Path) -> list[str]:
    """The `prevResult` each call had, by the plugin that made it."""
    lines = (tmp_path / "told").read_text().splitlines()
    return [json.loads(line).get("prevResult", {}).get("from", "") for line in lines]


def test_each_cni_plugin_gets_the_result_of_the_previous_plugin(tmp_path, network):
    record = tmp_path / "cni.json"
    assert network.attach_pod(POD, record) == ("10.0.0.2",)
    network.check_pod(POD, record)
    (tmp_path / "conf/10-a.conflist").unlink()  # A pod leaves the network it came into.
    network.detach_pod(POD, record)
    network.detach_pod(POD, record)  # again: nothing to do
    called = (tmp_path / "called").read_text().splitlines()
    assert called == ["ADD first", "ADD second", "CHECK first", "CHECK second", "DEL second", "DEL first"]
    assert plugin_inputs(tmp_path) == ["", "first", "second", "second", "second", "second"]


def test_cni_del_can_be_retried_to_clean_up_after_a_failed_add(tmp_path, network):
    record = tmp_path / "cni.json"
    (tmp_path / "fail-second").touch()
    with pytest.raises(CniError, match='plugin type="second" failed: out of order'):
        network.attach_pod(POD, record)
    with pytest.raises(CniError, match="out of order"):
        network.detach_pod(POD, record)
    (tmp_path / "fail-second").unlink()
    network.detach_pod(POD, record)
    assert (tmp_path / "called").read_text().splitlines()[-1] == "DEL first"
    assert not record.exists()


def test_built_in_cni_plugin_handles_del_even_after_the_upstream_one_is_installed(tmp_path, network):
    record = tmp_path / "cni.json"
    addresses = {"subnet": "10.4.1.0/24", "dataDir": str(tmp_path / "addresses")}
    write(tmp_path / "conf/00-b.conf", {"name": "b", "type": "host-local", "cniVersion": "1.0.0", "ipam": addresses})
    assert network.attach_pod(POD, record) == ("10.4.1.2",)
    (tmp_path / "bin/host-local").write_text("#!/bin/sh\n")
    (tmp_path / "bin/host-local").chmod(0o755)
    network.detach_pod(POD, record)
    assert not (tmp_path / "addresses/b/10.4.1.2").exists()


def test_first_config_file_is_used_and_a_broken_one_is_reported(tmp_path, network):
    assert network.network_error() == ""
    write(tmp_path / "conf/00-b.conf", {"name": "b", "type": "absent", "ipam": {"type": "away"}})
    assert "no CNI plugin absent, away in" in network.network_error()
    assert "install containernetworking-plugins" in network.network_error()
    (tmp_path / "conf/00-b.conf").write_text("{")
    assert "00-b.conf: error parsing" in network.network_error()


@pytest.mark.parametrize(
    ("version", "error"),
    [("1.1.0", ""), ("9.0.0", "the built-in CNI plugin host-local does not support CNI version 9.0.0")],
)
def test_network_is_not_ready_if_a_plugin_does_not_support_the_cni_version(tmp_path, network, version, error):
    addresses = {"subnet": "10.4.1.0/24", "dataDir": str(tmp_path / "addresses")}
    write(tmp_path / "conf/00-b.conf", {"name": "b", "type": "host-local", "cniVersion": version, "ipam": addresses})
    assert network.network_error().partition(":")[0] == error
    if not error:
        assert network.attach_pod(POD, tmp_path / "cni.json") == ("10.4.1.2",)


def test_default_network_is_built_from_the_pod_cidr(tmp_path, network):
    empty = CniNetworkManager(tmp_path / "bin", tmp_path / "none", tmp_path / "state")
    assert "waiting for the node's pod CIDR" in empty.network_error()
    empty.pod_cidr = "10.0.0.0/24"
    assert empty.network_error() == ""


def test_a_pod_whose_record_a_power_cut_has_emptied_is_detached(tmp_path, network):
    record = tmp_path / "cni.json"
    record.touch()
    network.detach_pod(POD, record)
    assert (tmp_path / "called").read_text().splitlines() == ["DEL second", "DEL first"]
    assert not record.exists()
