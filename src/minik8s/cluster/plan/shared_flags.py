"""A cluster with its directory and certificates, and the flags that several of its components share."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.plan.tasks import Flags
from minik8s.cluster.processes.component_locks import leader_identity_path
from minik8s.kit.crypto.identity import Identity

# Shorter than upstream's 15/10/2 s, so that users wait less if a leader hangs. Nobody waits for one that has ended.
_LEASE: dict[str, object] = {
    "leader-elect-lease-duration": "10s",
    "leader-elect-renew-deadline": "7s",
    "leader-elect-retry-period": "500ms",
}


@dataclass(frozen=True, slots=True)
class SharedFlagBuilder:
    """A cluster's record, directory and certificates, and the flags that several of its components share."""

    cluster: Cluster
    directory: Path
    certificates: ClusterCertificates

    def node_addresses_flag(self, names: Iterable[str]) -> str:
        """Return nodes with their addresses, as the value of a flag."""
        cluster = self.cluster
        return ",".join(f"{cluster.registered_name(node)}={ip}" for node in names for ip in cluster.node_ips(node))

    def leader_election_flags(self, kind: str, instance: str = "") -> Flags:
        """Return the flags for leader election. Instances share the identity file, whose locks show which still run."""
        path = leader_identity_path(self.directory, kind)
        return _LEASE | {"leader-elect-identity-file": path, "leader-elect-instance": instance or kind}

    def api_client_flags(self, identity: Identity) -> Flags:
        """Return the flags of components that are clients of the API servers."""
        return {
            "server": self.cluster.api_servers,
            "certificate-authority": identity.ca_file,
            "client-certificate": identity.cert_file,
            "client-key": identity.key_file,
        }

    def listener_port(self, listener: str) -> int:
        """Return the port of a listener from the cluster's record."""
        return self.cluster.ports[listener]
