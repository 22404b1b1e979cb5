"""Storage protection: keeps deleted claims, volumes and VolumeAttributesClasses until they are no longer in use.

As upstream's pvc-protection, pv-protection and vac-protection controllers. The admission plugin
StorageObjectInUseProtection adds a finalizer to each new object, and these controllers remove it. A claim is in use
while a scheduled pod names it, even a finished one; a volume while it is bound; a class while a volume or claim has or
requests it. Objects without the finalizer get it again, unless they are being deleted.
"""

from collections.abc import Iterable
from typing import Any

from minik8s.api.core_v1 import (
    PERSISTENTVOLUMECLAIMS,
    PERSISTENTVOLUMES,
    PODS,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
)
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import key_of, split_key
from minik8s.api.storage_v1 import VOLUMEATTRIBUTESCLASSES
from minik8s.api.volumes import volume_matching
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.control.controllers.shared.context import Context, Watch

CLAIM_FINALIZER = "kubernetes.io/pvc-protection"
VOLUME_FINALIZER = "kubernetes.io/pv-protection"
CLASS_FINALIZER = "kubernetes.io/vac-protection"


def pod_uses_claim(pod: Pod, claim: PersistentVolumeClaim) -> bool:
    """Whether a pod keeps a claim of its namespace from being removed. An unscheduled pod does not: it cannot start.

    The claim of an ephemeral volume is released when the kubelet is done with the pod, as the pod may wait for it.
    """
    assert pod.metadata is not None and claim.metadata is not None
    if not (pod.spec and pod.spec.nodeName):
        return False
    is_shut_down = pod.metadata.deletionTimestamp is not None and pod.metadata.deletionGracePeriodSeconds == 0
    return any(
        not each.is_own or not (is_shut_down or volume_matching.ephemeral_claim_owner_error(pod, claim))
        for each in volume_matching.pod_volume_claims(pod)
        if each.name == claim.metadata.name
    )


def updated_finalizers(obj: Any, finalizer: str, *, is_used: bool) -> list[str] | None:
    """Returns the new list of finalizers; None if the object needs no change."""
    finalizers = list(obj.metadata.finalizers or ())
    if obj.metadata.deletionTimestamp is None:
        return None if finalizer in finalizers else [*finalizers, finalizer]
    if finalizer not in finalizers or is_used:
        return None
    return [name for name in finalizers if name != finalizer]


class ClaimProtectionController:
    """Keeps deleted claims until no pod uses them. Keys are PersistentVolumeClaims."""

    name = "pvcprotection"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._pods = context.informer(COMPACT_PODS)
        self._pods.add_index("claim", _claim_keys)

    def watches(self) -> Iterable[Watch]:
        return (Watch(PERSISTENTVOLUMECLAIMS, lambda claim: [key_of(claim)]), Watch(COMPACT_PODS, _claim_keys))

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        claim = self._claims.get(key)
        if claim is None:
            return None
        namespace, _ = split_key(key)
        is_used = any(pod_uses_claim(pod, claim) for pod in self._pods.by_index("claim", key))
        patch = updated_finalizers(claim, CLAIM_FINALIZER, is_used=is_used)
        if patch is None:
            return None
        if claim.metadata.deletionTimestamp is not None:
            # A running pod would lose its data, and the cache may be stale: list the pods from the server.
            live = (await self._client.list(PODS, namespace=namespace)).items
            if any(pod_uses_claim(pod, claim) for pod in live):
                return None
        await _patch_finalizers(writes, PERSISTENTVOLUMECLAIMS, claim, patch)
        return None


class VolumeProtectionController:
    """Keeps deleted volumes until they are no longer bound. Keys are PersistentVolumes."""

    name = "pvprotection"

    def __init__(self, context: Context) -> None:
        self._volumes = context.informer(PERSISTENTVOLUMES)

    def watches(self) -> Iterable[Watch]:
        return (Watch(PERSISTENTVOLUMES, lambda volume: [key_of(volume)]),)

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        volume = self._volumes.get(key)
        if volume is None:
            return None
        is_used = volume.status is not None and volume.status.phase == "Bound"
        patch = updated_finalizers(volume, VOLUME_FINALIZER, is_used=is_used)
        if patch is not None:
            await _patch_finalizers(writes, PERSISTENTVOLUMES, volume, patch)
        return None


class AttributesClassProtectionController:
    """Keeps deleted VolumeAttributesClasses until no volume or claim uses them. Keys are VolumeAttributesClasses."""

    name = "vacprotection"

    def __init__(self, context: Context) -> None:
        self._classes = context.informer(VOLUMEATTRIBUTESCLASSES)
        self._users = (context.informer(PERSISTENTVOLUMECLAIMS), context.informer(PERSISTENTVOLUMES))
        for users in self._users:
            users.add_index("attributes", _attributes_class_names)

    def watches(self) -> Iterable[Watch]:
        # The event of a claim does not have its previous class, so all classes that are being deleted are checked.
        return (
            Watch(VOLUMEATTRIBUTESCLASSES, lambda attributes: [key_of(attributes)]),
            Watch(PERSISTENTVOLUMECLAIMS, self._terminating_class_keys),
            Watch(PERSISTENTVOLUMES, self._terminating_class_keys),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        attributes = self._classes.get(key)
        if attributes is None:
            return None
        patch = updated_finalizers(
            attributes, CLASS_FINALIZER, is_used=any(users.by_index("attributes", key) for users in self._users)
        )
        if patch is not None:
            await _patch_finalizers(writes, VOLUMEATTRIBUTESCLASSES, attributes, patch)
        return None

    def _terminating_class_keys(self, user: Any) -> list[str]:
        return [key_of(each) for each in self._classes.items.values() if each.metadata.deletionTimestamp is not None]


def _attributes_class_names(user: PersistentVolume | PersistentVolumeClaim) -> list[str]:
    """Returns the classes that a volume has, or that a claim has, requests or is changing to."""
    status = user.status if isinstance(user, PersistentVolumeClaim) else None
    changing = status.modifyVolumeStatus if status else None
    names = {
        user.spec.volumeAttributesClassName if user.spec else None,
        status.currentVolumeAttributesClassName if status else None,
        changing.targetVolumeAttributesClassName if changing else None,
    }
    return [name for name in names if name]


def _claim_keys(pod: Pod) -> list[str]:
    assert pod.metadata is not None
    return [f"{pod.metadata.namespace}/{claim.name}" for claim in volume_matching.pod_volume_claims(pod)]


async def _patch_finalizers(writes: Writes, kind: Kind[Any], obj: Any, finalizers: list[str]) -> None:
    meta = {"uid": obj.metadata.uid, "resourceVersion": obj.metadata.resourceVersion}
    patch = {"metadata": meta | {"finalizers": finalizers or None}}
    await writes.patch(kind, obj.metadata.name, patch, namespace=obj.metadata.namespace or "")
