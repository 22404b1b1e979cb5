"""The attach/detach controller: attaches CSI volumes to the nodes of pods that use them, and detaches them afterwards.

    pod on a node ─▶ VolumeAttachment ─▶ (the driver's attacher) ─▶ volumesAttached of the Node ─▶ (its kubelet mounts)
    no such pod, and not in volumesInUse ─▶ volumesAttached without it ─▶ no VolumeAttachment

As upstream's attachdetach-controller, it compares the desired with the actual state (attachment_state.py). Each
reconcile of a node makes at most one write, and changes volumesAttached only if the Node is unchanged since it was
read. So a volume that a kubelet has begun to mount stays attached. If only one node may use a volume, others wait.
Unlike upstream, they also wait while attaching it to the first node fails, as the driver may have attached it.

A machine may keep writing to a volume although its Node is lost or deleted. Each volume is therefore detached from such
a node only after its own six minutes, or at once if the node has the taint `out-of-service`. As upstream, a
controller that starts after a Node's deletion cannot know what was mounted there, and does not wait.
"""

import math
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import (
    NODES,
    PERSISTENTVOLUMECLAIMS,
    PERSISTENTVOLUMES,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
)
from minik8s.api.meta_v1 import is_terminating, key_of
from minik8s.api.pod_phases import is_done_with_volumes
from minik8s.api.storage_v1 import CSIDRIVERS, VOLUMEATTACHMENTS, VolumeAttachment
from minik8s.api.volumes import volume_matching
from minik8s.api.volumes.attachments import attachment_name, is_attachment_name, must_be_attached
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.victims import Victim, catch_up
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.volumes.attachment_events import AttachmentEvents
from minik8s.control.controllers.volumes.attachment_state import (
    ActualStateOfWorld,
    AttachedVolume,
    DesiredStateOfWorld,
    VolumeToAttach,
)

LOST_S = 360.0  # how long an unresponsive node keeps a mounted volume that no pod needs
_OTHER_WORKER_WAIT_S = 1.0  # after this time, the attachment that another worker creates exists, or has failed
_OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
_SINGLE_NODE_MODES = {"ReadWriteOnce", "ReadWriteOncePod"}


class AttachmentAction(msgspec.Struct, frozen=True):
    """The next step for the volumes of a node; nothing to do if all fields are empty."""

    attach: VolumeToAttach | None = None
    attached: Sequence[str] | None = None  # the new value of the Node's volumesAttached
    detach: str = ""  # the name of the VolumeAttachment to delete
    blocked: Sequence[VolumeToAttach] = ()  # volumes that another node uses exclusively


def plan_attachments(
    name: str,
    node: Node | None,
    needed: Sequence[VolumeToAttach],
    attachments: Mapping[str, VolumeAttachment],
    *,
    taken: Mapping[str, str],
    is_lost: bool = False,
    given_up: Collection[str] = (),
) -> AttachmentAction:
    """Returns the next step for the node `name` with these VolumeAttachments. Volumes go by their unique names.

    `taken` maps volumes to the nodes that have them. A volume that no pod needs stays attached while the Node reports
    it in use, or is missing, unless the node `is_lost` or the volume is `given_up`.
    """
    if node is None:
        in_use: Iterable[str] = attachments  # Nobody can tell what was mounted on a deleted Node.
    else:
        in_use = (node.status and node.status.volumesInUse) or ()
    to_keep = set() if is_lost else set(in_use).difference(given_up)
    to_keep.update(volume.unique_name for volume in needed)

    # The Node's status comes first, so that its kubelet does not mount a volume that is about to be detached.
    attached = sorted(volume for volume in attachments if volume in to_keep and _is_attached(attachments[volume]))
    if node is not None and attached != sorted(_volumes_attached(node)):
        return AttachmentAction(attached=attached)

    for unique_name, attachment in attachments.items():
        if unique_name not in to_keep and not is_terminating(attachment):
            return AttachmentAction(detach=key_of(attachment))

    missing = [volume for volume in needed if volume.unique_name not in attachments]
    blocked = [volume for volume in missing if volume.is_exclusive and taken.get(volume.unique_name, name) != name]
    attachable = (volume for volume in missing if volume not in blocked)
    return AttachmentAction(attach=next(attachable, None), blocked=tuple(blocked))


