"""Which cuts and delays are refused, because they would hit nothing."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import RemoteStoreMember
from minik8s.cluster.faults.client_relay import named_client
from minik8s.cluster.faults.faults import ClusterFaultInjector
from minik8s.cluster.faults.ineffective_faults import why_ineffective
from minik8s.cluster.faults.outage import FaultError

CLUSTER = Cluster(name="a", stores=1, apiservers=2, nodes=2, network=2, ports={"store-0/client": 1})
SIMULATED = replace(CLUSTER, engine="fake")
ADVERTISED = replace(CLUSTER, advertise_address="192.0.2.1")


@pytest.mark.parametrize(
    ("cluster", "targets", "peers", "reason"),
    [
        (CLUSTER, ["store-0"], ["store-0"], "the store's only member"),
        (CLUSTER, ["runtime-node-0"], ["kubelet-node-0", "apiserver-0"], "no TCP connection leads from runtime-node-0"),
        (CLUSTER, ["egress"], ["dns"], "no TCP connection leads from egress"),
        (CLUSTER, ["operator"], ["apiserver-0"], "use loadbalancer"),
        (ADVERTISED, ["scheduler"], ["apiserver-0", "apiserver-1"], "use loadbalancer"),
        (SIMULATED, ["node-0"], ["apiserver-0"], "from all API servers"),
    ],
)
def test_fault_that_would_affect_no_connection_is_refused_with_targets_and_peers_in_either_order(
    cluster: Cluster, targets: list[str], peers: list[str], reason: str
) -> None:
    assert reason in why_ineffective(cluster, targets, peers, clients=["operator"])
    assert reason in why_ineffective(cluster, peers, targets, clients=["operator"])


@pytest.mark.parametrize(
    ("cluster", "targets", "peers"),
    [
        (CLUSTER, ["store-0"], ["store-0", "apiserver-0"]),
        (CLUSTER, ["runtime-node-0", "kubelet-node-0"], ["apiserver-0"]),
        (CLUSTER, ["operator"], ["loadbalancer"]),
        (replace(CLUSTER, apiservers=1), ["operator"], ["apiserver-0"]),
        (ADVERTISED, ["apiserver-0"], ["store-0"]),
        (ADVERTISED, ["apiserver-0"], ["scheduler", "loadbalancer"]),
        (SIMULATED, ["node-0"], ["apiserver-0", "apiserver-1"]),
    ],
)
def test_fault_of_existing_connections_is_accepted(cluster: Cluster, targets: list[str], peers: list[str]) -> None:
    assert why_ineffective(cluster, targets, peers, clients=["operator"]) == ""


def test_no_connection_has_faults_in_a_control_plane_of_several_machines(tmp_path: Path) -> None:
    remote = RemoteStoreMember(peer="https://192.0.2.2:1", client="https://192.0.2.2:2")
    cluster = replace(ADVERTISED, others={"store-b-0": remote})
    faults = ClusterFaultInjector(cluster, tmp_path)
    for fault in (
        faults.keep_partitioned("leader"),
        faults.keep_delayed("apiserver-0", 1.0),
        faults.keep_paused("links"),
        faults.killed("links"),
        named_client(cluster, tmp_path, "operator"),
    ):
        with pytest.raises(FaultError, match="several machines"), fault:
            pass
