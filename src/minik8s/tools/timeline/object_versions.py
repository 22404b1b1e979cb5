"""Lists the versions of all objects that had one name, with the request that made each. Pure."""

import contextlib
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import msgspec

from minik8s.api.documents import Document
from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.kit.data.json_tree import apply_merge_patch
from minik8s.tools.timeline.build import TimelineSources, build_timeline, timed_versions
from minik8s.tools.timeline.document import ApiRequest, ObjectIdentity, Timeline, TimelineObjectChange
from minik8s.tools.timeline.object_history import decode_version, resource_of


class VersionWithPredecessor(NamedTuple):
    """A version of an object, with the one before. `after` is None for a deletion, `before` for a creation."""

    change: TimelineObjectChange
    identity: ObjectIdentity
    request: ApiRequest | None
    before: Document | None
    after: Document | None


def find_store_key(versions: Iterable[ObjectVersion], resource: str, group: str, namespace: str, name: str) -> str:
    """Return the key of an object in the store, from any of its versions; "" if there was no such object."""
    suffix = f"/{namespace}/{name}" if namespace else f"/{name}"
    for version in versions:
        if version.key.endswith(suffix) and resource_of(version.key, namespace, name) == resource:
            with contextlib.suppress(ValueError):
                document = decode_version(version) or {}
                version_group, _, _ = document.get("apiVersion", "").rpartition("/")
                if version_group == group:
                    return version.key
    return ""


def records_for_key(records: TimelineSources, key: str) -> TimelineSources:
    """Return the records of one key. Its versions get their times first, as these depend on the other keys."""
    seen_ms = {timed.version.revision: timed.at_ms for timed in timed_versions(records) if timed.version.key == key}
    versions = [version for version in records.versions if version.key == key]
    return msgspec.structs.replace(records, versions=versions, seen_ms={**records.seen_ms, **seen_ms})


def versions_of(records: TimelineSources) -> Iterator[VersionWithPredecessor]:
    """Yield the versions of the objects in `records`, in the order of their revisions."""
    return versions_in(build_timeline(records, lambda secret: secret))  # Nothing of a Secret is hidden.


def versions_in(timeline: Timeline) -> Iterator[VersionWithPredecessor]:
    """Yield the version that each change of a timeline has made."""
    current: dict[int, Document] = {}  # the latest version of each object, by its id
    for change in timeline.changes:
        before = current.pop(change.object, None)
        after = None
        if change.type != "delete":
            after = change.value or apply_merge_patch(before, change.patch)
            current[change.object] = after
        request = timeline.requests[change.request] if change.request is not None else None
        yield VersionWithPredecessor(change, timeline.objects[change.object], request, before, after)


def version_at_revision_or_time(
    versions: Iterable[VersionWithPredecessor], *, revision: int | None, at_ms: float = 0.0
) -> VersionWithPredecessor | None:
    """Return the version that existed at `revision`, or without one at `at_ms`; None if there was no object yet."""
    existing = None
    for version in versions:
        if revision is None:
            is_later = version.change.at_ms > at_ms
        else:
            is_later = version.change.revision > revision
        if is_later:
            break
        existing = version
    return existing


def with_resource_version(version: VersionWithPredecessor) -> Document:
    """Return the object of a version as the API returned it, with its resourceVersion."""
    assert version.after is not None
    metadata = version.after["metadata"] | {"resourceVersion": str(version.change.revision)}
    return version.after | {"metadata": metadata}
