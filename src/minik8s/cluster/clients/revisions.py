"""Reads the earlier versions of objects from the store, which keeps them until a compaction."""

from collections.abc import Iterator, Sequence
from itertools import cycle

import msgspec

from minik8s.api.encoding.store_values import decompress
from minik8s.cluster.clients.store_members import StoreCallError, call_any_member, watch_key_range
from minik8s.kit.crypto.identity import Identity
from minik8s.wire.etcd import rpc_pb2 as rpc
from minik8s.wire.etcd.kv_pb2 import KeyValue

_ROOT = b"/registry/"
_END = b"/registry0"  # the first key after all that begin with _ROOT, because "0" follows "/"
_PAGE_KEYS = 1000


class ObjectVersion(msgspec.Struct, frozen=True):
    """One version of an object in the store. `value` is its JSON, which is empty after a deletion."""

    key: str  # without /registry/
    revision: int
    value: bytes
    is_new: bool = False  # whether the object was created by this revision
    follows_gap: bool = False  # whether versions between the previous known one and this one may be missing


class ObjectVersionRange(msgspec.Struct, frozen=True):
    """Versions of objects after one revision of the store, up to another, in the order of their revisions.

    If the store has compacted some of them, it still has what existed at its `oldest` revision. Then the versions begin
    with those objects.
    """

    versions: list[ObjectVersion]
    after: int
    last: int
    oldest: int = 0  # 0: all versions are there


def read_key_range(
    urls: Sequence[str],
    identity: Identity | None,
    start: bytes,
    end: bytes,
    *,
    revision: int = 0,
    timeout_s: float = 10.0,
) -> Iterator[KeyValue]:
    """Yield all keys of a range with their values, at one revision (0: the newest). Raises StoreCallError.

    `timeout_s` limits each of several requests.
    """
    while True:
        request = rpc.RangeRequest(key=start, range_end=end, limit=_PAGE_KEYS, revision=revision)
        response = call_any_member(
            urls, identity, "KV/Range", request, rpc.RangeResponse, timeout_s=timeout_s, silence_s=timeout_s
        )
        yield from response.kvs
        if not response.more:
            return
        start = response.kvs[-1].key + b"\0"  # the next possible key
        revision = revision or response.header.revision


def read_object_versions(urls: Sequence[str], identity: Identity | None, *, after: int = 0) -> ObjectVersionRange:
    """Return all versions of objects after a revision that the store still has. Raises StoreCallError."""
    reasons = []
    for url in urls:
        try:
            # A member that is cut off fails here. Its watch would wait forever for another member's newest revision.
            newest = call_any_member([url], identity, "KV/Range", rpc.RangeRequest(key=_ROOT), rpc.RangeResponse)
            return _read_member_revisions(url, identity, after, newest.header.revision)
        except StoreCallError as error:
            reasons.append(str(error))
    raise StoreCallError("; ".join(reasons))


def follow_object_versions(
    urls: Sequence[str], identity: Identity | None, *, after: int
) -> Iterator[list[ObjectVersion]]:
    """Yield the versions of objects after a revision as they are made, each once. If a member fails, another goes on.

    Raises StoreCallError if no member responds, or if the store has compacted the next versions.
    """
    reasons: list[str] = []
    for url in cycle(urls):
        try:
            with watch_key_range(url, identity, _ROOT, _END, first_revision=after + 1) as responses:
                for response in responses:
                    if response.compact_revision:
                        raise StoreCallError(f"the store has compacted the revisions after {after}")
                    if response.events:
                        reasons.clear()
                        after = response.events[-1].kv.mod_revision
                        yield [to_object_version(event.kv) for event in response.events]
            reasons.append(f"{url.partition('://')[2]}: the watch has ended")
        except StoreCallError as error:
            reasons.append(str(error))
        if len(reasons) > len(urls):
            raise StoreCallError("; ".join(dict.fromkeys(reasons)))


def _read_member_revisions(url: str, identity: Identity | None, after: int, last: int) -> ObjectVersionRange:
    """Read the versions from one member. If it has compacted some, start with the objects at its oldest revision."""
    oldest = 0
    oldest_objects: list[ObjectVersion] = []
    changes, compacted_at = _read_changes(url, identity, after, last)
    while compacted_at:  # The store may compact again meanwhile.
        oldest = compacted_at
        kvs = read_key_range([url], identity, _ROOT, _END, revision=oldest)
        oldest_objects = sorted((to_object_version(kv) for kv in kvs), key=lambda version: version.revision)
        changes, compacted_at = _read_changes(url, identity, oldest, last)
    return ObjectVersionRange([*oldest_objects, *changes], after, last, oldest)


def _read_changes(url: str, identity: Identity | None, after: int, last: int) -> tuple[list[ObjectVersion], int]:
    """Return the changes from `after` to `last`, and 0. If some are compacted, return none, and the oldest revision."""
    changes: list[ObjectVersion] = []
    if after >= last:
        return changes, 0
    with watch_key_range(url, identity, _ROOT, _END, first_revision=after + 1, has_progress=True) as responses:
        for response in responses:
            if response.compact_revision:
                return [], response.compact_revision
            changes += [to_object_version(event.kv) for event in response.events]
            reached_revision = response.events[-1].kv.mod_revision if response.events else response.header.revision
            if reached_revision >= last and not response.created:
                return [change for change in changes if change.revision <= last], 0
    raise StoreCallError(f"{url.partition('://')[2]}: the watch has ended early")


def to_object_version(kv: KeyValue) -> ObjectVersion:
    """Return the version in a key-value pair. A deleted key has no value."""
    return ObjectVersion(
        key=kv.key.removeprefix(_ROOT).decode(),
        revision=kv.mod_revision,
        value=decompress(kv.value),
        is_new=kv.version == 1,
    )
