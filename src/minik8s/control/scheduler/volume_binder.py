"""Binds the volumes of pods that are being scheduled, and has the caches for the volume plugins.

    cycle: choose and assume ─▶ write: volume reserved, or claim annotated with the node ─▶ wait until claims are Bound

The choice counts from the cycle on, so that the next pod cannot get the same volume. The pod keeps its resources on the
node while controllers or a provisioner bind its claims.
"""

import asyncio
import random
from collections.abc import Callable, Container
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.core_v1 import (
    PERSISTENTVOLUMECLAIMS,
    PERSISTENTVOLUMES,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
)
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import key_of
from minik8s.api.storage_v1 import CSIDRIVERS, CSINODES, CSISTORAGECAPACITIES, STORAGECLASSES, VOLUMEATTACHMENTS
from minik8s.api.volumes import host_path_ties, volume_matching
from minik8s.client.client import Client
from minik8s.client.informer import Informer
from minik8s.control.scheduler.assume_cache import AssumeCache
from minik8s.control.scheduler.plugins import (
    hostpathties,
    nodevolumelimits,
    volumebinding,
    volumerestrictions,
    volumezone,
)
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.scheduling_cycle import Filter, PodRejected, SchedulingError
from minik8s.control.scheduler.snapshot import Snapshot
from minik8s.control.scheduler.volume_ties import VolumeTies
from minik8s.kit.linux.node_mounts import MachinePaths
from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import Clock

_WAIT_S = 600.0  # unless the profile has bindTimeoutSeconds; as upstream

_Choice = tuple[PersistentVolumeClaim, PersistentVolume | None]
"""A claim and the volume for it, as they were before the choice. None: a volume has to be provisioned."""


