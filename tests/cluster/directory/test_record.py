"""What follows from the record of a cluster: its history, and who serves each published port."""

import pytest

from minik8s.cluster.directory.record import PublishedPort
from tests.cluster.factories import recorded

INGRESS = PublishedPort("127.0.0.1", 8080, 80)
NODE_PORT = PublishedPort("127.0.0.1", 8081, 30080)
MAPPED = PublishedPort("127.0.0.1", 8082, 9000, node="node-0")
MAPPED_INGRESS = PublishedPort("127.0.0.1", 8083, 443, node="node-0")
MAPPED_UDP = PublishedPort("127.0.0.1", 8084, 443, node="node-0", protocol="UDP")


@pytest.mark.parametrize(
    ("fields", "has_history", "logs_requests"),
    [
        ({}, False, False),
        ({"has_fault_injection": True}, True, True),
        ({"has_fault_injection": True, "history_bytes": 0}, False, True),
        ({"history_bytes": 1}, True, True),
    ],
)
def test_requests_are_logged_for_faults_and_for_a_history(fields, has_history, logs_requests):
    cluster = recorded(**fields)
    assert (cluster.history_limit > 0, cluster.logs_requests) == (has_history, logs_requests)


def test_each_published_port_has_one_server():
    cluster = recorded(published_ports=[INGRESS, NODE_PORT, MAPPED, MAPPED_INGRESS])
    assert cluster.published_ingress_ports == [INGRESS]
    assert cluster.published_node_ports == [NODE_PORT]
    assert cluster.mapped_ports == [MAPPED, MAPPED_INGRESS]
    assert [port.setting.split()[0] for port in (INGRESS, MAPPED)] == ["--publish", "extraPortMappings"]


def test_ingress_listens_at_the_first_mapped_tcp_port_that_is_not_bound_to_all_addresses():
    everywhere = PublishedPort("0.0.0.0", 8085, 443, node="node-0")
    later = PublishedPort("127.0.0.1", 8086, 443, node="node-1")
    cluster = recorded(published_ports=[MAPPED, MAPPED_UDP, everywhere, MAPPED_INGRESS, later])
    assert cluster.effective_ports == cluster.ports | {"ingress/https": MAPPED_INGRESS.port}


@pytest.mark.parametrize(
    ("fields", "has_proxy"),
    [
        ({"published_ports": [INGRESS]}, False),
        ({"published_ports": [NODE_PORT]}, True),
        ({"published_ports": [MAPPED]}, True),
        ({"open_ports": [5432]}, True),
        ({"advertise_address": "192.0.2.1"}, True),
        ({"published_ports": [MAPPED], "is_rootless": True}, False),
    ],
)
def test_machine_with_routes_to_its_nodes_needs_a_proxy_only_to_relay_ports(fields, has_proxy):
    assert recorded(engine="oci", **fields).has_proxy_for_nodes == has_proxy
