"""Ties hostPath volumes to the node of their first pod, for the plugin HostPathTies.

    cycle: assume ─▶ claims are bound ─▶ write the annotation ─▶ the cache shows it ─▶ bind the pod

A tie counts from the cycle on, so that the next replica gets the same node. A pod that is created with a `nodeName`
passes no cycle, so its volumes are tied when the caches show them.
"""

import asyncio

from minik8s.api.core_v1 import PERSISTENTVOLUMES, Node, PersistentVolume, Pod
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import key_of
from minik8s.api.pod_phases import has_ended
from minik8s.api.volumes import host_path_ties, volume_matching
from minik8s.client.client import Client
from minik8s.control.scheduler.plugins import hostpathties, volumebinding
from minik8s.control.scheduler.scheduling_cycle import SchedulingError
from minik8s.kit.linux.node_mounts import MachinePaths
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_RETRY_S = 1.0


class VolumeTies:
    """Knows the ties that are written or assumed. `storage` are the scheduler's caches."""

    def __init__(self, client: Client, storage: volumebinding.StorageObjects, paths: MachinePaths) -> None:
        self.paths = paths
        self._client = client
        self._storage = storage
        self._assumed: dict[str, dict[str, str]] = {}  # the pod's UID → the volume's name → node, during its attempt
        self._placed: dict[str, Pod] = {}  # by UID: pods with a node whose volumes may still need a tie
        self._changed = asyncio.Event()  # set and replaced at every change

    def tied_node(self, volume: PersistentVolume) -> str:
        """Returns the node to which a volume is tied, or is about to be; "" if there is none."""
        if not hostpathties.needs_tie(volume, self.paths):
            return ""
        assumed = (ties[key_of(volume)] for ties in self._assumed.values() if key_of(volume) in ties)
        return host_path_ties.tied_node(volume) or next(assumed, "")

    def assume(self, pod: Pod, node: Node) -> None:
        """Counts the pod's volumes as tied to its node, but for those that are tied in the API."""
        volumes = volumebinding.pod_volume_needs(pod, self._storage).volumes_on(node)
        ties = {key_of(volume): self.tied_node(volume) or key_of(node) for volume in volumes if self._is_untied(volume)}
        if ties:
            self._assumed[pod.metadata.uid] = ties

    async def write_assumed(self, pod: Pod, node: str) -> None:
        """Writes the ties that were assumed for a pod. Raises StatusError, and SchedulingError if one came too late."""
        for name, assumed_node in self._assumed.get(pod.metadata.uid, {}).items():
            tie = await self._write(name, assumed_node)
            if tie not in ("", node) and not hostpathties.names_its_node(pod):
                raise SchedulingError(f'binding volumes: another pod has tied the volume "{name}" to the node {tie}')

    def release(self, uid: str) -> bool:
        """Forgets what was assumed for a pod whose attempt ends. Returns whether there was anything."""
        return self._assumed.pop(uid, None) is not None

    def forget_assumed(self) -> None:
        """Forgets all that was assumed: a new leader reads from the API what was written."""
        self._assumed.clear()

    def on_pod_change(self, type_: str, old: Pod | None, new: Pod) -> None:
        """Notes a pod that has a node, whoever has chosen that."""
        uid = new.metadata.uid
        if type_ == "DELETED":
            self._placed.pop(uid, None)
        elif has_ended(new) or new.metadata.deletionTimestamp:
            return  # It must not bring back a tie that the user has ended.
        elif new.spec.nodeName and not (old and old.spec.nodeName) and volume_matching.pod_volume_claims(new):
            self._placed[uid] = new
            self.on_storage_change()

    def on_storage_change(self) -> None:
        """Lets all that waits for the caches check them again."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def tie_volumes_of_placed_pods(self) -> None:
        """Ties the volumes of pods that have their node already, until cancelled. Only the leader calls it."""
        while True:
            changed = self._changed
            try:
                for pod in list(self._placed.values()):
                    await self._tie_if_bound(pod)
            except StatusError as error:
                log.warning("volume not tied to its node", error=error.message)
                await asyncio.sleep(_RETRY_S)
            else:
                await changed.wait()

    async def _tie_if_bound(self, pod: Pod) -> None:
        needs = volumebinding.pod_volume_needs(pod, self._storage)
        volumes = [self._storage.volumes.get(claim.spec.volumeName or "") for claim in needs.bound]
        if needs.refusal or needs.waiting or None in volumes:
            return
        for volume in volumes:
            if volume and self._is_untied(volume):
                await self._write(key_of(volume), self.tied_node(volume) or pod.spec.nodeName or "")
        self._placed.pop(pod.metadata.uid, None)

    def _is_untied(self, volume: PersistentVolume) -> bool:
        return hostpathties.needs_tie(volume, self.paths) and not host_path_ties.tied_node(volume)

    async def _write(self, name: str, node: str) -> str:
        """Ties a volume unless it is tied, and returns its tie once the cache shows that. Raises StatusError."""
        volume = await self._client.get(PERSISTENTVOLUMES, name)
        while self._is_untied(volume):
            change = {"metadata": {"annotations": {host_path_ties.TIED_NODE: node}}}
            try:
                patch = volume_matching.patch_with_precondition(volume, change)
                volume = await self._client.patch(PERSISTENTVOLUMES, name, patch)
            except StatusError as error:
                if error.reason != "Conflict":
                    raise
                volume = await self._client.get(PERSISTENTVOLUMES, name)
        while (cached := self._storage.volumes.get(name)) and _revision(cached) < _revision(volume):
            await self._changed.wait()
        return host_path_ties.tied_node(volume)


def _revision(volume: PersistentVolume) -> int:
    return int(volume.metadata.resourceVersion)