class PodVolumeBinder:
    """Binds the volumes of pods that are being scheduled, and caches claims, volumes and StorageClasses.

    Calls `on_change` when any of the cached objects changes. With `machine_paths`, it also ties hostPath volumes.
    """

    def __init__(
        self,
        client: Client,
        *,
        clock: Clock,
        rng: random.Random,
        on_change: Callable[[], None],
        machine_paths: MachinePaths | None = None,
    ) -> None:
        self._client = client
        self._on_change = on_change
        self._changed = asyncio.Event()  # set and replaced at every change
        self._choices: dict[str, list[_Choice]] = {}  # by the UID of the pod, during its attempt
        self._unwritten: dict[str, list[_Choice]] = {}  # those of them that are assumed and not written yet

        claims = Informer(client, PERSISTENTVOLUMECLAIMS, clock=clock, rng=rng)
        volumes = Informer(client, PERSISTENTVOLUMES, clock=clock, rng=rng)
        self._claims = AssumeCache(claims)
        self._volumes = AssumeCache(volumes)
        self._classes = Informer(client, STORAGECLASSES, clock=clock, rng=rng)
        drivers = Informer(client, CSIDRIVERS, clock=clock, rng=rng)
        capacities = Informer(client, CSISTORAGECAPACITIES, clock=clock, rng=rng)
        nodes = Informer(client, CSINODES, clock=clock, rng=rng)
        attachments = Informer(client, VOLUMEATTACHMENTS, clock=clock, rng=rng)
        self.informers: tuple[Informer[Any], ...] = (
            claims,
            volumes,
            self._classes,
            drivers,
            capacities,
            nodes,
            attachments,
        )
        for informer in self.informers:
            informer.add_handler(self._on_storage_change)

        self._storage = volumebinding.StorageObjects(
            claims=self._claims.items,
            volumes=self._volumes.items,
            classes=self._classes.items,
            drivers=drivers.items,
            capacities=capacities.items,
        )
        self._attached = nodevolumelimits.AttachedVolumes(nodes.items, attachments.items)
        self.ties = None if machine_paths is None else VolumeTies(client, self._storage, machine_paths)

    def volume_needs(self, pod: Pod) -> volumebinding.PodVolumeNeeds:
        """Returns what the pod's claims require of its node."""
        return volumebinding.pod_volume_needs(pod, self._storage)

    def filters(self, info: PodInfo, snapshot: Snapshot, plugins: Container[str]) -> dict[str, Filter]:
        """Creates the volume filters that the pod needs, in order, of the enabled `plugins`."""
        tied_node = self.ties.tied_node if self.ties else None
        return volume_filters(info, snapshot, plugins, self._storage, self._attached, tied_node)

    def assume(self, info: PodInfo, node: Node) -> None:
        """Chooses volumes on a node for the pod's unbound claims, and counts them as taken. Raises PodRejected."""
        needs = self.volume_needs(info.pod)
        choices = needs.refusal or needs.choose_volumes(node)
        # A string is the reason for a refusal: the volumes have changed while an extender or a plugin ran.
        if isinstance(choices, str):
            raise _rejection(choices)
        if self.ties:
            self.ties.assume(info.pod, node)
        if not choices:
            return

        self._choices[info.uid] = choices
        self._unwritten[info.uid] = []
        for claim, volume in choices:
            if volume is None and _selected_node(claim) != key_of(node):
                self._claims.assume(_with_selected_node(claim, key_of(node)))
            elif volume is not None and not volume_matching.is_reserved_for_claim(volume, claim):
                self._volumes.assume(_reserved_for(volume, claim))
            else:
                continue  # An earlier attempt, or another pod with this claim, has made the same choice.
            self._unwritten[info.uid].append((claim, volume))

    def has_claims_to_bind(self, info: PodInfo) -> bool:
        """Whether `assume` has chosen volumes for the pod."""
        return info.uid in self._choices

    async def write_choices(self, info: PodInfo, node: str) -> None:
        """Reserves the chosen volumes in the API, and names the node for those to provision. Raises StatusError."""
        unwritten = self._unwritten[info.uid]
        while unwritten:
            claim, volume = unwritten[0]
            if volume is not None:
                await self._patch_object(PERSISTENTVOLUMES, volume, volume_matching.claim_ref_patch(claim, volume))
            else:
                annotations = {volume_matching.SELECTED_NODE: node}
                await self._patch_object(PERSISTENTVOLUMECLAIMS, claim, {"metadata": {"annotations": annotations}})
            del unwritten[0]

    async def wait_until_bound(
        self, info: PodInfo, find_node: Callable[[], Node | None], timeout_s: float | None = None
    ) -> None:
        """Waits until all claims of a pod are bound. Raises PodRejected and SchedulingError.

        The node can change meanwhile: a CSI driver that has just registered adds the labels that its volumes require.
        """
        try:
            async with cluster_timers.timeout(_WAIT_S if timeout_s is None else timeout_s):
                while not self._are_all_bound(info, find_node):
                    await self._changed.wait()
        except TimeoutError:
            raise _rejection("timed out waiting for the condition") from None

    def release(self, info: PodInfo) -> None:
        """Forgets the choices for a pod whose attempt ends. Those that were not written are free again."""
        self._choices.pop(info.uid, None)
        if self.ties and self.ties.release(info.uid):
            self._on_change()
        if unwritten := self._unwritten.pop(info.uid, None):
            for claim, volume in unwritten:
                if volume is None:
                    self._claims.restore(key_of(claim))
                else:
                    self._volumes.restore(key_of(volume))
            self.wake_waiting_pods()
            self._on_change()

    def forget_choices(self) -> None:
        """Forgets all that was assumed: a new leader reads from the API what was written."""
        self._choices.clear()
        self._unwritten.clear()
        self._claims.restore_all()
        self._volumes.restore_all()
        if self.ties:
            self.ties.forget_assumed()

    def wake_waiting_pods(self) -> None:
        """Lets `wait_until_bound` check again, for example after a node was deleted."""
        self._changed.set()
        self._changed = asyncio.Event()

    def _are_all_bound(self, info: PodInfo, find_node: Callable[[], Node | None]) -> bool:
        """Checks every claim, so that the failure of one is raised while another is still pending."""
        are_bound = [self._is_bound(choice, find_node()) for choice in self._choices[info.uid]]
        return all(are_bound)

    def _is_bound(self, choice: _Choice, node: Node | None) -> bool:
        """Whether a claim is bound. Raises PodRejected or SchedulingError if it cannot serve the pod on this node."""
        chosen_claim, chosen_volume = choice
        claim = self._claims.items.get(key_of(chosen_claim))
        if node is None:
            raise _rejection("its node no longer exists")
        if claim is None or claim.metadata.uid != chosen_claim.metadata.uid or claim.metadata.deletionTimestamp:
            raise _rejection(f'persistentvolumeclaim "{chosen_claim.metadata.name}" was deleted')
        if claim.spec.volumeName:
            volume = self._volumes.items.get(claim.spec.volumeName)
            if volume is None or not volume_matching.is_bound(claim):
                return False
            if not volume_matching.is_accessible_from_node(volume, node):
                raise SchedulingError("binding volumes: pv's node affinity doesn't match the node")
            return True
        # A controller or the provisioner takes a choice back to ask for another one. The pod is tried again soon.
        if chosen_volume is not None:
            volume = self._volumes.items.get(key_of(chosen_volume))
            if volume is None or not volume_matching.is_reserved_for_claim(volume, claim):
                raise SchedulingError(f'binding volumes: ClaimRef got reset for pv "{key_of(chosen_volume)}"')
        elif _selected_node(claim) != key_of(node):
            raise SchedulingError(f'binding volumes: provisioning failed for PVC "{claim.metadata.name}"')
        return False

    async def _patch_object(
        self, kind: Kind[Any], obj: PersistentVolume | PersistentVolumeClaim, change: dict[str, Any]
    ) -> None:
        name = obj.metadata.name
        namespace = obj.metadata.namespace or ""
        await self._client.patch(kind, name, volume_matching.patch_with_precondition(obj, change), namespace=namespace)

    def _on_storage_change(self, type_: str, old: object, new: object) -> None:
        if self.ties:
            self.ties.on_storage_change()
        self.wake_waiting_pods()
        self._on_change()


