"""The kubelet: registers a machine as a node, and runs its pods. This file only connects the parts.

    informer (pods of this node)       ──update──▶ PodWorker ×n ──CRI──▶ runtime
    static_pods.py (manifests)         ──update──▶     │
    pleg.py (events of the runtime)    ──poke────▶     │
    heartbeat.py (Node, Lease, pod CIDR)               └──▶ StatusManager, Mirrors ──status──▶ API
    server/http.py (logs, exec, metrics)

Containers keep running when the kubelet exits. The next kubelet finds them by their labels and continues.
"""

import asyncio
import math
import random
import ssl
from collections import ChainMap
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
from msgspec.structs import replace
from prometheus_client import CollectorRegistry, Gauge

from minik8s.api import quantity
from minik8s.api.core_v1 import NODES, PODS, SERVICES, Node, Pod
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.api.storage_v1 import CSIDRIVERS
from minik8s.client.certificates import CertificateSpec
from minik8s.client.client import Client
from minik8s.client.delegated_access import DelegatingAuthorizer
from minik8s.client.events import WARNING, EventRecorder
from minik8s.client.informer import Informer
from minik8s.kit.crypto.tls import Identity, server_context
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.data.dataclass_compat import DataclassCompatible
from minik8s.kit.process import mount_propagation, subprocess_limits
from minik8s.kit.process.health import Check
from minik8s.kit.process.run import StartError
from minik8s.kit.rpc.protobuf import Connection
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.devices import dra_drivers as dra
from minik8s.node.kubelet.devices.claim_preparation import ClaimPreparation
from minik8s.node.kubelet.devices.device_health import Device, DeviceHealth, HealthMonitor
from minik8s.node.kubelet.devices.device_plugins import DevicePlugins
from minik8s.node.kubelet.devices.dra_drivers import DraDrivers
from minik8s.node.kubelet.devices.slice_removal import SliceRemoval
from minik8s.node.kubelet.images.image_gc import ImageCollector, ImagePolicy
from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy
from minik8s.node.kubelet.logs.log_rotation import LogPolicy, LogRotation
from minik8s.node.kubelet.node import apparmor, machine_facts, pressure
from minik8s.node.kubelet.node.certificates import Rotation
from minik8s.node.kubelet.node.eviction import EvictionManager, EvictionPolicy
from minik8s.node.kubelet.node.heartbeat import LEASE_DURATION_S, Heartbeat
from minik8s.node.kubelet.node.node import HostFacts
from minik8s.node.kubelet.node.pod_admission import PodAdmission
from minik8s.node.kubelet.pods.cgroups import Driver, PodCgroups
from minik8s.node.kubelet.pods.component_pods import ComponentPods
from minik8s.node.kubelet.pods.host_component import Follow
from minik8s.node.kubelet.pods.hosts_files import HostsFiles
from minik8s.node.kubelet.pods.launcher import Launcher
from minik8s.node.kubelet.pods.manifest import mirrored
from minik8s.node.kubelet.pods.mirrors import MirrorReporter, Mirrors
from minik8s.node.kubelet.pods.pod_worker import RUNTIME_RETRY_S, PodWorker
from minik8s.node.kubelet.pods.simulated_events import SimulatedEvents
from minik8s.node.kubelet.pods.simulated_pods import SIMULATED_PODS, simulated_pod
from minik8s.node.kubelet.pods.static_pods import StaticPods
from minik8s.node.kubelet.pods.status_manager import SIMULATED_STARTING_S, STARTING_S, StatusManager, StatusReporter
from minik8s.node.kubelet.probes.handlers import Handlers
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.runtime.pleg import PodLifecycleEvents
from minik8s.node.kubelet.server.access import KubeletAuthorizer
from minik8s.node.kubelet.server.http import KubeletHttp
from minik8s.node.kubelet.server.metrics import KubeletMetrics
from minik8s.node.kubelet.server.stats import KubeletStats
from minik8s.node.kubelet.spec.dns import ClusterDns
from minik8s.node.kubelet.spec.resources import HostResources
from minik8s.node.kubelet.volumes.csi.csi_node import CsiNodeWriter
from minik8s.node.kubelet.volumes.csi.iscsi import Iscsi
from minik8s.node.kubelet.volumes.csi.registry import CsiDrivers
from minik8s.node.kubelet.volumes.csi.volumes import DriverVolumes
from minik8s.node.kubelet.volumes.tokens import TokenManager

UNIFIED_CGROUPS = Path("/sys/fs/cgroup/cgroup.controllers")
"""This file exists on machines with cgroups v2."""


