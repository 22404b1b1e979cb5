"""Keeps a container from starting to write to a ReadWriteOnce volume while an outdated pod can still do so.

The nodes of a machine can share volumes, so nothing else would keep the database of a node that is cut off from
writing beside its replacement. A *holder* is another pod that runs or starts a container, and can write to the files:

    volume_holders.py: who has the files ─▶ runtimes: who runs ─▶ API: is the holder outdated ─▶ start, or FailedMount

The holder's kubelet is never asked, because it may be dead, frozen or cut off.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import ExitStack, asynccontextmanager
from enum import Enum

import msgspec

from minik8s.api.core_v1 import PODS, Container, PersistentVolumeClaim, Pod
from minik8s.api.errors import StatusError
from minik8s.api.volumes.holder_annotations import HOLDER_NODE, HOLDER_POD, SHARED_CLAIM
from minik8s.api.volumes.volume_matching import pod_volume_claims
from minik8s.client.events import WARNING
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.volumes.volume_holders import VolumeUser, announcing_start, find_volume_users

_REPEAT_S = 120.0  # for the event of a waiting pod, as upstream
_SLOW_START_S = 10.0  # Another pod's start is worth an event if it takes longer.


class HolderState(Enum):
    """What the API says of a holder. The values continue a sentence about it."""

    LIVING = "is running"
    TERMINATING = "is terminating"
    DELETED = "is deleted"
    UNKNOWN = "may be terminating, which this node cannot read from the API"


class VolumeHolder(msgspec.Struct, frozen=True):
    """A pod that runs or starts a container, and has the files of a volume."""

    user: VolumeUser  # with the name that its node has in the API
    key: str  # NAMESPACE/NAME; "" if its runtime has no running container yet
    claims: frozenset[str] = frozenset()  # NAMESPACE/NAME of each, if it is on another node


def is_for_one_node(claim: PersistentVolumeClaim) -> bool:
    """Returns whether a claim asks to be written by one node only."""
    modes = claim.spec.accessModes or ()
    return "ReadWriteMany" not in modes and ("ReadWriteOnce" in modes or "ReadWriteOncePod" in modes)


def written_volumes(pod: Pod, containers: Iterable[Container]) -> set[str]:
    """Returns the names of the pod's volumes to which one of these containers can write."""
    names: set[str] = set()
    for container in containers:
        names.update(mount.name for mount in container.volumeMounts or () if not mount.readOnly)
        names.update(device.name for device in container.volumeDevices or ())
    for volume in pod.spec.volumes or ():
        if volume.persistentVolumeClaim and volume.persistentVolumeClaim.readOnly:
            names.discard(volume.name)
    return names


async def check_holders(node: LaunchContext, pod: Pod, container: Container) -> list[VolumeHolder]:
    """Returns the holders beside which a container may start. Raises LaunchError if it must wait, and CriError."""
    holders = []
    for holder in await _find_holders(node, pod, container):
        if holder.user.node and not holder.key:
            raise _wait_for_start(node, pod, holder.user)
        if holder.user.node:
            state, claims = await read_pod(node, holder.key, holder.user.uid)
            holder = msgspec.structs.replace(holder, claims=claims)
        else:
            state = _state_on_own_node(pod, node.find_pod(holder.user.uid))
        if state is not HolderState.LIVING:
            message = _waiting_message(holder, state)
            node.emit_lasting(
                pod, WARNING, "FailedMount", message, repeat_s=_REPEAT_S, annotations=_annotations(holder)
            )
            raise LaunchError("ContainerCreating", message, is_passing=True)
        holders.append(holder)

    # A kubelet that was frozen or cut off may not know yet that its own pod is the outdated one.
    if any(holder.user.node for holder in holders):
        own_key = f"{pod.metadata.namespace}/{pod.metadata.name}"
        state, _ = await read_pod(node, own_key, pod.metadata.uid)
        if state is not HolderState.LIVING:
            raise _try_again()
    if ready := node.ready.get(pod.metadata.uid):
        ready.starts_seen_at_s.clear()
    return holders


@asynccontextmanager
async def starting_container(node: LaunchContext, pod: Pod, container: Container) -> AsyncIterator[None]:
    """Makes the pod a holder while its container is started. Raises LaunchError if that must wait, and CriError.

    Each kubelet announces its start before it looks for holders a last time, so of two that start at once, at least one
    sees the other. The API is asked before that, because a pod that waits for it must not block others.
    """
    if not _guarded_volumes(node, pod, container):
        yield
        return
    approved = {holder.user.uid: holder for holder in await check_holders(node, pod, container)}
    with ExitStack() as announcement:
        try:
            announcement.enter_context(announcing_start(node.pod_directory(pod.metadata.uid)))
        except BlockingIOError:
            raise _try_again() from None
        holders = await _find_holders(node, pod, container)
        if any(holder.user.node and holder.user.uid not in approved for holder in holders):
            raise _try_again()
        if neighbor := next((holder for holder in holders if holder.user.node and holder.key), None):
            _warn_of_neighbor(node, pod, neighbor, approved[neighbor.user.uid].claims)
        yield