class AttachDetachController:
    """Creates and deletes the VolumeAttachments of nodes, and maintains `volumesAttached` in their status.

    Keys are names of Nodes, including deleted ones.
    """

    name = "attachdetach"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._clock = context.clock
        self._events = AttachmentEvents(context.events, context.clock)
        self._nodes = context.informer(COMPACT_NODES)
        self._pods = context.informer(COMPACT_PODS)
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._drivers = context.informer(CSIDRIVERS)
        self._attachments = context.informer(VOLUMEATTACHMENTS)
        self._pods.add_index("claims-on", _nodes_of_pod)
        self._pods.add_index("claimed", volume_matching.pod_claim_keys)
        self._attachments.add_index("node", _nodes_of_own_attachment)
        self._nodes.add_handler(self._on_node_changed)
        self._attachments.add_handler(self._on_attachment_changed)
        self._desired = DesiredStateOfWorld()
        self._actual = ActualStateOfWorld()
        self._unidentified: dict[str, VolumeAttachment] = {}  # those whose volume is not in the actual state yet
        self._in_use: dict[str, set[str]] = {}  # node → the last known volumesInUse, if not empty
        self._blocked: dict[str, set[str]] = {}  # node → the VolumeAttachments of other nodes that it waits for

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(COMPACT_PODS, _nodes_of_pod),
            Watch(COMPACT_NODES, self._keys_of_node),
            Watch(VOLUMEATTACHMENTS, self._nodes_of_attachment),
            Watch(PERSISTENTVOLUMECLAIMS, self._nodes_of_claim),
            Watch(PERSISTENTVOLUMES, self._nodes_of_volume),
        )

    def on_elected(self) -> None:
        """Starts all timers anew: under another leader, a node may have been back, or a pod may have had a volume."""
        self._actual.reset_timers()

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        step, needed = self._plan(key)
        timeout_in_s = self._events.report_failures(needed, self._attachments_by_volume(key))
        holders = self._note_blocked_volumes(key, step.blocked)

        if step.attached is not None:
            await self._report_attached(key, step.attached, needed, writes)
        elif step.detach:
            await self._detach(key, step.detach, writes)
        elif step.attach:
            self._actual.add(step.attach.unique_name, key).is_pending = True
            await writes.create(VOLUMEATTACHMENTS, _attachment_document(step.attach, key))

        if any(holder.is_pending for holder in holders):
            return _OTHER_WORKER_WAIT_S
        waits_s = [timeout_in_s, *map(self._seconds_until_force_detach, self._actual.on_node(key).values())]
        return min((wait_s for wait_s in waits_s if 0 < wait_s < math.inf), default=None)

    def _plan(self, key: str) -> tuple[AttachmentAction, list[VolumeToAttach]]:
        """Updates both states from the caches. Returns the next step for a node, and the volumes that it needs."""
        node = self._nodes.get(key)
        needed = self._needed_volumes(key)
        self._identify_attachments()
        self._actual.update_node(key, self._attachments.store.indexed("node", key))
        attachments = self._attachments_by_volume(key)
        if node is None and not attachments:
            self._in_use.pop(key, None)

        held_back = self._update_timers(key, node, {volume.unique_name for volume in needed})
        given_up = attachments.keys() - held_back
        holders = [self._other_holder(volume, key) for volume in needed]
        taken = {holder.unique_name: holder.node for holder in holders if holder}
        is_lost = any(taint.key == _OUT_OF_SERVICE for taint in (node and node.spec.taints) or ())
        step = plan_attachments(key, node, needed, attachments, taken=taken, is_lost=is_lost, given_up=given_up)
        return step, needed

    async def _report_attached(
        self, key: str, attached: Sequence[str], needed: Iterable[VolumeToAttach], writes: Writes
    ) -> None:
        node = self._nodes.items[key]
        status = {"volumesAttached": [{"name": name, "devicePath": ""} for name in attached]}
        patch = volume_matching.patch_with_precondition(node, {"status": status})
        await writes.patch(NODES, key, patch, subresource="status")
        added = set(attached).difference(_volumes_attached(node))
        for volume in needed:
            if volume.unique_name in added:
                self._events.report_success(volume)

    async def _detach(self, key: str, name: str, writes: Writes) -> None:
        async def is_unneeded() -> bool:
            await catch_up(self._client, self._nodes, self._pods, self._claims, self._volumes)
            step, _ = self._plan(key)
            return step.detach == name

        chosen = [self._attachments.items[name]]
        for victim in await Victim.confirmed(VOLUMEATTACHMENTS, chosen, is_unneeded, may_change=True):
            await victim.delete(writes)

    def _needed_volumes(self, node: str) -> list[VolumeToAttach]:
        """Returns the volumes that pods on a node use and that need to be attached."""
        pods = [pod for pod in self._pods.by_index("claims-on", node) if not is_done_with_volumes(pod)]
        volumes = self._desired.update_node(node, ((pod, self._claimed_volumes(pod)) for pod in pods))
        return [volume for volume in volumes if must_be_attached(self._drivers.get(volume.driver))]

    def _claimed_volumes(self, pod: Pod) -> Iterator[VolumeToAttach]:
        for claim_key in volume_matching.pod_claim_keys(pod):
            claim = self._claims.get(claim_key)
            if claim is None:
                continue
            volume = self._volumes.get(claim.spec.volumeName or "")
            if volume and volume_matching.is_reserved_for_claim(volume, claim) and (source := _csi_volume(volume)):
                yield source

    def _identify_attachments(self) -> None:
        """Finds the volumes of new VolumeAttachments. Without a PersistentVolume, the Node's lists still have them."""
        for name, attachment in list(self._unidentified.items()):
            node = attachment.spec.nodeName
            volume = self._volumes.get(attachment.spec.source.persistentVolumeName or "")
            source = _csi_volume(volume) if volume else None
            candidates = [source.unique_name] if source else []
            candidates += self._in_use.get(node, ())
            candidates += _volumes_attached(self._nodes.get(node))
            if self._actual.identify(name, node, candidates):
                del self._unidentified[name]

    def _attachments_by_volume(self, node: str) -> dict[str, VolumeAttachment]:
        """Returns a node's VolumeAttachments by the unique name of their volume; by their own if that is unknown."""
        names = {volume.attachment: name for name, volume in self._actual.on_node(node).items()}
        attachments = self._attachments.store.indexed("node", node)
        return {names.get(name, name): attachment for name, attachment in attachments.items()}

    def _update_timers(self, key: str, node: Node | None, needed: Collection[str]) -> set[str]:
        """Starts and stops the timers of a node's volumes. Returns those in use whose time is not over."""
        in_use = self._in_use.get(key, ())
        volumes = self._actual.on_node(key)
        is_node_ready = _is_node_ready(node)
        for name, volume in volumes.items():
            if is_node_ready or name in needed or name not in in_use:
                volume.unneeded_since_s = None
            elif volume.unneeded_since_s is None:
                volume.unneeded_since_s = self._clock.monotonic_s()
        return {name for name in in_use if name in volumes and self._seconds_until_force_detach(volumes[name]) > 0}

    def _seconds_until_force_detach(self, volume: AttachedVolume) -> float:
        since_s = volume.unneeded_since_s
        return math.inf if since_s is None else since_s + LOST_S - self._clock.monotonic_s()

    def _other_holder(self, volume: VolumeToAttach, node: str) -> AttachedVolume | None:
        """Returns the volume as another node has it, or is about to get it from another worker."""
        for holder in self._actual.of_volume(volume.unique_name):
            if holder.node != node and (holder.is_pending or holder.attachment in self._attachments.items):
                return holder
        return None

    def _note_blocked_volumes(self, node: str, blocked: Iterable[VolumeToAttach]) -> list[AttachedVolume]:
        """Reports the volumes that a node waits for, and returns them as the other nodes have them."""
        holders = []
        for volume in blocked:
            if holder := self._other_holder(volume, node):
                needed_there = {needed.unique_name: needed.pods for needed in self._needed_volumes(holder.node)}
                self._events.report_multi_attach(volume, needed_there.get(volume.unique_name, ()))
                holders.append(holder)
        self._blocked.pop(node, None)
        if holders:
            self._blocked[node] = {holder.attachment for holder in holders}
        return holders

    def _on_node_changed(self, _: str, old: Node | None, new: Node) -> None:
        if in_use := (new.status and new.status.volumesInUse) or ():
            self._in_use[key_of(new)] = set(in_use)
        else:
            self._in_use.pop(key_of(new), None)

    def _on_attachment_changed(self, type_: str, old: VolumeAttachment | None, new: VolumeAttachment) -> None:
        if type_ == "DELETED":
            self._unidentified.pop(key_of(new), None)
            self._events.forget(key_of(new))
        elif type_ == "ADDED" and _nodes_of_own_attachment(new):
            self._unidentified[key_of(new)] = new

    def _keys_of_node(self, node: Node) -> list[str]:
        """Returns the Node's key if it has volumes; for most nodes, nothing."""
        key = key_of(node)
        status = node.status
        is_listing = status and (status.volumesAttached or status.volumesInUse)
        return [key] if is_listing or self._actual.on_node(key) else []

    def _nodes_of_attachment(self, attachment: VolumeAttachment) -> list[str]:
        """Returns the node of a VolumeAttachment, and the nodes that wait for its volume."""
        waiting = [node for node, names in self._blocked.items() if key_of(attachment) in names]
        return [attachment.spec.nodeName, *waiting]

    def _nodes_of_claim(self, claim: PersistentVolumeClaim) -> set[str]:
        return self._nodes_using(key_of(claim))

    def _nodes_of_volume(self, volume: PersistentVolume) -> set[str]:
        claim = volume.spec.claimRef
        return self._nodes_using(f"{claim.namespace}/{claim.name}") if claim else set()

    def _nodes_using(self, claim_key: str) -> set[str]:
        return {node for pod in self._pods.by_index("claimed", claim_key) for node in _nodes_of_pod(pod)}


