"""Asks the API server whether a cached object is still true. These are the usual reasons for `Victim.confirmed`.

If the answer is no, an event of that object is on its way, and starts the next reconcile.
"""

from typing import Any

from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectWithMetadata, split_key
from minik8s.client.client import Client
from minik8s.client.unstructured import metadata_kind
from minik8s.client.victims import read_again, read_live


async def has_same_spec(client: Client, kind: Kind[Any], workload: ObjectWithMetadata) -> bool:
    """Whether a workload still exists with its cached spec, and no deletion has begun since. Its status may differ."""
    cached = workload.metadata
    live = await read_again(client, metadata_kind(kind), workload)
    if live is None:
        return False
    return live.metadata.generation == cached.generation and live.metadata.deletionTimestamp == cached.deletionTimestamp


async def is_cache_current(client: Client, kind: Kind[Any], key: str, cached: ObjectWithMetadata | None) -> bool:
    """Whether the server has exactly the cached version of an object, or lacks it as the cache does."""
    namespace, name = split_key(key)
    live = await read_live(client, metadata_kind(kind), name, namespace=namespace)
    if cached is None:
        return live is None
    return live is not None and live.metadata.resourceVersion == cached.metadata.resourceVersion
