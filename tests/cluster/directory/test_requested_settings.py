"""Records: sizes and names that are possible, addresses that stay and differ from the neighbours'."""

import os
import random
import re
import socket
import ssl
from contextlib import ExitStack
from ipaddress import ip_network
from itertools import islice
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.changes.node_objects import mark_change_finished
from minik8s.cluster.changes.node_patches import changed_node
from minik8s.cluster.directory import addresses, cluster
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import ExternalStore, NodeSettings, NodeTaint
from minik8s.cluster.directory.record_files import FORMAT, ClusterError
from minik8s.cluster.directory.requested_settings import reserve_new_store_member, resolve_settings
from minik8s.cluster.processes.process_identity import find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SupervisorState
from tests.cluster.factories import wanted
from tests.helpers.factories import node_document
from tests.helpers.ports import free_port


def test_new_cluster_defaults_to_three_stores_two_api_servers_and_two_nodes(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted())
    assert (made.stores, made.apiservers, made.nodes) == (3, 2, 2)
    assert cluster.load_cluster(tmp_path / "a") == made


@pytest.mark.parametrize(("nodes", "updates_nodes"), [(1, True), (2, False)])
def test_start_takes_the_taint_from_a_control_plane_that_is_left_alone(
    tmp_path: Path, nodes: int, updates_nodes: bool
) -> None:
    control_plane = NodeSettings(taints=[NodeTaint(key="node-role.kubernetes.io/control-plane", effect="NoSchedule")])
    resolve_settings(tmp_path / "a", wanted(node_settings=[control_plane, NodeSettings(), NodeSettings()]))
    mark_change_finished(tmp_path / "a")
    assert bool(resolve_settings(tmp_path / "a", wanted(nodes=nodes)).unfinished) == updates_nodes


def test_start_without_the_file_completes_the_labels_of_a_new_cluster(tmp_path: Path) -> None:
    labelled = NodeSettings(labels={"tier": "db"})
    resolve_settings(tmp_path / "a", wanted(node_settings=[labelled]))
    settings = wanted()
    earlier = [state.settings_of("node-0") for state in resolve_settings(tmp_path / "a", settings).possible_states]
    node = changed_node(node_document("node-0"), earlier, labelled, restates=settings.restates_nodes)
    assert node["metadata"]["labels"]["tier"] == "db"


def test_only_a_file_restates_the_nodes() -> None:
    assert wanted(node_settings=[NodeSettings()]).restates_nodes
    assert not wanted(nodes=3).restates_nodes


def test_an_engine_that_does_not_exist_is_refused_at_once(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="there is no engine 'docker'; there are process, oci, fake"):
        resolve_settings(tmp_path / "a", wanted(engine="docker"))
    assert not (tmp_path / "a").exists()


def test_every_listener_gets_a_distinct_port(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted())
    assert set(made.ports) == set(made.listeners())
    assert len(set(made.ports.values())) == len(made.ports)
    assert all(port in addresses.PORTS for port in own_ports(made))


def own_ports(made: Cluster) -> list[int]:
    """All but those of browsers, which each cluster has at an address of its own, if its user may."""
    return [port for port in made.ports.values() if port not in (80, 443)]


def test_ingress_uses_ports_80_and_443_unless_they_are_taken(tmp_path: Path) -> None:
    taken = free_port("0.0.0.0")
    with socket.socket() as other:
        other.bind(("0.0.0.0", taken))
        assert addresses.preferred_or_free_port("127.2.255.254", taken, (), 2) in addresses.PORTS
    assert addresses.preferred_or_free_port("127.2.255.254", taken, (), 2) == taken


def test_occupied_default_port_is_replaced_by_another_port() -> None:
    ip = "127.2.255.253"
    with socket.socket() as other:
        other.bind((ip, taken := addresses.find_free_port((), 2)))
        assert addresses.preferred_or_free_port(ip, taken, (), 2) != taken


def test_ingress_ports_change_if_they_were_taken_while_the_cluster_was_stopped(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted())
    with socket.socket() as other:
        other.bind((made.ingress_ip, made.ports["ingress"]))
        moved = resolve_settings(tmp_path / "a", wanted())
    assert {name for name in made.ports if made.ports[name] != moved.ports[name]} == {"ingress"}


