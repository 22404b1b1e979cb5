"""The resources that the containers of a pod share: namespaces, /dev/shm, network and files in /etc.

The sandbox's directory contains:

    ns/net, ns/ipc, ns/uts          its namespaces, except for those that it shares with the node
    ns/user                         with the engine `process`: the user namespace that owns them
    shm                             /dev/shm, for the IPC namespace
    hosts, hostname, resolv.conf    files in /etc
    cni.json                        its network attachment (network.py)
    pause/                          the process that keeps a shared PID namespace (pause.py)

Each step can be undone separately, so a start that failed or was interrupted is cleaned up like any other sandbox.
"""

import os
import socket
from pathlib import Path

from minik8s.kit.linux import kernel
from minik8s.kit.netlink import link_settings
from minik8s.node.runtime.engines.limits import cgroup
from minik8s.node.runtime.engines.limits.cgroup import CGROUP_PARENT
from minik8s.node.runtime.engines.oci import cni, etc_files, namespaces, pause
from minik8s.node.runtime.engines.oci.cni import CniError, PodAttachment
from minik8s.node.runtime.engines.oci.mounts import SHARED_MEMORY
from minik8s.node.runtime.engines.oci.network import CniNetworkManager
from minik8s.node.runtime.engines.oci.runc import Runc
from minik8s.node.runtime.errors import operation_failed
from minik8s.node.runtime.state import RuntimeStateStore
from minik8s.wire.cri.api_pb2 import NamespaceMode, PodSandboxConfig, Protocol

_GROUP_MAX = 2**31 - 1


def shared_memory_directory(state: RuntimeStateStore, sandbox_id: str) -> Path:
    """Returns where the /dev/shm of a sandbox is mounted, if it has one."""
    return state.sandbox_directory(sandbox_id) / "shm"