def _csi_volume(volume: PersistentVolume) -> VolumeToAttach | None:
    if (source := volume.spec.csi) is None:
        return None
    is_exclusive = set(volume.spec.accessModes or ()) <= _SINGLE_NODE_MODES
    return VolumeToAttach(key_of(volume), source.driver, source.volumeHandle, is_exclusive)


def _attachment_document(volume: VolumeToAttach, node: str) -> dict[str, Any]:
    source = {"persistentVolumeName": volume.volume}
    return {
        "metadata": {"name": attachment_name(volume.driver, volume.handle, node)},
        "spec": {"attacher": volume.driver, "nodeName": node, "source": source},
    }


def _is_attached(attachment: VolumeAttachment) -> bool:
    return attachment.status is not None and bool(attachment.status.attached) and not is_terminating(attachment)


def _is_node_ready(node: Node | None) -> bool:
    return node is not None and is_ready(node)


def _volumes_attached(node: Node | None) -> list[str]:
    return [volume.name for volume in (node and node.status and node.status.volumesAttached) or ()]


def _nodes_of_own_attachment(attachment: VolumeAttachment) -> list[str]:
    """Returns the node of a VolumeAttachment, unless another controller has created that."""
    return [attachment.spec.nodeName] if is_attachment_name(key_of(attachment)) else []


def _nodes_of_pod(pod: Pod) -> list[str]:
    """Returns the node of a pod that uses claims."""
    return [pod.spec.nodeName] if pod.spec.nodeName and volume_matching.pod_volume_claims(pod) else []