async def _find_holders(node: LaunchContext, pod: Pod, container: Container) -> list[VolumeHolder]:
    """Raises LaunchError and CriError. It reads the locks before the runtimes, so it misses no start that ends."""
    volumes = _guarded_volumes(node, pod, container)
    if not volumes:
        return []
    holders = []
    try:
        for user in await asyncio.to_thread(find_volume_users, node.pod_directory(pod.metadata.uid), volumes):
            key = await _running_pod_key(node, user)
            if key or user.is_starting:
                registered_name = node.registered_names.get(user.node, user.node)
                holders.append(VolumeHolder(msgspec.structs.replace(user, node=registered_name), key))
    except OSError as error:
        raise node.report_mount_failure(pod, f"cannot find out which pods use its volumes: {error}") from error
    return holders


async def _running_pod_key(node: LaunchContext, user: VolumeUser) -> str:
    """Returns the namespace and name of a pod if it has a running container, and otherwise ""."""
    if user.node:
        return await asyncio.to_thread(node.find_running_pod, user.node, user.uid) if node.find_running_pod else ""
    view = await node.cri.pod_view(user.uid)
    is_running = any(container.state == "running" for container in view.containers)
    return f"{view.namespace}/{view.name}" if is_running else ""


def _guarded_volumes(node: LaunchContext, pod: Pod, container: Container) -> list[str]:
    """Returns the volumes with a ReadWriteOnce claim to which a container can write."""
    ready = node.ready.get(pod.metadata.uid)
    if ready is None:
        return []
    return sorted(written_volumes(pod, [container]) & ready.for_one_node)


async def read_pod(node: LaunchContext, key: str, uid: str) -> tuple[HolderState, frozenset[str]]:
    """Returns the state of a pod, and its claims."""
    namespace, _, name = key.partition("/")
    try:
        pod = await (node.volume_reader or node.client).get(PODS, name, namespace=namespace)
    except StatusError as error:
        return HolderState.DELETED if error.reason == "NotFound" else HolderState.UNKNOWN, frozenset()
    if pod.metadata.uid != uid:
        return HolderState.DELETED, frozenset()
    state = HolderState.TERMINATING if pod.metadata.deletionTimestamp else HolderState.LIVING
    return state, frozenset(_claims_by_volume(pod).values())


def _claims_by_volume(pod: Pod) -> dict[str, str]:
    return {volume: f"{pod.metadata.namespace}/{claim}" for volume, claim, _ in pod_volume_claims(pod)}


def _state_on_own_node(pod: Pod, holder: Pod | None) -> HolderState:
    """The pods of one node may share a volume in Kubernetes, so a pod only waits for one that it can be replacing."""
    if holder is None:
        return HolderState.DELETED
    is_replaced = holder.metadata.deletionTimestamp and _controller_uids(holder) & _controller_uids(pod)
    return HolderState.TERMINATING if is_replaced else HolderState.LIVING


def _controller_uids(pod: Pod) -> set[str]:
    return {owner.uid for owner in pod.metadata.ownerReferences or () if owner.controller}


def _wait_for_start(node: LaunchContext, pod: Pod, user: VolumeUser) -> LaunchError:
    """Returns the error for a holder that is only being started. That takes a moment, unless its node is frozen."""
    now_s = asyncio.get_running_loop().time()
    seen_at_s = node.ready[pod.metadata.uid].starts_seen_at_s.setdefault(user.uid, now_s)
    if now_s - seen_at_s >= _SLOW_START_S:
        message = (
            f'MountVolume.SetUp failed for volume "{user.volume}": the node {user.node} has begun to start the pod '
            f"with the UID {user.uid} on the files of this ReadWriteOnce volume. Check whether that node is paused"
        )
        node.emit_lasting(pod, WARNING, "FailedMount", message, repeat_s=_REPEAT_S)
    return _try_again()


def _try_again() -> LaunchError:
    return LaunchError("ContainerCreating", "another pod is starting on the same volume", is_passing=True)


def _annotations(holder: VolumeHolder) -> dict[str, str]:
    """Returns the facts from which `minik8s why` finds the way out for a pod that waits."""
    return {HOLDER_POD: holder.key, HOLDER_NODE: holder.user.node}


def _waiting_message(holder: VolumeHolder, state: HolderState) -> str:
    """Returns the message for a pod that waits, which names the holder and says why it is outdated."""
    user = holder.user
    where = f"the node {user.node}" if user.node else "this node"
    message = (
        f'MountVolume.SetUp failed for volume "{user.volume}": the pod {holder.key or user.uid} on {where} still runs '
        f"on the files of this ReadWriteOnce volume, and {state.value}. This pod waits until that one has stopped"
    )
    return message if user.node else f"{message}. Kubernetes would let both write at the same time"


def _warn_of_neighbor(node: LaunchContext, pod: Pod, holder: VolumeHolder, its_claims: frozenset[str]) -> None:
    """Warns of a living holder on another node. No strategy keeps the pods of different claims apart."""
    claim = _claims_by_volume(pod)[holder.user.volume]
    is_shared = claim in its_claims
    advice = "use one replica, and the strategy Recreate" if is_shared else "give each volume its own path"
    message = (
        f'The ReadWriteOnce volume "{holder.user.volume}" has the same files as in the pod {holder.key} on the node '
        f"{holder.user.node}. Nodes on separate machines would not share it. If both pods run a database, they can "
        f"damage it: {advice}"
    )
    annotations = {SHARED_CLAIM: claim if is_shared else ""}
    node.emit_lasting(pod, WARNING, "VolumeSharedByNodes", message, annotations=annotations)
