"""The parts of a kubelet whose containers run programs: volumes, devices, logs, images, cgroups and eviction."""

import asyncio
from collections.abc import Collection, Container
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from minik8s.api.core_v1 import PODS, SERVICES, Pod
from minik8s.api.kind import Kind
from minik8s.api.storage_v1 import CSIDRIVERS
from minik8s.api.syntax import quantity
from minik8s.client.events import EventRecorder
from minik8s.client.informer import Informer
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.linux import mount_propagation
from minik8s.kit.linux.file_systems import is_in_memory
from minik8s.kit.machine.cgroups import can_limit_swap
from minik8s.node.kubelet.devices import device_plugins
from minik8s.node.kubelet.devices import dra_drivers as dra
from minik8s.node.kubelet.devices.claim_preparation import ResourceClaimPreparer
from minik8s.node.kubelet.devices.device_health import Device, DeviceHealthCache, HealthMonitor
from minik8s.node.kubelet.devices.device_plugins import DevicePluginManager
from minik8s.node.kubelet.devices.dra_drivers import DraDriverRegistry
from minik8s.node.kubelet.devices.slice_removal import ResourceSliceCleaner
from minik8s.node.kubelet.images.image_gc import ImageGarbageCollector
from minik8s.node.kubelet.logs import log_links
from minik8s.node.kubelet.logs.log_rotation import LogRotator
from minik8s.node.kubelet.node import machine_facts
from minik8s.node.kubelet.node.heartbeat import CHECK_S
from minik8s.node.kubelet.pod_admission import apparmor
from minik8s.node.kubelet.pod_eviction.eviction_manager import EvictionManager
from minik8s.node.kubelet.pods.cgroups import PodCgroupManager
from minik8s.node.kubelet.pods.hosts_files import EtcHostsWriter
from minik8s.node.kubelet.pods.launcher import PodLauncher
from minik8s.node.kubelet.pods.pod_directories import uids_with_directories
from minik8s.node.kubelet.pods.report_policy import StatusReportPolicy
from minik8s.node.kubelet.spec.resources import HostResources
from minik8s.node.kubelet.subsystems import SubsystemContext
from minik8s.node.kubelet.volumes import host_path_records
from minik8s.node.kubelet.volumes.csi.attachments import AttachmentTracker
from minik8s.node.kubelet.volumes.csi.registry import CsiDriverRegistry
from minik8s.node.kubelet.volumes.csi.volumes import CsiVolumeMounter
from minik8s.node.kubelet.volumes.iscsi.iscsi import IscsiPlugin
from minik8s.node.kubelet.volumes.node_files import NodeFiles
from minik8s.node.kubelet.volumes.pod_certificates import PodCertificateManager
from minik8s.node.kubelet.volumes.tokens import TokenManager

UNIFIED_CGROUPS = Path("/sys/fs/cgroup/cgroup.controllers")
"""This file exists on machines with cgroups v2."""

# Volume calls to a storage server that does not respond block a thread each. The default pool would soon be exhausted.
_THREADS_MAX = 128

_DATA_DIRECTORIES = ("pods", "plugins", "plugins_registry")
"""These exist from the start, as upstream: manifests of drivers mount them with the type Directory."""


