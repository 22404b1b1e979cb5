"""Keeps a claim while a snapshot or a clone of its volume is being made, by the finalizers of upstream's sidecars."""

from collections.abc import Awaitable, Callable

from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PersistentVolumeClaim
from minik8s.api.errors import internal
from minik8s.api.meta_v1 import key_of
from minik8s.api.volumes import volume_matching
from minik8s.client.controller import Writes
from minik8s.client.victims import Victim

SNAPSHOT_SOURCE = "snapshot.storage.kubernetes.io/pvc-as-source-protection"
CLONE_SOURCE = "provisioner.storage.kubernetes.io/cloning-protection"


def is_protected(claim: PersistentVolumeClaim, finalizer: str) -> bool:
    """Whether a claim has a finalizer."""
    return finalizer in (claim.metadata.finalizers or ())


async def protect_source(claim: PersistentVolumeClaim, finalizer: str, writes: Writes) -> None:
    """Gives a claim a finalizer. Raises StatusError, also if it is too late for that.

    If the cached claim has the finalizer, the patch changes nothing, but confirms that the server has this claim.
    """
    meta = claim.metadata
    added = [] if is_protected(claim, finalizer) else [finalizer]
    if added and meta.deletionTimestamp:
        raise internal(f"the source claim {key_of(claim)} is being deleted")
    change = {"metadata": {"finalizers": [*(meta.finalizers or ()), *added]}}
    patch = volume_matching.patch_with_precondition(claim, change)
    await writes.patch(PERSISTENTVOLUMECLAIMS, meta.name, patch, namespace=meta.namespace)


async def release_source(
    claim: PersistentVolumeClaim, finalizer: str, is_unused: Callable[[], Awaitable[bool]], writes: Writes
) -> None:
    """Removes the finalizer of a claim, if `is_unused` confirms at the server that no copy is being made."""
    for victim in await Victim.confirmed(PERSISTENTVOLUMECLAIMS, [claim], is_unused):
        await victim.remove_finalizer(writes, finalizer)