@pytest.mark.usefixtures("planned_as_root")
def test_advertised_port_is_kept_even_if_it_is_in_use(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(engine="oci", advertise_address="192.0.2.1"))
    with socket.socket() as other:
        other.bind((made.ingress_ip, made.ports["advertised"]))
        assert resolve_settings(tmp_path / "a", wanted()).ports == made.ports


def test_saved_cluster_settings_are_kept_when_no_flags_are_given(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(stores=1, kubeconfig="/f"))
    assert resolve_settings(tmp_path / "a", wanted()) == made


def test_adding_nodes_keeps_the_network_and_existing_ports(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(nodes=1))
    grown = resolve_settings(tmp_path / "a", wanted(nodes=3))
    assert grown.network == made.network
    assert grown.ports.items() > made.ports.items()


def test_running_cluster_rejects_start_time_flags(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(nodes=1))
    state = SupervisorState(supervisor=find_process(os.getpid()), tasks=[])
    (tmp_path / "a" / STATE_FILE).write_bytes(msgspec.json.encode(state))
    for flags in ({"nodes": 2}, {"extra_config": {"proxy.log-level": "debug"}}):
        with pytest.raises(ClusterError, match="is running"):
            resolve_settings(tmp_path / "a", wanted(**flags))
    assert resolve_settings(tmp_path / "a", wanted(nodes=1)) == made
    assert resolve_settings(tmp_path / "a", wanted(kubeconfig="/f")).kubeconfig == "/f"


def test_clusters_share_neither_ports_nor_networks(tmp_path: Path) -> None:
    made = [resolve_settings(tmp_path / name, wanted(name), random.Random(1)) for name in ("a", "b", "c")]
    assert len({neighbour.network for neighbour in made}) == 3
    ports = [port for neighbour in made for port in own_ports(neighbour)]
    assert len(set(ports)) == len(ports)


def test_clusters_in_different_data_directories_share_no_port(tmp_path: Path) -> None:
    """As those of two test runs, whose data is in two places: only their networks tell them apart."""
    made = [resolve_settings(tmp_path / place / "a", wanted(), random.Random(seed)) for seed, place in enumerate("xyz")]
    assert len({found.network for found in made}) == 3
    ports = [port for found in made for port in own_ports(found)]
    assert len(set(ports)) == len(ports)


def test_port_and_network_allocation_skips_ports_and_networks_in_use() -> None:
    first = addresses.find_free_port(set(), 2)
    with socket.socket() as busy:
        busy.bind(("127.0.0.1", first))
        busy.listen()
        assert addresses.find_free_port(set(), 2) != first
    network = addresses.find_free_network_number(set(), random.Random(7))
    with addresses.reserve_host_wide_name(addresses.network_lock_name(network)):
        assert addresses.find_free_network_number(set(), random.Random(7)) != network


def test_reserved_network_is_not_given_to_another_cluster(tmp_path: Path) -> None:
    """As of two clusters that start at the same moment, and whose records are in two places."""
    with ExitStack() as promises:
        made = [resolve_settings(tmp_path / place / "a", wanted(), random.Random(1), promises) for place in "xy"]
        assert made[0].network != made[1].network


def test_pod_cidr_fits_many_simulated_nodes_and_overlaps_no_other_cluster(tmp_path: Path) -> None:
    small = [resolve_settings(tmp_path / f"small-{i}", wanted(), random.Random(i)) for i in range(5)]
    for nodes in (251, 1000, 10_000):
        directory = tmp_path / f"n{nodes}"
        made = resolve_settings(directory, wanted(nodes=nodes, engine="fake"), random.Random(1))
        pods = ip_network(made.pod_cidr)
        ranges = islice(pods.subnets(new_prefix=made.node_cidr_mask_size), nodes)
        last = list(ranges)[-1]
        assert last.num_addresses - 2 >= 110
        others = [made.node_ip(node) for node in made.node_names]
        others += [made.ingress_ip, made.gateway_cidr, made.load_balancer_cidr]
        networks = [ip_network(other) for other in others]
        assert len({str(network) for network in networks}) == nodes + 3
        assert all(network.network_address > last.broadcast_address for network in networks)
        assert not any(network.overlaps(ip_network(made.service_cidr)) for network in (pods, *networks))
        for other in small:
            assert not pods.overlaps(ip_network(other.pod_cidr))
            assert not ip_network(made.service_cidr).overlaps(ip_network(other.service_cidr))
        assert cluster.load_cluster(directory) == made


