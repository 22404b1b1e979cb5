"""Adopts orphans that match a controller's selector, and releases objects that do not match, by ownerReferences."""

from collections.abc import Iterable, Sequence
from typing import Any

from minik8s.api.kind import Kind
from minik8s.client.client import Client
from minik8s.client.controller import Writes
from minik8s.client.independent_writes import defer_write_errors
from minik8s.control.controllers.shared.controller_refs import adoption_patch, release_patch


async def adopt_and_release(
    client: Client,
    owner: Any,
    kind: Kind[Any],
    children: Kind[Any],
    *,
    adopt: Sequence[Any],
    let_go: Iterable[Any],
    writes: Writes,
    finalizer: str = "",
) -> None:
    """Adopts and releases objects for `owner`, whose kind is `kind`.

    If `finalizer` is given, adopted objects get it and released ones lose it.
    """
    namespace, name = owner.metadata.namespace or "", owner.metadata.name or ""
    if adopt:
        # The owner may be being deleted, although the cache does not show it: it would take adopted objects with it.
        live = await client.get(kind, name, namespace=namespace)
        if live.metadata.uid != owner.metadata.uid or live.metadata.deletionTimestamp is not None:
            adopt = ()
    changes = [(child, dict(adoption_patch(owner, kind, child)), [finalizer]) for child in adopt]
    changes += [(child, dict(release_patch(owner, child)), []) for child in let_go]
    with defer_write_errors() as attempt:
        for child, patch, added in changes:
            if finalizer:
                finalizers = [name for name in child.metadata.finalizers or () if name != finalizer]
                patch["metadata"] |= {"finalizers": [*finalizers, *added] or None}
            with attempt():
                await writes.patch(children, child.metadata.name, patch, namespace=namespace)
