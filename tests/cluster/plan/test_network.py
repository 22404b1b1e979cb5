"""The networks of nodes that run containers: what `ip` is told, and what comes of it."""

import os
import random
import shutil
import subprocess
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.cluster.directory.addresses import find_free_network_number, has_ipv6, host_route_destinations
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.plan.network import plan_network_namespaces, pod_cni_config
from minik8s.cluster.processes.namespaces import HOST, NetworkNamespace, NetworkNamespaces, call_in_network_namespace
from minik8s.kit.crypto.csr_signing import certificate_alt_names
from minik8s.kit.process.errors import StartError

CLUSTER = Cluster(name="a", stores=1, apiservers=1, nodes=2, network=4, ports={}, engine="oci")


def test_nodes_share_a_bridge_and_have_routes_to_all_pods() -> None:
    switch, first, _, host = plan_network_namespaces(CLUSTER)
    assert switch.commands == [
        "link add br0 type bridge",
        "link set br0 up",
        "link add host type veth peer name m8s-4 netns {host}",
        "link set host master br0 up",
        "link add node-0 type veth peer name eth0 netns {node-0}",
        "link set node-0 master br0 up",
        "link add node-1 type veth peer name eth0 netns {node-1}",
        "link set node-1 master br0 up",
    ]
    assert first.commands == [
        "link set lo up",
        "link set eth0 address 02:00:0a:05:ff:01",
        "addr add 10.5.255.1/24 dev eth0",
        "link set eth0 up",
        "route add default via 10.5.255.254",
        "route add 10.4.1.0/24 via 10.5.255.2",
        "route add local 127.4.255.254/32 dev lo src 10.5.255.1",
        "route add local 127.4.253.0/24 dev lo src 10.5.255.1",
    ]
    assert host.commands == [
        "addr add 10.5.255.254/24 dev m8s-4",
        "link set m8s-4 up",
        "addr add 10.5.255.253/24 dev m8s-4",
        "route add local 10.5.251.0/24 dev m8s-4",
        "route add 10.4.0.0/24 via 10.5.255.1",
        "route add 10.4.1.0/24 via 10.5.255.2",
        "route add 10.5.0.0/17 via 10.5.255.1",
        "route add 10.5.254.0/24 via 10.5.255.1",
    ]


def test_rootless_cluster_has_egress_and_forwards_requested_ports() -> None:
    ports = {"egress": 7, "egress/health": 8, "store-0/client": 9, "apiserver-0/rest": 10, "kubelet-node-0/health": 11}
    cluster = replace(CLUSTER, is_rootless=True, ports=ports | {"ingress": 12, "proxy/health": 13})
    outside, *_, host = plan_network_namespaces(cluster)
    assert "addr add 10.5.253.2/30 dev host" in outside.commands
    assert "redirect to :7" in outside.rules
    assert not [command for command in host.commands if command.startswith("route add 127.")]
    assert host.commands[-1] == "route add default via 10.5.253.2"
    assert cluster.api_url == "https://127.0.0.1:10"
    assert cluster.forwards() == {
        "127.0.0.1:9": "127.0.0.1:9",
        "127.0.0.1:10": "10.5.255.254:10",
        "127.4.255.254:12": "127.4.255.254:12",
        "127.0.0.1:13": "127.0.0.1:13",
    }


def test_rootless_cluster_forwards_the_address_that_flags_give_the_ingress_controller() -> None:
    flags = {"ingress.bind-address": "127.0.0.1", "ingress.http-port": "8080"}
    cluster = replace(CLUSTER, is_rootless=True, ports={"ingress": 12, "ingress/https": 13}, extra_config=flags)
    assert cluster.forwards() == {"127.0.0.1:8080": "127.0.0.1:8080", "127.0.0.1:13": "127.0.0.1:13"}


def test_nodes_send_packets_for_a_gateway_to_its_address_for_pods() -> None:
    _, node, *_ = plan_network_namespaces(CLUSTER)
    difference = node.rules.partition("ip daddr 127.4.253.0/24 dnat to ip daddr xor ")[2].split()[0]
    assert IPv4Address(int(IPv4Address("127.4.253.7")) ^ int(IPv4Address(difference))) == IPv4Address("10.5.251.7")


def test_pods_have_addresses_of_their_node() -> None:
    links, _ = pod_cni_config(CLUSTER.node_pod_cidr("node-1"), Path("/s"))["plugins"]
    assert links["type"] == "ptp"
    assert links["ipam"]["ranges"] == [[{"subnet": "10.4.1.0/24"}]]


def test_nodes_and_pods_can_have_addresses_of_both_families() -> None:
    cluster = replace(CLUSTER, has_ipv6=True)
    _, first, _, host = plan_network_namespaces(cluster)
    assert first.commands[-3:] == [
        "addr add fd6d:3873:4:fffe::1/64 dev eth0 nodad",
        "route add ::/0 via fd6d:3873:4:fffe::ffff",
        "route add fd6d:3873:4:1::/64 via fd6d:3873:4:fffe::2",
    ]
    assert first.settings["net/ipv6/conf/all/forwarding"] == "1"
    assert host.commands[-6:] == [
        "addr add fd6d:3873:4:fffe::ffff/64 dev m8s-4 nodad",
        "addr add fd6d:3873:4:fffe::fffe/64 dev m8s-4 nodad preferred_lft 0",
        "route add fd6d:3873:4::/64 via fd6d:3873:4:fffe::1",
        "route add fd6d:3873:4:1::/64 via fd6d:3873:4:fffe::2",
        "route add fd6d:3873:4:ffff::/108 via fd6d:3873:4:fffe::1",
        "route add fd6d:3873:4:fffd::/112 via fd6d:3873:4:fffe::1",
    ]
    links, _ = pod_cni_config(cluster.node_pod_cidrs("node-1"), Path("/s"))["plugins"]
    assert links["ipam"]["ranges"] == [[{"subnet": "10.4.1.0/24"}], [{"subnet": "fd6d:3873:4:1::/64"}]]
    assert links["ipam"]["routes"] == [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]


