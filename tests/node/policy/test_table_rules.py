"""The table for relays allows what the rules for the kernel allow."""

import itertools
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from minik8s.node.policy.allowed_traffic import pod_addresses
from minik8s.node.policy.built_in_services import BuiltInServices
from minik8s.node.policy.table_rules import build_policy_table, for_loopback_pods
from minik8s.node.policy_table import PolicedConnection, PolicyTable, read_policy_table
from tests.node.policy.factories import WEB, pod_at, policy
from tests.node.policy.random_cluster import ADDRESSES, NODE, PORTS, PROTOCOLS, RandomCluster
from tests.node.policy.tables import Tables

CLIENT, WEB_IP, DB_IP, SERVICE = "10.4.0.1", "10.4.0.2", "10.4.0.3", ("10.5.0.7", 80)


@pytest.mark.parametrize("seed", range(3))
def test_table_accepts_the_same_connections_as_nftables(seed):
    cluster = RandomCluster(seed)
    verdicts = set()
    for _ in range(150):
        cluster.change()
        addresses = [ip for pod in cluster.pods.values() for ip in pod_addresses(pod) if "." in ip]
        if len(addresses) != len(set(addresses)):
            continue
        kernel = Tables(cluster.script_rendered_anew())
        table = build_policy_table(
            cluster.policies.values(), cluster.pods.values(), cluster.namespaces, BuiltInServices()
        )
        remote = {ip for pod in cluster.pods.values() if pod.spec.nodeName != NODE for ip in pod_addresses(pod)}
        local = [ip for ip in ADDRESSES[:4] if ip not in remote]
        for client, server, protocol, port in itertools.product(local, local, PROTOCOLS, PORTS):
            is_allowed = table.allows_forwarding(PolicedConnection(client, (server, port), protocol))
            ends = ("Egress", client, server), ("Ingress", server, client)
            assert is_allowed == all(kernel.accepts(*end, protocol, port) for end in ends)
            verdicts.add(is_allowed)
    assert verdicts == {True, False}


def table_with(*pods) -> PolicyTable:
    servers = pod_at(WEB_IP, app="web"), pod_at(DB_IP, app="db")
    table = build_policy_table([policy(egress=[{"to": [WEB]}])], [*servers, *pods], {}, BuiltInServices())
    return replace(table, endpoints={"10.5.0.7:80/TCP": ((WEB_IP, 80), (DB_IP, 80))})


def test_pod_is_isolated_before_the_api_has_its_address():
    table = table_with(replace(pod_at(CLIENT), status=None))
    assert table.allows_outgoing(CLIENT, CLIENT, (WEB_IP, 80), "TCP")
    assert not table.allows_outgoing(CLIENT, CLIENT, (DB_IP, 80), "TCP")
    assert not table.allows_outgoing(CLIENT, CLIENT, SERVICE, "TCP")  # The proxy could choose the database.
    assert table_with(pod_at(CLIENT)).allows_outgoing(CLIENT, CLIENT, SERVICE, "TCP")


@pytest.mark.parametrize(
    ("excepted", "reaches_pods", "reaches_machine"),
    [(["10.0.0.0/8", "172.16.0.0/12"], False, False), (["10.244.0.0/16"], False, True), (["192.0.2.9/32"], True, True)],
)
def test_block_that_excepts_private_networks_excepts_their_places_on_loopback(
    excepted: list[str], reaches_pods: bool, reaches_machine: bool
) -> None:
    peers = [{"ipBlock": {"cidr": "0.0.0.0/0", "except": excepted}}]
    client, server = "127.2.0.2", "127.2.1.2"
    for rules in ({"egress": [{"to": peers}]}, {"ingress": [{"from": peers}]}):
        policies = [for_loopback_pods(policy(**rules))]
        table = build_policy_table(policies, [pod_at(client), pod_at(server)], {}, BuiltInServices())
        assert table.allows_outgoing(client, client, (server, 80), "TCP") == reaches_pods
        assert table.allows_outgoing(client, client, ("192.0.2.1", 80), "TCP")
        is_isolated = "egress" in rules and not reaches_machine
        assert table.allows_outgoing(client, client, ("127.0.0.1", 20053), "UDP") != is_isolated


def test_unknown_pod_has_no_connections():
    assert not table_with().allows_outgoing("new", CLIENT, (WEB_IP, 80), "TCP")
    assert not table_with().allows_incoming("new", PolicedConnection(WEB_IP, (CLIENT, 80), "TCP"))


def test_pod_with_host_network_is_not_isolated():
    assert table_with(pod_at(CLIENT, hostNetwork=True)).allows_outgoing(CLIENT, CLIENT, (DB_IP, 80), "TCP")


def test_annotation_of_a_mirror_does_not_open_another_pod():
    other = pod_at("10.4.0.9", "b")
    other.metadata.annotations = {"kubernetes.io/config.mirror": CLIENT}
    assert table_with(other).allows_outgoing(CLIENT, CLIENT, (DB_IP, 80), "TCP")
    assert not table_with(pod_at(CLIENT), other).allows_outgoing(CLIENT, CLIENT, (DB_IP, 80), "TCP")


def test_null_means_no_policies_and_a_damaged_one_allows_nothing(tmp_path: Path):
    file = tmp_path / "table"
    assert read_policy_table(file) is None
    file.write_bytes(b"null")
    assert read_policy_table(file) is None
    file.write_bytes(msgspec.json.encode(table_with()))
    assert read_policy_table(file) == table_with()
    file.write_bytes(b"{")
    assert not read_policy_table(file).allows_outgoing(DB_IP, DB_IP, (WEB_IP, 80), "TCP")