def volume_filters(
    info: PodInfo,
    snapshot: Snapshot,
    plugins: Container[str],
    storage: volumebinding.StorageObjects,
    attached: nodevolumelimits.AttachedVolumes,
    tied_node: hostpathties.TiedNode | None = host_path_ties.tied_node,
) -> dict[str, Filter]:
    """Creates the volume filters that a pod needs, in order, of the enabled `plugins`."""
    if not info.pod.spec.volumes:
        return {}
    needs = volumebinding.pod_volume_needs(info.pod, storage)
    bound = (storage.volumes.get(claim.spec.volumeName or "") for claim in needs.bound)
    filters_by_plugin = {
        volumerestrictions.NAME: volumerestrictions.prepare_filter(info, snapshot, storage.claims),
        nodevolumelimits.NAME: nodevolumelimits.prepare_filter(info, storage, attached),
        volumebinding.NAME: needs.filter_node if needs.bound or needs.waiting else None,
        volumezone.NAME: volumezone.prepare_filter(volume for volume in bound if volume),
    }
    filters = {name: filter_ for name, filter_ in filters_by_plugin.items() if filter_ is not None and name in plugins}
    if (
        tied_node
        and volumebinding.NAME in filters
        and (ties := hostpathties.prepare_filter(info.pod, needs, tied_node))
    ):
        filters[hostpathties.NAME] = ties
    return filters


def _rejection(problem: str) -> PodRejected:
    return PodRejected(volumebinding.NAME, f'running PreBind plugin "{volumebinding.NAME}": binding volumes: {problem}')


def _selected_node(claim: PersistentVolumeClaim) -> str:
    return volume_matching.get_annotation(claim, volume_matching.SELECTED_NODE)


def _with_selected_node(claim: PersistentVolumeClaim, node: str) -> PersistentVolumeClaim:
    annotations = {**(claim.metadata.annotations or {}), volume_matching.SELECTED_NODE: node}
    return replace(claim, metadata=replace(claim.metadata, annotations=annotations))


def _reserved_for(volume: PersistentVolume, claim: PersistentVolumeClaim) -> PersistentVolume:
    reserved = msgspec.convert(volume_matching.claim_ref_patch(claim, volume), PersistentVolume).spec
    return replace(volume, spec=replace(volume.spec, claimRef=reserved.claimRef))
