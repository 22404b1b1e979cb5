"""Issues the certificates of a cluster (Kubernetes, store, front proxy), and its key for ServiceAccount tokens.

The store has its own certificate authority, as with kubeadm: a certificate for the API must not give access to the
store.
"""

import errno
import ipaddress
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from msgspec.structs import replace

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.private_file_batch import private_file_batch
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.kit.crypto import jws
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.linux.durable_files import write_private_file

ADMINISTRATOR = "kubernetes-admin"
"""The user of the kubeconfig that `up` writes."""
FRONT_PROXY = "front-proxy-client"
"""The user whom extension API servers trust as front proxy."""
METRICS_USER = "system:metrics-server"
SIMULATION_USER = "system:minik8s:simulation"
"""The user who creates the nodes and volumes of a realistic simulation."""
METRICS_SERVER_NAME = "metrics-server.kube-system.svc"  # in its certificate
AUTHORITIES = ("ca.crt", "ca.key", "etcd-ca.crt", "etcd-ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key")
"""The files from which all others can be created again."""
_WRITERS = 8  # threads that write certificates
_BATCH_ABOVE_NODES = 1000  # For fewer, a sync of each file is faster than one that waits for other programs' files.
_LOOPBACK = ("127.0.0.1", "localhost")
_USERS = {
    # File: the user its certificate names (the API server's authorization knows them).
    "scheduler": "system:kube-scheduler",
    "controllers": "system:kube-controller-manager",
    "cloud": "system:cloud-controller-manager",
    "proxy": "system:kube-proxy",
    "dns": "system:coredns",
    "policy": "system:minik8s:policy",
    "ingress": "system:minik8s:ingress",
    "volume-reader": "system:minik8s:volume-reader",
    "metrics": METRICS_USER,
}


def is_component_user(user: str) -> bool:
    """Whether a user of the API is a component of the cluster."""
    return user.startswith("system:node:") or user in ("system:apiserver", SIMULATION_USER) or user in _USERS.values()