# Volume calls to a storage server that does not respond block a thread each. The default pool would soon be exhausted.
_THREADS_MAX = 128


_DATA_DIRECTORIES = ("pods", "plugins", "plugins_registry")
"""These exist from the start, as upstream: manifests of drivers mount them with the type Directory."""


class Config(DataclassCompatible, msgspec.Struct, frozen=True):
    """The configuration of a kubelet."""

    machine: HostFacts
    root: Path  # volumes and logs of pods
    runtime_endpoint: str  # unix:///path
    identity: Identity  # of the HTTPS server, with the CA that signs client certificates
    crash_loop: CrashLoopPolicy = CrashLoopPolicy()
    dns: ClusterDns = ClusterDns()
    eviction: EvictionPolicy = EvictionPolicy()
    images: ImagePolicy = ImagePolicy()
    logs: LogPolicy = LogPolicy()
    sync_s: float = 60.0  # interval at which running pods are synced, for changes that a node cannot watch
    manifests: Path | None = None  # the directory of static pods
    components: Follow | None = None  # components of the cluster that the node shows as pods
    local_volumes: Path | None = None  # where the cluster's own provisioner creates volumes on this machine
    storage_network: Path | None = None  # the namespace from which storage servers are reached; None: the kubelet's
    has_fake_runtime: bool = False  # the runtime runs no programs, so probes would get no response
    allowed_sysctls: tuple[str, ...] = ()  # sysctls that pods may set beside the safe ones, as sysctls.py parses them
    missing: str = ""  # with a fake runtime: "ignore" starts pods whose ConfigMaps or Secrets do not exist
    # with a fake runtime: "never" keeps containers running that would complete, except those of Jobs
    completion: str = ""
    resolv_conf: Path | None = None  # the node's own; None: pods without cluster DNS get no name servers
    runs_as_root: bool = False  # root in containers is root of this machine, not that of a user namespace
    has_memory_volumes: bool = False  # keep Secrets and emptyDirs of medium Memory in tmpfs; needs root
    propagates_mounts: bool = False  # let drivers in containers mount volumes below `root`; needs root
    has_pod_cgroups: bool = False  # create a cgroup for each pod below `kubepods`; needs root
    cgroup_parents: tuple[str, ...] = ()  # names of the cgroups that contain `kubepods`, the outermost first
    cgroup_driver: Driver = "cgroupfs"  # used if the runtime does not report its driver
    rotated: Mapping[Path, CertificateSpec] = msgspec.field(
        default_factory=dict
    )  # certificates to renew: PEM files that also contain the key
    lease_duration_s: int = LEASE_DURATION_S  # of the node's Lease


