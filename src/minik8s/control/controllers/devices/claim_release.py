"""Releases ResourceClaims that pods no longer use, so that other pods can have their devices.

One half of upstream's resource-claim-controller; `pod_claims` is the other. A pod that has finished, or that was
deleted before it got a node, loses its reservation. When the last reservation is gone, the devices are deallocated.
Claims that were created for a pod are deleted when it has finished; the garbage collector deletes them after the pod
itself.
"""

from collections.abc import Iterable
from typing import Any

from minik8s.api.compute_resources import resource_claims
from minik8s.api.core_v1 import PODS, Pod
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import controller_of, document_of, key_of
from minik8s.api.resource_v1 import RESOURCECLAIMS, ResourceClaim, ResourceClaimConsumerReference
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.control.controllers.shared.context import Context, Watch


def is_pod_done(pod: Pod) -> bool:
    """Whether the pod will not use its claims any more."""
    assert pod.metadata is not None
    if (pod.status and pod.status.phase) in ("Succeeded", "Failed"):
        return True
    return pod.metadata.deletionTimestamp is not None and not (pod.spec and pod.spec.nodeName)


class ClaimReleaseController:
    """Removes reservations and allocations that no pod needs. Keys are ResourceClaims."""

    name = "resourceclaim-release"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._pods = context.informer(COMPACT_PODS)
        self._claims = context.informer(RESOURCECLAIMS)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(RESOURCECLAIMS, lambda claim: [key_of(claim)]),
            Watch(
                COMPACT_PODS,
                resource_claims.pod_claim_keys,
                lambda type_, _, pod: type_ == "DELETED" or is_pod_done(pod),
            ),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        claim = self._claims.get(key)
        if claim is None:
            return None
        assert claim.metadata is not None
        users = (claim.status and claim.status.reservedFor) or []
        remaining = [user for user in users if await self._is_claim_needed_by_consumer(claim, user)]
        is_protected = resource_claims.FINALIZER in (claim.metadata.finalizers or ())
        is_unused = not remaining and (len(users) > 0 or claim.metadata.deletionTimestamp is not None)
        if len(remaining) < len(users) or (is_unused and is_protected and resource_claims.is_allocated(claim)):
            status: dict[str, Any] = {"reservedFor": document_of(remaining) or None}
            if is_unused and is_protected:
                status |= {"allocation": None, "devices": None}
            claim = await self._patch_claim(claim, {"status": status}, writes, "status")
        assert claim.metadata is not None
        if is_unused and is_protected and not resource_claims.is_allocated(claim):
            finalizers = [name for name in claim.metadata.finalizers or () if name != resource_claims.FINALIZER]
            claim = await self._patch_claim(claim, {"metadata": {"finalizers": finalizers}}, writes)
        if not remaining and self._is_owner_pod_done_or_replaced(claim):
            assert claim.metadata is not None
            await writes.delete(
                RESOURCECLAIMS, claim.metadata.name or "", namespace=claim.metadata.namespace, uid=claim.metadata.uid
            )
        return None

    async def _is_claim_needed_by_consumer(self, claim: ResourceClaim, user: ResourceClaimConsumerReference) -> bool:
        """Whether a user of a claim still needs it. Users other than pods are never removed."""
        if user.apiGroup or user.resource != "pods":
            return True
        assert claim.metadata is not None
        pod = self._pods.get(f"{claim.metadata.namespace}/{user.name}")
        if pod is None:
            # The scheduler may have reserved the claim for a pod that the cache does not show yet.
            try:
                pod = await self._client.get(PODS, user.name, namespace=claim.metadata.namespace or "")
            except StatusError as error:
                if error.reason != "NotFound":
                    raise
                return False
        return pod.metadata is not None and pod.metadata.uid == user.uid and not is_pod_done(pod)

    def _is_owner_pod_done_or_replaced(self, claim: ResourceClaim) -> bool:
        """Whether the claim was created for a pod that will not use it."""
        owner = controller_of(claim)
        assert claim.metadata is not None
        if owner is None or owner.kind != PODS.name or claim.metadata.deletionTimestamp is not None:
            return False
        pod = self._pods.get(f"{claim.metadata.namespace}/{owner.name}")
        return pod is not None and pod.metadata is not None and (pod.metadata.uid != owner.uid or is_pod_done(pod))

    async def _patch_claim(
        self, claim: ResourceClaim, patch: dict[str, Any], writes: Writes, subresource: str = ""
    ) -> ResourceClaim:
        meta = claim.metadata
        assert meta is not None
        # The patch replaces whole lists, so it must fail if the claim has changed since it was read.
        patch["metadata"] = patch.get("metadata", {}) | {"uid": meta.uid, "resourceVersion": meta.resourceVersion}
        return await writes.patch(
            RESOURCECLAIMS, meta.name or "", patch, namespace=meta.namespace or "", subresource=subresource
        )