class HostSubsystems:
    """The KubeletSubsystems of a real node."""

    copied_pod_uids: Container[str] = ()
    pod_kind: Kind[Any] = PODS
    reports = StatusReportPolicy()
    check_s = CHECK_S

    def __init__(self, context: SubsystemContext) -> None:
        config = context.config
        client = context.client
        clock = context.clock
        rng = context.rng
        root = config.root
        name = context.machine.name
        self._context = context
        self.events = EventRecorder(client, "kubelet", clock=clock, host=name)
        self.has_apparmor = machine_facts.read_text_or_empty(apparmor.KERNEL_SETTING) == "Y"

        self._services = Informer(client, SERVICES, clock=clock, rng=rng)
        self._hosts = EtcHostsWriter(config.dns, home=lambda uid: root / "pods" / uid)

        self._device_plugins = DevicePluginManager(root / "device-plugins", context.wake)
        dra_drivers = DraDriverRegistry(root=root)
        health = DeviceHealthCache(clock)
        self._health_monitor = HealthMonitor(dra_drivers, health, self._on_device_health_changed)
        self._claim_preparer = ResourceClaimPreparer(client, dra_drivers, root / "dra_manager_state", health)
        self._slice_removal = ResourceSliceCleaner(
            client, name, dra_drivers, clock, Backoff(rng, first_s=1.0, max_s=30.0)
        )

        self._csi_driver_informer = Informer(client, CSIDRIVERS, clock=clock, rng=rng)
        self._plugin_registry = CsiDriverRegistry(
            root / "plugins_registry",
            context.announcer,
            clock,
            rng,
            about=self._csi_driver_informer.get,
            others={dra.TYPE: dra_drivers, device_plugins.TYPE: self._device_plugins},
        )
        tokens = TokenManager(client, clock)
        servers = IscsiPlugin(root, config.storage_network)
        self._csi_volumes = CsiVolumeMounter(
            client, self._plugin_registry, tokens, clock=clock, node_name=name, root=root, servers=servers
        )
        self.attachments: AttachmentTracker | None = self._csi_volumes.attachments

        self.launcher = self._make_launcher(tokens)
        self._image_collector = ImageGarbageCollector(
            context.cri, config.images, events=self.events, node=context.node, clock=clock
        )
        self._eviction = EvictionManager(
            config.eviction,
            context.cri,
            root=root,
            workers=context.workers.values,
            reclaim=self._image_collector.remove_unused_images,
            events=self.events,
            node=context.node,
            clock=clock,
        )
        self._pods_with_devices: set[str] = set()  # UIDs of pods that got devices from an earlier kubelet

    def take_copied_pod(self, type_: str, pod: Pod) -> bool:
        return False

    def has_supplemental_groups_policy(self) -> bool:
        return bool(self._context.runtime().has_group_policies)

    def pressure_conditions(self) -> Collection[str]:
        return self._eviction.conditions

    def effective_pod(self, pod: Pod) -> Pod:
        return pod

    def prepare_directories_and_state(self) -> None:
        config = self._context.config
        host_path_records.HostPathRecords(config.root).begin(self._context.clock.now_s())
        for name in log_links.DIRECTORIES.values():
            with suppress(OSError):  # The disk is full.
                (config.root / name).mkdir(exist_ok=True)
        for name in _DATA_DIRECTORIES:
            (config.root / name).mkdir(exist_ok=True, mode=0o700)
        if config.propagates_mounts:
            mount_propagation.ensure_propagation(config.root)
        self._pods_with_devices = self._claim_preparer.load() | self._device_plugins.load_checkpoint()

    async def recovered_pod_uids(self) -> Collection[str]:
        with_files = await asyncio.to_thread(uids_with_directories, self._context.config.root)
        return self._pods_with_devices | with_files | await self._csi_volumes.load_volume_use_records()

    async def wait_for_service_informer(self) -> None:
        await self._services.synced.wait()

    async def run(self) -> None:
        context = self._context
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_THREADS_MAX, "kubelet"))
        links = log_links.LogLinks(context.config.root, context.cri)
        rotation = LogRotator(self.launcher.logs_directory, context.config.logs, context.cri, context.clock, links)
        async with asyncio.TaskGroup() as group:
            parts = (
                self.events,
                self._services,
                self._image_collector,
                self._csi_driver_informer,
                self._plugin_registry,
                self._slice_removal,
                self._health_monitor,
                self._device_plugins,
                self._eviction,
                rotation,
            )
            for part in parts:
                group.create_task(part.run())
            group.create_task(self._csi_volumes.run(Backoff(context.rng, first_s=0.5, max_s=122.0)))

    def _make_launcher(self, tokens: TokenManager) -> PodLauncher:
        context = self._context
        config = self._context.config
        machine = self._context.machine
        cgroups = None
        if config.has_pod_cgroups:
            cpu_milli = quantity.milli_value(machine.allocatable["cpu"])
            cgroups = PodCgroupManager(
                context.cgroup_driver,
                context.admitted,
                cpu_milli=cpu_milli,
                parents=config.cgroup_parents,
                pod_max_pids=config.pod_max_pids,
                limits_memory=not is_in_memory(config.root),
            )
        node_files_directory = config.root / host_path_records.DIRECTORY / "files"
        if config.local_volumes:  # There they are part of backups.
            # The Nodes of `kind` have other names than their directories.
            is_of_kind = config.isolation is not None and config.isolation.is_of_kind
            name = config.root.name.removeprefix("kubelet-") if is_of_kind else machine.name
            node_files_directory = config.local_volumes / f"{host_path_records.DIRECTORY}-{name}"
        return PodLauncher(
            cri=context.cri,
            client=context.client,
            events=self.events,
            tokens=tokens,
            certificates=PodCertificateManager(context.client, self.events, context.clock),
            services=self._services.items.values,
            hosts=self._hosts,
            resolv_conf=config.resolv_conf,
            root=config.root,
            node_ips=machine.ips,
            allocatable=machine.allocatable,
            host=HostResources(
                machine.capacity, has_unified_cgroups=UNIFIED_CGROUPS.exists(), can_limit_swap=can_limit_swap()
            ),
            local_volumes=config.local_volumes,
            storage_network=config.storage_network,
            drivers=self._csi_volumes,
            devices=self._claim_preparer,
            plugins=self._device_plugins,
            log_bytes_max=config.logs.bytes_max,
            runs_as_root=config.runs_as_root,
            refresh_s=config.sync_s,
            runtime=context.runtime,
            has_memory_volumes=config.has_memory_volumes,
            cgroups=cgroups,
            files=NodeFiles(config.root, node_files_directory, config.isolation),
            volume_reader=context.volume_reader,
            find_pod=lambda uid: context.workers[uid].pod if uid in context.workers else None,
            find_running_pod=config.find_running_pod,
            registered_names=config.registered_names,
        )

    def _on_device_health_changed(self, devices: Collection[Device]) -> None:
        """Updates the status of the pods that use these devices."""
        if not devices:
            return
        for uid in self._claim_preparer.pods_using_devices(devices):
            self._context.wake(uid)
