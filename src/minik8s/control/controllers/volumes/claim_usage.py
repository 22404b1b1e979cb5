"""Sets the condition Unused of bound PersistentVolumeClaims, which says since when no unfinished pod names them."""

from collections.abc import Iterable

from minik8s.api.conditions import condition_patch, condition_status
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PersistentVolumeClaim, Pod
from minik8s.api.meta_v1 import is_terminating, key_of
from minik8s.api.pod_phases import is_done_with_volumes
from minik8s.api.request import STRATEGIC_MERGE_PATCH
from minik8s.api.volumes import volume_matching
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.kit.time.clock import timestamp

_BY_CLAIM = "named claim"
_USED = frozendict(status="False", reason="PodUsingPVC", message="A pod is currently referencing this PVC")
_UNUSED = frozendict(status="True", reason="NoPodsUsingPVC", message="No pods are currently referencing this PVC")


class ClaimUsageController:
    """Keeps the condition up to date. Keys are PersistentVolumeClaims."""

    name = "pvcusage"

    def __init__(self, context: Context) -> None:
        self._clock = context.clock
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._pods = context.informer(COMPACT_PODS)
        self._pods.add_index(_BY_CLAIM, volume_matching.pod_claim_keys)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(PERSISTENTVOLUMECLAIMS, lambda claim: [key_of(claim)]),
            Watch(COMPACT_PODS, volume_matching.pod_claim_keys),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        claim = self._claims.get(key)
        if claim is None or is_terminating(claim) or not volume_matching.is_bound(claim):
            return None
        is_used = any(_needs_claim(pod, claim) for pod in self._pods.by_index(_BY_CLAIM, key))
        condition = {"type": volume_matching.UNUSED, **(_USED if is_used else _UNUSED)}
        if condition_status(claim, volume_matching.UNUSED) == condition["status"]:
            return None
        status = condition_patch(claim, condition, timestamp(self._clock))
        await writes.patch(
            PERSISTENTVOLUMECLAIMS,
            claim.metadata.name,
            volume_matching.patch_with_precondition(claim, {"status": status}),
            namespace=claim.metadata.namespace,
            patch_type=STRATEGIC_MERGE_PATCH,
            subresource="status",
        )
        return None


def _needs_claim(pod: Pod, claim: PersistentVolumeClaim) -> bool:
    """Whether a pod names the claim and is not done with it. Unlike for the claim's protection, it needs no node."""
    if is_done_with_volumes(pod):
        return False
    uses = [use for use in volume_matching.pod_volume_claims(pod) if use.name == claim.metadata.name]
    return any(not use.is_own or not volume_matching.ephemeral_claim_owner_error(pod, claim) for use in uses)
