"""Finds the dependents of an owner in the kinds whose caches cannot tell, before the owner loses its finalizer.

Called by `garbage_collector`. Usually all caches catch up at once, and nothing is listed. A kind that cannot be listed
either, as one with a broken conversion webhook, must not hold up all deletions. As upstream, only its cached
dependents count.
"""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Any

from minik8s.api import kinds as builtin
from minik8s.api.errors import StatusError
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.client.client import Client
from minik8s.client.independent_writes import OVERLOADED
from minik8s.client.informer import Informer
from minik8s.client.unstructured import PartialObject, list_metadata
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_CATCH_UP_S = 5.0
_BUILTIN_GROUPS = frozenset(kind.group for kind in builtin.ALL.values())


async def lagging_caches(informers: Mapping[str, Informer[Any]], revision: int) -> set[str]:
    """Waits until the informers have all objects up to a revision. Returns the names of those that do not get there."""
    lagging = set()

    async def catch_up(name: str, informer: Informer[Any]) -> None:
        try:
            await informer.reach(revision, timeout_s=_CATCH_UP_S)
        except (StatusError, TimeoutError):
            lagging.add(name)

    async with asyncio.TaskGroup() as tasks:
        for name, informer in informers.items():
            if not informer.store.must_list:
                tasks.create_task(catch_up(name, informer))
    # The cache of definitions may have brought further informers meanwhile.
    return lagging | {name for name, informer in informers.items() if informer.store.must_list}


async def list_dependents(
    client: Client, kinds: Iterable[Kind[Any]], owner: ObjectMeta, *, may_skip: bool
) -> tuple[list[tuple[Kind[Any], PartialObject]], list[Kind[Any]]]:
    """Lists the owner's dependents of these kinds at the server, and also returns the kinds that it has skipped.

    Without `may_skip`, every failure is raised.
    """
    dependents = []
    skipped = []
    for kind in kinds:
        if owner.namespace and not kind.namespaced:
            continue
        try:
            objects = await list_metadata(client, kind, namespace=owner.namespace or "")
        except StatusError as error:
            if error.code != 404 and not (may_skip and _is_fault_of_kind(kind, error)):
                raise
            log.warning("leaving out a kind that cannot be listed", kind=kind.name, error=error.message)
            if error.code != 404:
                skipped.append(kind)
            continue
        for obj in objects:
            if any(reference.uid == owner.uid for reference in obj.metadata.ownerReferences or ()):
                dependents.append((kind, obj))
    return dependents, skipped


def _is_fault_of_kind(kind: Kind[Any], error: StatusError) -> bool:
    """Whether a list has failed for another reason than a busy API server. Webhooks and other servers can time out."""
    if kind.group in _BUILTIN_GROUPS:
        return error.reason not in OVERLOADED
    return error.reason != "TooManyRequests"