class OciSandbox:
    """The shared resources of one pod. The constructor does nothing; other methods may block."""

    def __init__(self, sandbox_id: str, home: Path, config: PodSandboxConfig, *, has_own_users: bool = False) -> None:
        """With `has_own_users`, the pod shares only the network with its node, whose /dev/shm is the machine's."""
        self._has_own_users = has_own_users
        options = config.linux.security_context.namespace_options
        # Whether the pod has a namespace of its own for the network, for IPC, and for the processes of all containers.
        self.has_network = options.network != NamespaceMode.NODE
        self._has_ipc = options.ipc != NamespaceMode.NODE or has_own_users
        self._has_pid = options.pid == NamespaceMode.POD
        self.id = sandbox_id
        self.home = home
        self.config = config
        self.cgroup_parent = cgroup.expand_slice_path(config.linux.cgroup_parent) or CGROUP_PARENT
        self._has_hostname = self.has_network or bool(config.hostname)
        self.hostname = config.hostname or socket.gethostname()

    def start(self, network: CniNetworkManager) -> tuple[str, ...]:
        """Creates the resources and returns the pod's addresses. Raises CriCallError, OSError.

        Call `stop` after a failure, too.
        """
        self._create_namespaces()

        addresses: tuple[str, ...] = ()
        if self.has_network:
            try:
                addresses = network.attach_pod(self._network_attachment(), self.home / "cni.json")
            except CniError as error:
                raise operation_failed(f"failed to setup network for sandbox {self.id}: {error}") from error
        self._write_etc_files(addresses)
        return addresses

    def prepare_for_runc(self, runc: Runc) -> None:
        """Creates the parent of cgroups, and the pause container if the pod has one. Raises CriCallError, OSError."""
        is_below_own_cgroup = f"{self.cgroup_parent}/".startswith(f"{CGROUP_PARENT}/")
        if is_below_own_cgroup and kernel.may_create_cgroups():
            cgroup.create_weighted_cgroup(CGROUP_PARENT, os.cpu_count() or 1)
        if self._has_pid:
            group = f"{self.cgroup_parent}/{self.id}" if kernel.may_create_cgroups() else ""
            pause.start(runc, self.id, self.home / "pause", group)

    def stop_pause_container(self, runc: Runc) -> None:
        """Ends the pause container, if the pod has one. Raises CriCallError."""
        if self._has_pid:
            pause.stop(runc, self.id, self.home / "pause")

    def has_lost_pause_container(self) -> bool:
        """Returns whether the pod needs a pause container that does not run."""
        return self._has_pid and not pause.is_running(self.home / "pause")

    def stop(self, network: CniNetworkManager) -> None:
        """Removes all existing resources. Raises CriCallError, OSError; it can be called again then."""
        try:
            network.detach_pod(self._network_attachment(has_bandwidth=False), self.home / "cni.json")
        except CniError as error:
            raise operation_failed(f"failed to destroy network for sandbox {self.id}: {error}") from error
        kernel.unmount(self.home / "shm")
        namespaces.remove(self.home / "ns")

    def exists(self) -> bool:
        """Returns whether the sandbox has its namespaces. After a reboot only files are left."""
        return namespaces.namespaces_exist(self.home / "ns")

    def check_network(self, network: CniNetworkManager) -> None:
        """Raises CniError if the pod has lost its network."""
        network.check_pod(self._network_attachment(), self.home / "cni.json")

    def namespace_paths(self) -> dict[str, str]:
        """Returns the namespaces that containers join, by their names in the OCI runtime specification."""
        paths = {}
        for kind, file_name in {"ipc": "ipc", "uts": "uts", "network": "net"}.items():
            path = self.home / "ns" / file_name
            if path.exists():
                paths[kind] = str(path)
        if self._has_pid:
            paths["pid"] = pause.pid_namespace_path(self.home / "pause")
        return paths

    def etc_files(self) -> dict[str, str]:
        """Returns the pod's files: path in the container → path on the host."""
        shared = {f"/etc/{name}": str(self.home / name) for name in ("hostname", "hosts", "resolv.conf")}
        return shared | {SHARED_MEMORY: str(self.home / "shm") if self._has_ipc else SHARED_MEMORY}

    def _create_namespaces(self) -> None:
        """Creates the pod's own namespaces, with its sysctls, and its /dev/shm."""
        own_namespaces = {
            "user": self._has_own_users,
            "net": self.has_network,
            "uts": self._has_hostname,
            "ipc": self._has_ipc,
        }
        kinds = tuple(kind for kind, is_own in own_namespaces.items() if is_own)
        sysctls = _network_sysctls() if self.has_network and link_settings.can_write_sysctls() else {}
        sysctls.update(self.config.linux.sysctls)
        namespaces.create_namespaces(self.home / "ns", kinds, hostname=self.hostname, sysctls=sysctls)
        if self._has_ipc:
            (self.home / "shm").mkdir()
            kernel.mount("shm", self.home / "shm", "tmpfs", kernel.MS_NOSUID_NODEV_NOEXEC, "mode=1777,size=65536k")

    def _write_etc_files(self, addresses: tuple[str, ...]) -> None:
        """Writes the pod's files for /etc. Where the pod has no content of its own, it gets a copy of the node's."""
        texts = {
            "hostname": f"{self.hostname}\n",
            "hosts": etc_files.render_hosts(self.hostname, addresses) if self.has_network else "",
            "resolv.conf": etc_files.render_resolv_conf(self.config.dns_config),
        }
        for name, text in texts.items():
            node_file = Path("/etc", name)
            (self.home / name).write_text(text or (node_file.read_text() if node_file.exists() else ""))
            (self.home / name).chmod(0o644)

    def _network_attachment(self, *, has_bandwidth: bool = True) -> PodAttachment:
        """Returns the network attachment.

        Raises CniError for invalid bandwidth annotations, which are ignored for DEL.
        """
        meta = self.config.metadata
        dns = self.config.dns_config
        netns = self.home / "ns/net"
        ports = [
            {
                "hostPort": port.host_port,
                "containerPort": port.container_port,
                "protocol": Protocol.Name(port.protocol).lower(),
                "hostIP": port.host_ip,
            }
            for port in self.config.port_mappings
            if port.host_port > 0
        ]
        capabilities: dict[str, object] = {
            "portMappings": ports,
            "dns": {"servers": list(dns.servers), "searches": list(dns.searches), "options": list(dns.options)},
        }
        if has_bandwidth and (bandwidth := cni.bandwidth_limits(self.config.annotations)):
            capabilities["bandwidth"] = bandwidth
        return PodAttachment(
            container_id=self.id,
            netns=str(netns) if kernel.is_mounted(netns) else "",
            arguments={
                "IgnoreUnknown": "1",
                "K8S_POD_NAMESPACE": meta.namespace,
                "K8S_POD_NAME": meta.name,
                "K8S_POD_INFRA_CONTAINER_ID": self.id,
                "K8S_POD_UID": meta.uid,
            },
            capabilities=capabilities,
        )


def _network_sysctls() -> dict[str, str]:
    """Returns sysctls as in containerd 2: unprivileged programs can listen on port 80 and use ping."""
    last_group = min(kernel.mapped_id_count("gid") - 1, _GROUP_MAX)
    return {"net.ipv4.ip_unprivileged_port_start": "0", "net.ipv4.ping_group_range": f"0 {last_group}"}
