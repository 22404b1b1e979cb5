"""The record of a machine that has joined another machine's cluster as a node: node.json, instead of cluster.json."""

from pathlib import Path

import msgspec

from minik8s.cluster.directory.record_files import JOINED_RECORD, ClusterError, read_versioned_record
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.linux.durable_files import write_private_file
from minik8s.kit.process.advice import advised_command

RECORD = JOINED_RECORD


class JoinConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of a cluster that joining nodes need, from a ConfigMap in kube-system."""

    servers: list[str]  # the API servers' gRPC addresses
    gateway: str  # the first machine, through which `network` is reached
    network: str  # all of the cluster's addresses: pods, Services, the first machine's nodes
    pod_cidr: str
    dns_ip: str


class NodeRecord(msgspec.Struct, frozen=True, kw_only=True):
    """The record of a node that has joined a cluster."""

    format: int = 3
    url: str  # the URL of the API with which the node joined
    node: str
    ip: str
    pod_cidr: str
    terms: JoinConfig
    extra_config: dict[str, str] = {}  # as in Cluster, for the components on this machine
    # HOST:PORT/GRPCPORT of all API servers at the time of joining; empty: use those in `terms`.
    apiservers: list[str] = []


def load(directory: Path) -> NodeRecord | None:
    """Read the record in a directory. Returns None if there is none. Raises ClusterError if it is damaged or from a
    later release."""
    return read_versioned_record(directory / RECORD, NodeRecord)


def save(joined: NodeRecord, directory: Path) -> None:
    """Write the record. Raises OSError."""
    write_private_file(directory / RECORD, msgspec.json.format(msgspec.json.encode(joined), indent=2) + b"\n")


def update_extra_config(joined: NodeRecord, extra_config: dict[str, str], directory: Path) -> NodeRecord:
    """Change the user's flags in the record. Raises ClusterError while the node is running, OSError."""
    if extra_config == joined.extra_config:
        return joined
    if is_running(directory):
        remedy = f"{advised_command(directory, 'down')}, then join again"
        raise ClusterError(f"node {joined.node} is running; these flags take effect when it starts: {remedy}")
    configured = msgspec.structs.replace(joined, extra_config=extra_config)
    save(configured, directory)
    return configured


def node_client_identity(directory: Path) -> Identity:
    """Return the client certificate of this node for the API. The kubelet renews it."""
    pki = directory / "pki"
    client = pki / "kubelet-client-current.pem"
    return Identity(client, client, pki / "ca.crt")
