"""Containers that wait for other pods."""

from tests.why.cluster_states import UNREADY, ask, node, pod, service, workload


def test_first_pod_that_waits_for_its_peers_needs_another_pod_management_policy() -> None:
    container = "env: [{name: PEERS, value: 'db-0.db:80,db-1.db:80'}], readinessProbe: {tcpSocket: {port: 80}}"
    first = pod("db-0", container, "hostname: db-0, subdomain: db", UNREADY)
    peers = service("db", spec="clusterIP: None, publishNotReadyAddresses: true")
    documents = [*workload("StatefulSet", first, spec="replicas: 2, serviceName: db"), *peers, node()]
    diagnosis = ask(documents, {"db-0/c": "waiting for quorum: lookup db-1.db: no such host"})
    assert "podManagementPolicy" in diagnosis.advice