class ClusterCertificates:
    """The certificates of a cluster in `directory`. Each is issued when it is first used. Raises OSError.

    Once the cluster has run, only `issue_all` creates a CA, or replaces the certificates with which commands read.
    """

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._cluster = cluster
        self.directory = directory
        has_run = (directory.parent / LOCK_FILE).exists()
        self._open_authorities(may_create=not has_run)

    def _open_authorities(self, *, may_create: bool) -> None:
        self._may_create = may_create
        self._kubernetes_ca = CertificateAuthority(self.directory, "ca", may_create=may_create)
        runs_own_store = not self._cluster.has_external_store
        self._etcd_ca = (
            CertificateAuthority(self.directory, "etcd-ca", may_create=may_create) if runs_own_store else None
        )

    def _check_is_issued(self, name: str) -> None:
        for file in (self.directory / f"{name}.crt", self.directory / f"{name}.key"):
            if not self._may_create and not file.exists():
                remedy = "it is missing: put it back, or stop the cluster and start it again"
                raise FileNotFoundError(errno.ENOENT, remedy, str(file))

    def issue_all(self) -> None:
        """Issue all certificates that are missing, in several threads: each file is synced to the disk."""
        self._open_authorities(may_create=True)
        self._kubernetes_ca.check_can_sign()  # The controllers need its key.
        self.front_proxy_identity()  # First, as the certificate of the metrics server needs the same CA.
        tasks: list[Callable[[], object]] = [
            self.service_account_key,
            self.admin_identity,
            self.apiserver_identity,
            self.kubelet_client_identity,
            self.store_client_identity,
            self.metrics_server_identity,
        ]
        tasks += [partial(self.store_member_identity, name) for name in self._cluster.store_names]
        tasks += [partial(self.component_identity, name) for name in _USERS]
        if len(self._cluster.node_names) > _BATCH_ABOVE_NODES:
            with private_file_batch(self.directory) as write:
                for name in self._cluster.node_names:
                    self.node_identity(name, write=write)
        else:
            tasks += [partial(self.node_identity, name) for name in self._cluster.node_names]

        with ThreadPoolExecutor(_WRITERS) as threads:
            futures = [threads.submit(task) for task in tasks]
            for future in futures:
                future.result()

    def admin_identity(self) -> Identity:
        """Return the administrator's client certificate, for kubeconfigs and for the gRPC clients of users."""
        self._check_is_issued("admin")
        return self._kubernetes_ca.issue("admin", user=ADMINISTRATOR, groups=["system:masters"], is_pkcs8=True)

    def named_admin_identity(self, user: str) -> Identity:
        """Return the client certificate of another administrator, whose requests the log shows under this name."""
        return self._kubernetes_ca.issue(f"admin-{user}", user=user, groups=["system:masters"])

    def apiserver_identity(self) -> Identity:
        """Return the serving certificate of all API servers, as clients reach them under the same names."""
        cluster = self._cluster
        first_service_ip = str(ipaddress.ip_network(cluster.service_cidr)[1])
        hosts = [*_LOOPBACK, cluster.host_ip, first_service_ip]
        hosts += ["kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"]
        if cluster.advertise_address:
            # Load balancers forward connections of other machines' clients to `edge_ip`.
            hosts += [cluster.advertise_address, cluster.edge_ip]
        # If the API servers of another machine are down, its load balancer uses those of this machine.
        hosts += [urlsplit(member.client).hostname or "" for member in cluster.others.values()]
        hosts.append(cluster.control_plane_endpoint.partition(":")[0])
        hosts += cluster.certificate_names
        unique_hosts = [host for host in dict.fromkeys(hosts) if host]
        return self._kubernetes_ca.issue("apiserver", user="kube-apiserver", hosts=unique_hosts)

    def kubelet_client_identity(self) -> Identity:
        """Return the client certificate with which API servers connect to kubelets.

        A default binding gives its user the role system:kubelet-api-admin. Kubelets up to 0.3.0 know the same name.
        """
        return self._kubernetes_ca.issue("apiserver-kubelet-client", user="kube-apiserver-kubelet-client")

    def front_proxy_identity(self) -> Identity:
        """Return the client certificate with which API servers connect to extension API servers. It has its own CA."""
        return CertificateAuthority(self.directory, "front-proxy-ca").issue("front-proxy-client", user=FRONT_PROXY)

    def metrics_server_identity(self) -> Identity:
        """Return the serving certificate of the metrics server, with the CA of its clients."""
        issued = self._kubernetes_ca.issue("metrics-server", user="metrics-server", hosts=[METRICS_SERVER_NAME])
        return replace(issued, ca_file=self.front_proxy_identity().ca_file)

    def ca_certificate_and_key(self) -> tuple[Path, Path]:
        """Return certificate and key of the CA that issues client certificates for the API."""
        return self._kubernetes_ca.cert_file, self._kubernetes_ca.key_file

    def service_account_key(self) -> Path:
        """Return the key that signs ServiceAccount tokens. All API servers and controllers share it."""
        file = self.directory / "sa.key"
        if not file.exists():
            write_private_file(file, jws.generate_private_key())
        return file

    def store_client_identity(self) -> Identity | None:
        """Return the client certificate with which API servers connect to the store; None for an external etcd without
        TLS."""
        if self._etcd_ca:  # The gRPC clients of users get it, too.
            self._check_is_issued("apiserver-etcd-client")
            return self._etcd_ca.issue("apiserver-etcd-client", user="kube-apiserver-etcd-client", is_pkcs8=True)
        external = self._cluster.store
        if external and external.ca_file:
            return Identity(Path(external.cert_file), Path(external.key_file), Path(external.ca_file))
        return None

    def store_member_identity(self, name: str) -> Identity:
        """Return a store member's certificate for clients and peers. Peers check that it contains the member's name."""
        assert self._etcd_ca is not None, "a given etcd has its own certificates"
        return self._etcd_ca.issue(name, user=name, hosts=dict.fromkeys([*_LOOPBACK, self._cluster.store_ip]))

    def component_identity(self, name: str) -> Identity:
        """Return the client certificate of a component that is not a node."""
        return self._kubernetes_ca.issue(name, user=_USERS[name])

    def control_plane_node_identity(self) -> Identity:
        """Return the kubelet's serving certificate on a machine of the control plane. No controller would approve it,
        as an API server has the same address.
        """
        machine = self._cluster.machine
        ip = self._cluster.advertise_address
        hosts = [machine, ip, *_LOOPBACK]
        return self._kubernetes_ca.issue(
            "own-node", user=f"system:node:{machine}", groups=["system:nodes"], hosts=hosts
        )

    def node_identity(self, name: str, *, write: Callable[[Path, bytes], None] | None = None) -> Identity:
        """Return a kubelet's certificate, as client and as server. `write` is as for `CertificateAuthority.issue`."""
        registered_name = self._cluster.registered_name(name)
        hosts = [registered_name, self._cluster.node_ip(name), *_LOOPBACK]
        return self._kubernetes_ca.issue(
            name, user=f"system:node:{registered_name}", groups=["system:nodes"], hosts=hosts, write=write
        )