def test_the_ipv6_network_of_pods_limits_the_number_of_nodes(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="--nodes 4097: up to 4096 with --ip-families ipv4,ipv6"):
        resolve_settings(tmp_path / "a", wanted(nodes=4097, engine="fake", ip_families="ipv4,ipv6"))


def test_existing_cluster_cannot_grow_beyond_the_node_limit_of_its_pod_cidr(tmp_path: Path) -> None:
    resolve_settings(tmp_path / "a", wanted(nodes=250, engine="fake"))
    with pytest.raises(ClusterError, match=r"cluster a has pod networks for 250 nodes, not 251: .* minik8s down"):
        resolve_settings(tmp_path / "a", wanted(nodes=251))
    with pytest.raises(ClusterError, match="--nodes 251: from 0 to 250, or to 10000 with --engine fake"):
        resolve_settings(tmp_path / "b", wanted(nodes=251))


def test_nodes_flag_is_rejected_on_a_machine_that_joined_another_control_plane(tmp_path: Path) -> None:
    joined = msgspec.structs.replace(resolve_settings(tmp_path / "a", wanted(nodes=0)), machine="b")
    cluster.save_cluster(joined, tmp_path / "a")
    with pytest.raises(ClusterError, match="--nodes 2: this machine has joined the control plane of another one"):
        resolve_settings(tmp_path / "a", wanted(nodes=2))
    assert resolve_settings(tmp_path / "a", wanted(nodes=0)).nodes == 0


def test_exhaustion_of_ports_or_networks_is_reported() -> None:
    with pytest.raises(addresses.NoFreeAddressError):
        addresses.find_free_network_number(addresses.NETWORKS, random.Random(1))
    with pytest.raises(addresses.NoFreeAddressError):
        addresses.find_free_port(addresses.PORTS, 2)


@pytest.mark.parametrize(
    ("name", "size", "message"),
    [
        ("Bad", {}, "lower-case"),
        ("../x", {}, "lower-case"),
        ("a" * 41, {}, "up to 40"),
        ("a", {"stores": 0}, "--stores 0: from 1 to 7"),
        ("a", {"apiservers": 10}, "--apiservers 10"),
        ("a", {"nodes": -1}, "--nodes -1"),
        ("a", {"stores": 3, "store": ExternalStore(endpoints=["http://127.0.0.1:2379"])}, "--store-endpoints"),
    ],
)
def test_invalid_cluster_settings_are_rejected(tmp_path: Path, name: str, size: dict, message: str) -> None:
    with pytest.raises(ClusterError, match=message):
        resolve_settings(tmp_path / "d", wanted(name, **size))
    assert not (tmp_path / "d").exists()


def test_a_directory_whose_name_is_not_utf8_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="not UTF-8"):
        resolve_settings(tmp_path / "andr\udce9" / "a", wanted())


@pytest.mark.usefixtures("planned_as_root")
def test_control_plane_endpoint_can_be_added_later_and_reaches_certificates_and_join_data(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(engine="oci", advertise_address="192.0.2.1"))
    first = ClusterCertificates(made, tmp_path / "a/pki").apiserver_identity().cert_file.read_bytes()
    named = resolve_settings(tmp_path / "a", wanted(control_plane_endpoint="k8s.example"))
    assert named.advertised_url == f"https://k8s.example:{made.ports['advertised']}"
    assert resolve_settings(tmp_path / "a", wanted()) == named
    second = ClusterCertificates(named, tmp_path / "a/pki").apiserver_identity().cert_file.read_bytes()
    assert (b"k8s.example" in ssl.PEM_cert_to_DER_cert(first.decode())) is False
    assert (b"k8s.example" in ssl.PEM_cert_to_DER_cert(second.decode())) is True
    assert resolve_settings(tmp_path / "a", wanted(control_plane_endpoint="b:7443")).advertised_url == "https://b:7443"


