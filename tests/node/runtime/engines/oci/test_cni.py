"""What CNI plugins are told, and what their answers mean."""

import json

import pytest

from minik8s.node.runtime.engines.oci import cni
from minik8s.node.runtime.engines.oci.cni import CniError, PodAttachment
from minik8s.node.runtime.engines.oci.sandbox import OciSandbox
from minik8s.wire.cri import api_pb2 as cri

POD = PodAttachment(
    "c1", "/run/ns", {"IgnoreUnknown": "1", "K8S_POD_NAME": "web"}, {"portMappings": [{"hostPort": 80}]}
)


def test_cni_plugins_run_in_order_for_add_and_in_reverse_for_del():
    network = cni.parse(
        '{"cniVersion": "1.0.0", "name": "n", "plugins": ['
        '{"type": "bridge", "ipam": {}}, {"type": "portmap", "capabilities": {"portMappings": true, "dns": false}}]}'
    )
    added = dict(cni.plugin_requests(network, "ADD", POD))
    assert added == {
        "bridge": {"type": "bridge", "ipam": {}, "name": "n", "cniVersion": "1.0.0"},
        "portmap": {
            "type": "portmap",
            "name": "n",
            "cniVersion": "1.0.0",
            "runtimeConfig": {"portMappings": [{"hostPort": 80}]},
        },
    }
    assert list(added) == ["bridge", "portmap"]
    assert [plugin for plugin, _ in cni.plugin_requests(network, "DEL", POD)] == ["portmap", "bridge"]


def test_single_plugin_config_is_parsed_as_a_one_plugin_conflist():
    network = cni.parse('{"name": "n", "type": "ptp"}')
    assert [plugin["type"] for plugin in network.plugins] == ["ptp"]


def test_newest_supported_version_in_cni_versions_is_selected():
    for offered, version in ((["0.4.0", "1.1.0", "9.0.0"], "1.1.0"), (["9.0.0"], "1.0.0"), (None, "1.0.0")):
        document = {"name": "n", "type": "ptp", "cniVersion": "1.0.0", "cniVersions": offered}
        assert cni.parse(json.dumps(document)).version == version


def test_bandwidth_annotation_is_passed_to_the_cni_bandwidth_plugin(tmp_path):
    pod = cri.PodSandboxConfig(annotations={"kubernetes.io/ingress-bandwidth": "1M"})
    attachment = OciSandbox("s1", tmp_path, pod)._network_attachment()
    network = cni.parse('{"name": "n", "type": "bandwidth", "capabilities": {"bandwidth": true}}')
    ((_, document),) = cni.plugin_requests(network, "ADD", attachment)
    assert document["runtimeConfig"] == {"bandwidth": {"ingressRate": 1000000, "ingressBurst": 4294967295}}


@pytest.mark.parametrize("text", ["fast", "1", "2P"])
def test_invalid_bandwidth_fails_network_setup_but_not_teardown(tmp_path, text):
    sandbox = OciSandbox("s1", tmp_path, cri.PodSandboxConfig(annotations={"kubernetes.io/egress-bandwidth": text}))
    with pytest.raises(CniError, match=r"annotation kubernetes\.io/egress-bandwidth: "):
        sandbox._network_attachment()
    assert "bandwidth" not in sandbox._network_attachment(has_bandwidth=False).capabilities


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"name": "n", "plugins": []}', '{"name": "n", "plugins": [{}]}'])
def test_invalid_configuration_is_reported(text):
    with pytest.raises(CniError, match="error parsing configuration list"):
        cni.parse(text)


def test_environment_variables_follow_the_cni_specification():
    variables = cni.plugin_environment("ADD", POD, "/plugins")
    del variables["PATH"]
    assert variables == {
        "CNI_COMMAND": "ADD",
        "CNI_CONTAINERID": "c1",
        "CNI_NETNS": "/run/ns",
        "CNI_IFNAME": "eth0",
        "CNI_ARGS": "IgnoreUnknown=1;K8S_POD_NAME=web",
        "CNI_PATH": "/plugins",
    }


def test_default_cni_network_has_a_range_and_route_for_each_pod_cidr():
    bridge, portmap = cni.default_network("10.1.0.0/24, fd00::/64", "/state").plugins
    assert bridge["ipam"]["ranges"] == [[{"subnet": "10.1.0.0/24"}], [{"subnet": "fd00::/64"}]]
    assert bridge["ipam"]["routes"] == [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]
    assert portmap["type"] == "portmap"


def test_pod_ips_in_a_cni_result_exclude_host_interface_addresses():
    interfaces = [{"name": "cni0"}, {"name": "eth0", "sandbox": "/run/ns"}]
    ips = [
        {"address": "10.1.0.1/24", "interface": 0},
        {"address": "10.1.0.5/24", "interface": 1},
        {"address": "fd00::5/64"},
    ]
    assert cni.pod_addresses({"interfaces": interfaces, "ips": ips}) == ("10.1.0.5", "fd00::5")
    assert cni.pod_addresses({}) == ()


def test_configuration_without_a_version_uses_the_legacy_result_format():
    assert cni.pod_addresses({"ip4": {"ip": "10.1.2.3/24"}, "ip6": {"ip": "fd00::3/64"}}) == ("10.1.2.3", "fd00::3")
    assert cni.pod_addresses({"cniVersion": "0.2.0", "ip4": {"ip": "10.1.2.3/24"}, "dns": {}}) == ("10.1.2.3",)
    versions = {"": False, "0.2.0": False, "0.3.1": False, "0.4.0": True, "1.0.0": True}
    for version, is_recent in versions.items():
        document = {"name": "n", "type": "bridge"} | ({"cniVersion": version} if version else {})
        assert cni.parse(json.dumps(document)).supports_prev_result == is_recent


@pytest.mark.parametrize(
    ("stdout", "stderr", "said"),
    [
        (b'{"code": 7, "msg": "no range", "details": "of x"}', b"", "no range: of x"),
        (b"", b"panic\n", "panic"),
        (b"[]", b"", "[]"),
        (b"", b"", "no error message"),
    ],
)
def test_cni_plugin_error_message_is_included_in_the_failure(stdout, stderr, said):
    assert cni.error_message("bridge", stdout, stderr) == f'plugin type="bridge" failed: {said}'