class Kubelet:
    """The kubelet of one node: connects the parts that run its pods and report their status."""

    name = "kubelet"

    def __init__(
        self,
        config: Config,
        client: Client,
        *,
        clock: Clock,
        rng: random.Random,
        connection: Connection | None = None,  # to a runtime in this process; None: it is at `runtime_endpoint`
    ) -> None:
        self.registry = CollectorRegistry()
        self._config = config
        reserved = pressure.reserved(config.machine.capacity, config.eviction.thresholds)
        self._machine = replace(config.machine, reserved=reserved)
        self._client = client
        self._clock = clock
        self._rng = rng
        self._meters = KubeletMetrics(self.registry, config.machine.name, clock)
        self._cri = CriClient(config.runtime_endpoint, self._meters.called, connection)
        self._handlers = Handlers(self._cri)
        name = self._machine.name
        selector = f"spec.nodeName={name}"
        pods = SIMULATED_PODS if config.has_fake_runtime else PODS
        self._pods = Informer(client, pods, field_selector=selector, clock=clock, rng=rng)
        self._node = Informer(client, NODES, field_selector=f"metadata.name={name}", clock=clock, rng=rng)
        self._services = Informer(client, SERVICES, clock=clock, rng=rng)
        recorder = SimulatedEvents if config.has_fake_runtime else EventRecorder
        self._events = recorder(client, "kubelet", clock=clock, host=name)
        self._plugins = (
            None if config.has_fake_runtime else DevicePlugins(config.root / "device-plugins", self._runtime_changed)
        )
        self._heartbeat = Heartbeat(
            self._machine,
            plugins=self._plugins,
            lease_duration_s=config.lease_duration_s,
            is_simulated=config.has_fake_runtime,
            client=client,
            cri=self._cri,
            node=lambda: self._node.get(name),
            on_ready=self._runtime_ready,
            pressures=lambda: self._eviction.conditions,
            clock=clock,
            rng=rng,
        )
        self._workers: dict[str, PodWorker] = {}
        self._entrance = PodAdmission(
            self._machine,
            client,
            self._workers,
            node=lambda: self._node.get(name),
            pressures=lambda: self._eviction.conditions,
            has_group_policies=lambda: config.has_fake_runtime or bool(self._heartbeat.runtime.has_group_policies),
            allowed_sysctls=config.allowed_sysctls,
            has_apparmor=config.has_fake_runtime or machine_facts.read(apparmor.KERNEL_SETTING) == "Y",
        )
        self._announcer = CsiNodeWriter(client, name, rng)
        self._csidrivers = Informer(client, CSIDRIVERS, clock=clock, rng=rng)
        dra_drivers, health = DraDrivers(root=config.root), DeviceHealth(clock)
        self._health_monitor = HealthMonitor(dra_drivers, health, self._health_changed)
        self._devices = (
            None
            if config.has_fake_runtime
            else ClaimPreparation(client, dra_drivers, config.root / "dra_manager_state", health)
        )
        self._registry = CsiDrivers(
            config.root / "plugins_registry",
            self._announcer,
            clock,
            rng,
            about=self._csidrivers.get,
            others={dra.TYPE: dra_drivers},
        )
        self._slice_removal = SliceRemoval(client, name, dra_drivers, clock, Backoff(rng, first_s=1.0, max_s=30.0))
        tokens = TokenManager(client, clock)
        self._drivers = (
            None  # A fake runtime runs no programs, so pods need no volumes.
            if config.has_fake_runtime
            else DriverVolumes(
                client,
                self._registry,
                tokens,
                clock=clock,
                node_name=name,
                root=config.root,
                servers=Iscsi(config.root, config.storage_network),
            )
        )
        self._slices = Informer(client, ENDPOINTSLICES, clock=clock, rng=rng)
        self._hosts = HostsFiles(
            config.dns,
            self._services.items.values,
            self._slices.items.values,
            home=lambda uid: config.root / "pods" / uid,
        )
        self._launcher = Launcher(
            cri=self._cri,
            client=client,
            events=self._events,
            tokens=tokens,
            services=self._services.items.values,
            hosts=self._hosts,
            resolv_conf=config.resolv_conf,
            root=config.root,
            node_ips=self._machine.ips,
            allocatable=self._machine.allocatable,
            host=HostResources(self._machine.capacity, has_unified_cgroups=UNIFIED_CGROUPS.exists()),
            local_volumes=config.local_volumes,
            storage_network=config.storage_network,
            drivers=self._drivers,
            devices=self._devices,
            plugins=self._plugins,
            runs_programs=not config.has_fake_runtime,
            runs_as_root=config.runs_as_root,
            refresh_s=config.sync_s,
            runtime=lambda: self._heartbeat.runtime,
            has_memory_volumes=config.has_memory_volumes,
            cgroups=PodCgroups(
                self._cgroup_driver,
                self._entrance.inside,
                cpu_milli=quantity.milli(self._machine.allocatable["cpu"]),
                parents=config.cgroup_parents,
            )
            if config.has_pod_cgroups
            else None,
        )
        self._statics = StaticPods(config.manifests, name, on_change=self._static_changed, clock=clock)
        self._components = ComponentPods(config.components, node=name, ips=self._machine.ips)
        self._mirrors = Mirrors(
            client,
            statics=ChainMap(self._statics.pods, self._components.pods),
            listed=self._pods.items,
            node=lambda: self._node.get(name),
            rng=rng,
        )
        about = Node(apiVersion="v1", kind="Node", metadata=ObjectMeta(name=name, uid=name))  # As upstream's events.
        self._about = about
        self._images = ImageCollector(self._cri, config.images, events=self._events, node=about, clock=clock)
        self._eviction = EvictionManager(
            config.eviction,
            self._cri,
            root=config.root,
            workers=lambda: self._workers.values(),
            reclaim=self._images.empty,
            events=self._events,
            node=about,
            clock=clock,
        )
        self._rotations = [Rotation(file, wish, client, clock=clock, rng=rng) for file, wish in config.rotated.items()]
        self._group: asyncio.TaskGroup | None = None
        self._knows_pods = False
        self._prepared: set[str] = set()  # UIDs of pods that got devices from an earlier kubelet
        gauge = Gauge("kubelet_running_pods", "Number of pods that this kubelet manages.", registry=self.registry)
        gauge.set_function(lambda: len(self._workers))
        text = "Number of containers currently running"
        containers = Gauge("kubelet_running_containers", text, ["container_state"], registry=self.registry)
        running = containers.labels("running")
        running.set_function(lambda: sum(worker.running_containers for worker in self._workers.values()))

    def checks(self) -> Mapping[str, Check]:
        return {
            "informer": lambda: None if self._pods.synced.is_set() else "pods are not listed yet",
            "runtime": lambda: "; ".join(self._heartbeat.problems) or None,
        }

    async def run(self) -> None:
        """Runs this node's pods until cancelled. Raises StartError."""
        if not self._config.has_fake_runtime:
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_THREADS_MAX, "kubelet"))
        for rotation in self._rotations:
            await rotation.ensure()
        context = await asyncio.to_thread(self._prepare)
        machine = self._machine
        http = KubeletHttp(
            cri=self._cri,
            find=lambda namespace, name: self._find(f"{namespace}/{name}"),
            pods=self._own_pods,
            component_logs=self._components.logs,
            access=KubeletAuthorizer(DelegatingAuthorizer(self._client, clock=self._clock), machine.name),
            stats=KubeletStats(
                self._cri,
                node_name=machine.name,
                root=self._config.root,
                registry=self.registry,
                clock=self._clock,
                volumes=self._drivers.stats if self._drivers else None,
                components=self._components.usage,
            ),
            clock=self._clock,
        )
        runner = await http.start(machine.ip, machine.port, context)
        try:
            async with asyncio.TaskGroup() as group:
                self._group = group
                self._pods.add_handler(self._pod_changed)
                self._node.add_handler(self._announcer.follow)
                self._node.add_handler(self._heartbeat.follow)
                self._node.add_handler(self._node_changed)
                if self._config.dns.has_hosts_file:
                    self._follow_names(group)
                for part in (self._pods, self._node, self._events):
                    group.create_task(part.run())
                if not self._config.has_fake_runtime:  # Only programs read the environment variables for Services.
                    group.create_task(self._services.run())
                for component in (self._heartbeat, self._statics, self._images, self._announcer):
                    group.create_task(component.run())
                if self._drivers:
                    group.create_task(self._csidrivers.run())
                    group.create_task(self._registry.run())
                    group.create_task(self._slice_removal.run())
                    group.create_task(self._health_monitor.run())
                    group.create_task(self._drivers.run(Backoff(self._rng, first_s=0.5, max_s=122.0)))
                if self._plugins:
                    group.create_task(self._plugins.run())
                if not self._config.has_fake_runtime:  # Pods of a fake runtime write no data.
                    group.create_task(self._eviction.run())
                group.create_task(LogRotation(self._launcher.logs, self._config.logs, self._cri, self._clock).run())
                group.create_task(PodLifecycleEvents(self._cri, self._runtime_changed).run())
                group.create_task(self._meet_api())
                group.create_task(self._components.run(self._mirrors))
                for rotation in self._rotations:
                    group.create_task(rotation.run())
        finally:
            subprocess_limits.end_all()
            await runner.cleanup()
            await self._handlers.close()
            await self._cri.close()

    async def stand_by(self) -> None:
        """Keeps a node that has run before from being marked as lost, until cancelled. Call it before `run`."""
        if self._config.root.exists():
            await self._heartbeat.keep_former_lease()

    def _follow_names(self, group: asyncio.TaskGroup) -> None:
        """Keeps the Services in pods' hosts files up to date.

        Pods do not wait for EndpointSlices: other API servers do not let nodes read them.
        """
        for informer in (self._services, self._slices):
            informer.add_handler(self._hosts.services_changed)
        group.create_task(self._slices.run())
        group.create_task(self._hosts.run(lambda: [worker.pod for worker in self._workers.values() if worker.pod]))

    def _prepare(self) -> ssl.SSLContext:
        config = self._config
        try:
            places = [] if config.has_fake_runtime else [config.root / name for name in _DATA_DIRECTORIES]
            for directory in filter(None, (config.root, config.manifests, *places)):
                directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            if config.propagates_mounts:
                mount_propagation.propagate(config.root)
            self._prepared = self._devices.load() if self._devices else set()
            self._prepared |= self._plugins.load() if self._plugins else set()
        except (OSError, ValueError) as error:
            raise StartError(f"cannot use --root-dir or --pod-manifest-path: {error}") from error
        try:
            return server_context(config.identity)
        except (OSError, ssl.SSLError) as error:
            raise StartError(
                f"cannot read {config.identity.cert_file}, {config.identity.key_file} or {config.identity.ca_file} "
                f"(--tls-cert-file, --tls-private-key-file, --client-ca-file): {error}"
            ) from error

    async def _meet_api(self) -> None:
        """Ends pods that should not be here, once the API's pods are known, and creates mirror pods of static pods."""
        await self._statics.loaded.wait()
        await self._pods.synced.wait()
        self._knows_pods = True
        # Pods may have been deleted while the kubelet was down: their volumes must be unmounted.
        for uid in await self._drivers.load() if self._drivers else ():
            self._runtime_changed(uid)
        for uid in self._prepared:
            self._runtime_changed(uid)
        while True:
            try:
                for uid in await self._cri.pods():
                    self._runtime_changed(uid)
                break
            except CriError:
                await asyncio.sleep(RUNTIME_RETRY_S)
        await self._mirrors.run()

    def _own_pods(self) -> list[Pod]:
        """Returns all pods of this node that the kubelet runs, without mirror pods."""
        return [*self._statics.pods.values(), *(pod for pod in self._pods.items.values() if not mirrored(pod))]

    def _find(self, key: str) -> Pod | None:
        """Returns a pod of this node: the static pod rather than its mirror."""
        return self._statics.get(key) or self._components.get(key) or self._pods.get(key)

    def _cgroup_driver(self) -> Driver:
        return self._heartbeat.cgroup_driver or self._config.cgroup_driver

    def _pod_changed(self, type_: str, old: Pod | None, new: Pod) -> None:
        assert new.metadata is not None and new.metadata.uid is not None
        uid = new.metadata.uid
        if mirrored(new):
            self._statics.seen(new)
            self._mirrors.poke()
        elif type_ == "DELETED":
            if worker := self._workers.get(uid):
                worker.update(None)
        else:
            if self._config.has_fake_runtime:
                new = simulated_pod(new, missing=self._config.missing, completion=self._config.completion)
            self._worker(uid).update(new)

    def _node_changed(self, type_: str, old: Node | None, new: Node) -> None:
        if type_ == "ADDED":
            self._mirrors.poke()  # Mirror pods belong to the Node, so they are created after it.

    def _static_changed(self, pod: Pod) -> None:
        assert pod.metadata is not None and pod.metadata.uid is not None
        self._worker(pod.metadata.uid).update(pod)

    def _runtime_changed(self, uid: str, at_s: float = math.inf) -> None:
        # A pod that should not be here gets a worker, too, which ends it.
        if uid in self._workers or self._knows_pods:
            self._worker(uid).poke(at_s)

    def _health_changed(self, devices: Collection[Device]) -> None:
        """Updates the status of the pods that use these devices."""
        for uid in self._devices.users(devices) if self._devices and devices else ():
            self._runtime_changed(uid)

    def _runtime_ready(self) -> None:
        for reason, message in self._heartbeat.runtime.warnings:
            self._events.event(self._about, WARNING, reason, message)
        self._poke_all()

    def _poke_all(self) -> None:
        for worker in self._workers.values():
            worker.poke()

    def _worker(self, uid: str) -> PodWorker:
        if worker := self._workers.get(uid):
            return worker
        worker = self._workers[uid] = PodWorker(
            uid,
            launcher=self._launcher,
            handlers=self._handlers,
            policy=self._config.crash_loop,
            clock=self._clock,
            runtime_name=lambda: self._heartbeat.runtime_name,
            network_is_ready=lambda: not self._heartbeat.problems,
            make_reporter=self._reporter,
            admit=self._entrance.admit,
            room=self._entrance.room,
        )
        assert self._group is not None
        self._group.create_task(self._run_worker(worker))
        return worker

    def _reporter(self, pod: Pod) -> StatusReporter:
        assert pod.metadata is not None
        if (uid := pod.metadata.uid or "") in self._statics.pods:
            return self._meters.watch(pod, MirrorReporter(self._mirrors, uid))
        starting_s = SIMULATED_STARTING_S if self._config.has_fake_runtime else STARTING_S
        return self._meters.watch(pod, StatusManager(self._client, pod, rng=self._rng, starting_s=starting_s))

    async def _run_worker(self, worker: PodWorker) -> None:
        await self._heartbeat.met.wait()  # How pods are created depends on the runtime's features.
        if worker.uid not in self._statics.pods and not self._config.has_fake_runtime:
            # Containers get environment variables for Services, so those must be known before a container starts.
            await self._services.synced.wait()
        try:
            await worker.run()
        finally:
            self._workers.pop(worker.uid, None)
            if worker.uid in self._statics.pods:
                self._statics.ended(worker.uid)
                self._mirrors.forget(worker.uid)
        if pod := worker.returned:
            self._worker(worker.uid).update(pod)