@pytest.mark.parametrize(
    ("options", "why"),
    [({"engine": "process"}, "needs nodes with networks"), ({"advertise_address": "192.0.2.1"}, "join with IPv4")],
)
@pytest.mark.usefixtures("planned_as_root")
def test_dual_stack_is_rejected_with_the_process_engine_or_an_advertise_address(
    tmp_path: Path, options: dict[str, object], why: str
) -> None:
    with pytest.raises(ClusterError, match=why):
        settings = {"engine": "oci", "ip_families": "ipv4,ipv6"} | options
        resolve_settings(tmp_path / "a", RequestedSettings(name="a", **settings))


@pytest.mark.parametrize(("content", "expected"), [("0\n", True), ("1\n", False), (None, False)])
def test_ipv6_can_be_disabled_or_missing(tmp_path: Path, content: str | None, expected: bool) -> None:
    switch = tmp_path / "disable_ipv6"
    if content:
        switch.write_text(content)
    assert has_ipv6(switch) is expected


def test_a_cluster_keeps_its_ip_families(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", RequestedSettings(name="a", engine="fake", ip_families="ipv4,ipv6"))
    assert made.has_ipv6
    assert resolve_settings(tmp_path / "a", RequestedSettings(name="a")) == made
    with pytest.raises(
        ClusterError, match=r"cluster a has the IP families ipv4,ipv6, not ipv4: .* minik8s down --name a"
    ):
        resolve_settings(tmp_path / "a", RequestedSettings(name="a", ip_families="ipv4"))


def test_networks_routed_elsewhere_on_this_machine_are_skipped(tmp_path: Path) -> None:
    table = tmp_path / "route"
    lines = ["Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT"]
    for destination, mask in (("00000000", "00000000"), ("0000000A", "000000FF"), ("0001070A", "00FFFFFF")):
        lines.append(f"eth0 {destination} 00000000 1 0 0 0 {mask} 0 0 0")
    table.write_text("\n".join(lines))
    assert list(map(str, host_route_destinations(table))) == ["10.7.1.0/24"]
    rng = random.Random(1)
    found = {find_free_network_number(set(range(8, 254, 2)), rng, host_route_destinations(table)) for _ in range(50)}
    assert found == {2, 4}


def test_engine_of_an_existing_cluster_cannot_be_changed(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", RequestedSettings(name="a", engine="oci"))
    assert resolve_settings(tmp_path / "a", RequestedSettings(name="a")) == made
    with pytest.raises(
        ClusterError, match=r"cluster a has the engine oci, not process: .* minik8s down --name a .* --delete"
    ):
        resolve_settings(tmp_path / "a", RequestedSettings(name="a", engine="process"))


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"engine": "process"}, "--advertise-address needs --engine oci"),
        ({"advertise_address": "first"}, "--advertise-address: Expected 4 octets in 'first'"),
        ({"advertise_address": "127.0.0.1"}, "must be an address at which other machines reach this one"),
        ({"nodes": 129}, "up to 128 if other machines can join"),
    ],
)
@pytest.mark.usefixtures("planned_as_root")
def test_joining_needs_a_reachable_advertise_address(tmp_path: Path, options: dict[str, object], why: str) -> None:
    with pytest.raises(ClusterError, match=why):
        resolve_settings(
            tmp_path / "a", RequestedSettings(name="a", **{"engine": "oci", "advertise_address": "192.0.2.1"} | options)
        )


@pytest.mark.usefixtures("planned_as_root")
def test_advertise_address_is_in_the_certificate_and_is_kept(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", RequestedSettings(name="a", engine="oci", advertise_address="192.0.2.1"))
    names = certificate_alt_names(
        ClusterCertificates(made, tmp_path / "pki").apiserver_identity().cert_file.read_bytes()
    )
    assert {"192.0.2.1", made.host_ip, "127.0.0.1"} <= names
    assert resolve_settings(tmp_path / "a", RequestedSettings(name="a")) == made
    with pytest.raises(ClusterError, match=r"cluster a has the address 192.0.2.1, not 192.0.2.9"):
        resolve_settings(tmp_path / "a", RequestedSettings(name="a", advertise_address="192.0.2.9"))


@pytest.mark.skipif(os.getuid() != 0 or not shutil.which("ip"), reason="needs root and iproute2")
def test_network_namespaces_exist_while_a_process_holds_them() -> None:
    made = NetworkNamespaces()
    try:
        pair = NetworkNamespace(name="a", commands=["link add x type veth peer name y netns {b}"])
        made.create_namespaces(
            [pair, NetworkNamespace(name="b", settings={"net/ipv4/ip_forward": "1"}, commands=["link set y up"])]
        )
        for name, link in (("a", "x"), ("b", "y")):
            command = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{made.fds[name]}", "ip", "-br", "link"]
            assert f"{link}@" in subprocess.run(command, capture_output=True, text=True, check=True).stdout
        with pytest.raises(
            StartError, match=r"cannot set up the network of host: .*No such device: .link set nonesuch up"
        ):
            NetworkNamespaces().create_namespaces([NetworkNamespace(name=HOST, commands=["link set nonesuch up"])])
    finally:
        for fd in made.fds.values():
            os.close(fd)
    assert call_in_network_namespace(os.getpid(), lambda: "here") == "here"