@pytest.mark.parametrize("endpoint", ["https://k8s.example", "k8s.example:", "k8s.example:99999", "-a", "K8s", "a b"])
@pytest.mark.usefixtures("planned_as_root")
def test_control_plane_endpoint_must_be_host_or_host_port_and_needs_advertise_address(
    tmp_path: Path, endpoint: str
) -> None:
    with pytest.raises(ClusterError, match="use HOST or HOST:PORT"):
        options = {"engine": "oci", "advertise_address": "192.0.2.1", "control_plane_endpoint": endpoint}
        resolve_settings(tmp_path / "a", wanted(**options))
    with pytest.raises(ClusterError, match="needs --advertise-address"):
        resolve_settings(tmp_path / "a", wanted(control_plane_endpoint="k8s.example"))


@pytest.mark.usefixtures("planned_as_root")
def test_no_cloud_flag_is_rejected_for_an_existing_cluster_or_with_advertise_address(tmp_path: Path) -> None:
    resolve_settings(tmp_path / "a", wanted())
    with pytest.raises(
        ClusterError, match=r"cluster a was created with cloud controllers: .* minik8s down --name a .* --delete"
    ):
        resolve_settings(tmp_path / "a", wanted(no_cloud=True))
    with pytest.raises(ClusterError, match="--advertise-address cannot be used with --no-cloud"):
        resolve_settings(tmp_path / "b", wanted("b", no_cloud=True, engine="oci", advertise_address="192.0.2.1"))


def test_existing_cluster_cannot_switch_to_an_external_etcd(tmp_path: Path) -> None:
    resolve_settings(tmp_path / "a", wanted(stores=1))
    with pytest.raises(ClusterError, match="has its own store"):
        resolve_settings(tmp_path / "a", wanted(store=ExternalStore(endpoints=["http://127.0.0.1:2379"])))


def test_new_store_members_never_reuse_an_initial_name(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(stores=2))
    assert resolve_settings(tmp_path / "a", wanted(stores=3)) == made, "those of a running store are changed one by one"
    reserved, name = reserve_new_store_member(made, tmp_path / "a")
    assert (name, reserved.changing, reserved.store_names) == ("store-2", "store-2", made.store_names)
    grown = msgspec.structs.replace(reserved, members=["store-1", "store-2"], changing="")
    cluster.save_cluster(grown, tmp_path / "a")
    assert resolve_settings(tmp_path / "a", wanted()) == grown
    assert reserve_new_store_member(grown, tmp_path / "a")[1] == "store-3"


def test_cluster_json_of_a_newer_format_is_rejected_and_left_unchanged(tmp_path: Path) -> None:
    resolve_settings(tmp_path / "a", wanted())
    file = tmp_path / "a/cluster.json"
    file.write_text(later := file.read_text().replace(f'"format": {FORMAT}', '"format": 99'))
    with pytest.raises(ClusterError, match=rf"a/cluster\.json has format 99, and .* up to {FORMAT}: install"):
        resolve_settings(tmp_path / "a", wanted(nodes=5))
    assert file.read_text() == later


def test_corrupt_cluster_json_error_names_the_file(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    (tmp_path / "a/cluster.json").write_text("{")
    with pytest.raises(ClusterError, match=r"a/cluster\.json"):
        resolve_settings(tmp_path / "a", wanted())


def test_a_cluster_keeps_its_kubernetes_version(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(kubernetes_version="1.24"))
    assert made.kubernetes_version == "1.24"
    assert resolve_settings(tmp_path / "a", wanted()) == made
    assert resolve_settings(tmp_path / "a", wanted(kubernetes_version="1.36")).kubernetes_version == "1.36"


@pytest.mark.parametrize("version", ["1.14", "1.38", "1", "2.24", "latest", "1.24.x"])
def test_unsupported_kubernetes_version_error_names_the_supported_range(tmp_path: Path, version: str) -> None:
    with pytest.raises(ClusterError, match=re.escape(f"{version!r} is not a release")) as refused:
        resolve_settings(tmp_path / "a", wanted(kubernetes_version=version))
    assert "use 1.15 to 1.37" in str(refused.value)
