"""Recycles PersistentVolumes with the reclaim policy Recycle: a pod deletes their files for the next claim.

    volumebinder: Released ─▶ pod recycler-for-NAME ─▶ Succeeded ─▶ no claimRef ─▶ volumebinder: Available
                                                    └▶ Failed ────▶ the volume, too

Only for hostPath and nfs. An annotation of the pod names the claim whose files it deletes, so that the result of an
earlier pod is not taken for that of a later one. As upstream's recycler, which is deprecated but still supported.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from minik8s.api.core_v1 import PERSISTENTVOLUMES, PODS, PersistentVolume, Pod
from minik8s.api.meta_v1 import document_of, key_of
from minik8s.api.syntax import quantity
from minik8s.api.volumes import host_path_ties, volume_matching
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.events import NORMAL, WARNING
from minik8s.client.victims import Victim, read_live
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.volumes.claim_binder import patch_claim_or_volume
from minik8s.control.controllers.volumes.volume_binder import can_recycle

_NAMESPACE = "default"
_IMAGE = "registry.k8s.io/build-image/debian-base:bookworm-v1.0.6"
_SCRIPT = 'test -e /scrub && find /scrub -mindepth 1 -delete && test -z "$(ls -A /scrub)" || exit 1'
_TIMEOUTS_S = {"hostPath": (60, 30), "nfs": (300, 30)}  # minimum, and additional seconds for each GiB


class RecyclingAction(msgspec.Struct, frozen=True):
    """The next step in recycling a volume."""

    pod: dict[str, Any] = msgspec.field(default_factory=dict)  # the pod to create
    is_pod_done: bool = False  # the pod has finished and has to be deleted
    is_free: bool = False  # the volume is empty and becomes available
    failure: str = ""


def plan_recycling(volume: PersistentVolume, pod: Pod | None) -> RecyclingAction:
    """Returns the next step; an empty one if there is nothing to do, or the pod is still running."""
    phase = (volume.status and volume.status.phase) or ""
    claim_ref = volume.spec.claimRef
    is_due = phase == "Released" and claim_ref is not None and can_recycle(volume)
    if pod is None:
        return RecyclingAction(pod=_recycler_pod(volume)) if is_due else RecyclingAction()
    recycled_claim_uid = volume_matching.get_annotation(pod, volume_matching.RECYCLED_CLAIM)
    is_pod_for_this_claim = claim_ref is not None and recycled_claim_uid == claim_ref.uid
    if not (is_due and is_pod_for_this_claim):
        return RecyclingAction(is_pod_done=pod.metadata.deletionTimestamp is None)
    if pod_rules.phase(pod) == "Succeeded":
        return RecyclingAction(is_free=True)
    if pod_rules.phase(pod) == "Failed":
        cause = (pod.status and pod.status.message) or "pod failed, pod.Status.Message unknown"
        return RecyclingAction(failure=f"Recycle failed: failed to recycle volume: {cause}")
    return RecyclingAction()


def _recycler_pod(volume: PersistentVolume) -> dict[str, Any]:
    assert volume.spec.claimRef is not None
    kind = "hostPath" if volume.spec.hostPath else "nfs"
    source = document_of(getattr(volume.spec, kind))
    timeout_min_s, timeout_per_gib_s = _TIMEOUTS_S[kind]
    gibibytes = quantity.integer_value((volume.spec.capacity or {}).get("storage", "0")) // 2**30
    container = {
        "name": "pv-recycler",
        "image": _IMAGE,
        "command": ["/bin/sh"],
        "args": ["-c", _SCRIPT],
        "volumeMounts": [{"name": "vol", "mountPath": "/scrub"}],
    }
    spec: dict[str, Any] = {
        "activeDeadlineSeconds": max(timeout_min_s, gibibytes * timeout_per_gib_s),
        "restartPolicy": "Never",
        "containers": [container],
        "volumes": [{"name": "vol", kind: source}],
    }
    if node_selector := volume.spec.nodeAffinity and volume.spec.nodeAffinity.required:
        spec["affinity"] = {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": document_of(node_selector)}
        }
    elif node := host_path_ties.tied_node(volume):
        spec["nodeSelector"] = {"kubernetes.io/hostname": node.replace(",", "_")}  # No node matches a tie to several.
    annotations = {volume_matching.RECYCLED_CLAIM: volume.spec.claimRef.uid}
    if volume_matching.get_annotation(volume, host_path_ties.UNRECORDED):
        annotations[host_path_ties.UNRECORDED] = "true"
    meta = {"name": f"{volume_matching.RECYCLER_PREFIX}{key_of(volume)}", "annotations": annotations}
    return {"metadata": meta, "spec": spec}


class VolumeRecycler:
    """Runs a pod for each released volume that has to be emptied.

    Keys are PersistentVolumes, including deleted ones.
    """

    name = "volumerecycler"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._events = context.events
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._pods = context.informer(COMPACT_PODS)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(PERSISTENTVOLUMES, lambda volume: [key_of(volume)] if can_recycle(volume) else []),
            Watch(COMPACT_PODS, _volumes_of_pod),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        name = f"{volume_matching.RECYCLER_PREFIX}{key}"
        pod = self._pods.get(f"{_NAMESPACE}/{name}")
        volume = self._volumes.get(key)
        if pod is not None and not volume_matching.get_annotation(pod, volume_matching.RECYCLED_CLAIM):
            return None  # The pod has the name of a recycler pod, but was not created by this controller.
        step = _plan_even_if_deleted(volume, pod)
        if step.pod:
            # Deleted data cannot be restored, and the cache may be stale: read the volume from the server.
            live_step = await self._plan_with_live_volume(key, pod)
            if live_step.pod:
                await writes.create(PODS, live_step.pod, namespace=_NAMESPACE)
        elif pod and step.is_pod_done:
            await self._delete_pod(key, pod, writes)
        elif volume and step.is_free:
            metadata = {"annotations": {volume_matching.BOUND_BY_CONTROLLER: None}}
            victim = Victim.unchanged(PERSISTENTVOLUMES, volume)
            await victim.patch(writes, {"metadata": metadata, "spec": {"claimRef": None}})
            self._events.event(volume, NORMAL, "VolumeRecycled", "Volume recycled")
        elif volume and step.failure:
            status = {"phase": "Failed", "reason": "VolumeFailedRecycle", "message": step.failure}
            await patch_claim_or_volume(writes, volume, {"status": status}, subresource="status")
            self._events.event(volume, WARNING, "VolumeFailedRecycle", step.failure)
        return None

    async def _delete_pod(self, key: str, pod: Pod, writes: Writes) -> None:
        async def is_done() -> bool:
            return (await self._plan_with_live_volume(key, pod)).is_pod_done

        for victim in await Victim.confirmed(PODS, [pod], is_done, may_change=True):
            await victim.delete(writes)

    async def _plan_with_live_volume(self, key: str, pod: Pod | None) -> RecyclingAction:
        return _plan_even_if_deleted(await read_live(self._client, PERSISTENTVOLUMES, key), pod)


def _plan_even_if_deleted(volume: PersistentVolume | None, pod: Pod | None) -> RecyclingAction:
    """As `plan_recycling`, also for a volume that is gone."""
    return plan_recycling(volume, pod) if volume else RecyclingAction(is_pod_done=pod is not None)


def _volumes_of_pod(pod: Pod) -> list[str]:
    name = pod.metadata.name
    is_recycler = pod.metadata.namespace == _NAMESPACE and name.startswith(volume_matching.RECYCLER_PREFIX)
    return [name.removeprefix(volume_matching.RECYCLER_PREFIX)] if is_recycler else []
