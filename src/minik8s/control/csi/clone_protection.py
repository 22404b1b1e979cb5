"""Lets a deleted claim go when no clone of it is being made. The provisioner has added the finalizer that keeps it."""

from collections.abc import Iterable

from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PersistentVolumeClaim
from minik8s.api.meta_v1 import key_of
from minik8s.client.controller import Writes
from minik8s.client.victims import catch_up
from minik8s.control.csi.context import Context, Watch
from minik8s.control.csi.source_protection import CLONE_SOURCE, is_protected, release_source

_BY_SOURCE = "clone of"


class CloningProtectionController:
    """Removes the finalizer of a clone's source, as upstream's external-provisioner. Keys are claims."""

    name = "cloning-protection"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._claims.add_index(_BY_SOURCE, _awaited_source)

    def watches(self) -> Iterable[Watch]:
        return (Watch(PERSISTENTVOLUMECLAIMS, lambda claim: [key_of(claim), *_awaited_source(claim)]),)

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        async def is_unused() -> bool:
            await catch_up(self._client, self._claims)
            return not self._claims.by_index(_BY_SOURCE, key)

        claim = self._claims.get(key)
        if claim is None or not claim.metadata.deletionTimestamp:
            return None
        if is_protected(claim, CLONE_SOURCE) and not self._claims.by_index(_BY_SOURCE, key):
            await release_source(claim, CLONE_SOURCE, is_unused, writes)
        return None


def _awaited_source(claim: PersistentVolumeClaim) -> list[str]:
    """Returns the key of the claim that this one is to be a clone of, until it has its volume."""
    source = claim.spec.dataSource or claim.spec.dataSourceRef
    is_waiting = not claim.spec.volumeName and claim.metadata.deletionTimestamp is None
    if source is None or source.kind != PERSISTENTVOLUMECLAIMS.name or not is_waiting:
        return []
    return [f"{claim.metadata.namespace}/{source.name}"]
