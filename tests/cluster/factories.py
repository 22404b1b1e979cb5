"""Clusters as their users ask for them, and what is then run."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.node_record import JoinConfig, NodeRecord
from minik8s.cluster.directory.requested_settings import RequestedSettings
from minik8s.cluster.plan import components
from minik8s.cluster.processes.process_identity import find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SupervisorState


def wanted(name: str = "a", **options: object) -> RequestedSettings:
    return RequestedSettings(name=name, **options)


def plan_of(made: Cluster, directory: Path, **options: bool) -> dict[str, list[str]]:
    certificates = ClusterCertificates(made, directory / "pki")
    return {
        task.name: task.args for task in components.build_cluster_plan(made, directory, certificates, **options).tasks
    }


def joined() -> NodeRecord:
    """A machine that is a node of a cluster on another one."""
    terms = JoinConfig(
        servers=["10.45.255.254:20001"],
        gateway="192.0.2.1",
        network="10.44.0.0/15",
        pod_cidr="10.44.0.0/16",
        dns_ip="10.45.0.10",
    )
    return NodeRecord(url="https://192.0.2.1:6443", node="b", ip="192.0.2.2", pod_cidr="10.44.129.0/24", terms=terms)


@contextmanager
def running(directory: Path) -> Iterator[None]:
    """Lets a process stand for the supervisor of a cluster."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=directory) as process:
        state = SupervisorState(supervisor=find_process(process.pid), tasks=[])
        (directory / STATE_FILE).write_bytes(msgspec.json.encode(state))
        yield


def recorded(**fields: object) -> Cluster:
    """The record of a small cluster, without a directory."""
    ports = {"dns": 20001, "ingress": 20002, "ingress/https": 20003, "store-0/client": 20004}
    return Cluster(**{"name": "a", "stores": 1, "apiservers": 1, "nodes": 2, "network": 44, "ports": ports, **fields})
