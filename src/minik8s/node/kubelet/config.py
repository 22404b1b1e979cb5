"""The configuration of a kubelet, which `minik8s kubelet` and `minik8s nodes` make from their flags."""

from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from minik8s.client.certificates import CertificateSpec
from minik8s.kit.crypto.identity import Identity
from minik8s.node.kubelet.images.image_gc import ImageGcPolicy
from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy
from minik8s.node.kubelet.logs.log_rotation import LogRotationPolicy
from minik8s.node.kubelet.node.heartbeat import LEASE_DURATION_S, STATUS_S
from minik8s.node.kubelet.node.node_object import StaticNodeInfo
from minik8s.node.kubelet.pod_eviction.eviction_manager import EvictionPolicy
from minik8s.node.kubelet.pods.cgroups import Driver
from minik8s.node.kubelet.pods.host_component import Follow
from minik8s.node.kubelet.pods.simulated_delays import PodDelays
from minik8s.node.kubelet.spec.dns import ClusterDns
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation


class Config(msgspec.Struct, frozen=True):
    """The configuration of a kubelet."""

    machine: StaticNodeInfo
    root: Path  # volumes and logs of pods
    runtime_endpoint: str  # unix:///path
    identity: Identity  # of the HTTPS server, with the CA that signs client certificates
    crash_loop: CrashLoopPolicy = CrashLoopPolicy()
    dns: ClusterDns = ClusterDns()
    eviction: EvictionPolicy = EvictionPolicy()
    images: ImageGcPolicy = ImageGcPolicy()
    logs: LogRotationPolicy = LogRotationPolicy()
    sync_s: float = 60.0  # interval at which running pods are synced, for changes that a node cannot watch
    manifests: Path | None = None  # the directory of static pods
    components: Follow | None = None  # components of the cluster that the node shows as pods
    local_volumes: Path | None = None  # where the cluster's own provisioner creates volumes on this machine
    isolation: NodeIsolation | None = None  # None: pods get every hostPath that the machine has
    storage_network: Path | None = None  # the namespace from which storage servers are reached; None: the kubelet's
    has_fake_runtime: bool = False  # the runtime runs no programs, so the node is simulated
    allowed_sysctls: tuple[str, ...] = ()  # sysctls that pods may set beside the safe ones, as sysctls.py parses them
    # With a fake runtime, "ignore" starts pods whose ConfigMaps or Secrets do not exist. With "", they wait.
    missing: str = ""
    # With a fake runtime, "never" keeps containers running that would complete, except those of Jobs.
    completion: str = ""
    has_short_lifecycle: bool = False  # with a fake runtime: pods skip the states and events of their start and end
    resolv_conf: Path | None = None  # the node's own; None: pods without cluster DNS get no name servers
    runs_as_root: bool = False  # root in containers is root of this machine, not that of a user namespace
    has_memory_volumes: bool = False  # keep Secrets and emptyDirs of medium Memory in tmpfs; needs root
    propagates_mounts: bool = False  # let drivers in containers mount volumes below `root`; needs root
    has_pod_cgroups: bool = False  # create a cgroup for each pod below `kubepods`; needs root
    pod_max_pids: int = -1  # Only a positive number is a limit.
    cgroup_parents: tuple[str, ...] = ()  # names of the cgroups that contain `kubepods`, the outermost first
    cgroup_driver: Driver = "cgroupfs"  # used if the runtime does not report its driver
    # Certificates to renew: PEM files that also contain the key.
    rotated: Mapping[Path, CertificateSpec] = msgspec.field(default_factory=dict)
    lease_duration_s: int = LEASE_DURATION_S  # of the node's Lease
    status_report_s: float = STATUS_S  # interval at which the node's status is sent if it does not change
    loads_certificate_lazily: bool = False  # the HTTPS server reads `identity` at its first connection
    # with a fake runtime: pods take this time to start and to end, and wait for the attachment of their volumes
    realistic_delays: PodDelays | None = None
    is_in_copy: bool = False  # with a fake runtime: the node has whatever pods require of their machine, and no Lease
    # Takes another node of this machine and the UID of a pod. Returns NAMESPACE/NAME if the pod runs there, or else "".
    find_running_pod: Callable[[str, str], str] | None = None
    # Whether a backup has paused containers of this machine at any moment of the last so many seconds.
    was_paused_within: Callable[[float], bool] = lambda duration_s: False
    # The names of this machine's Nodes in the API, by those in their directories, if the two differ.
    registered_names: Mapping[str, str] = {}
