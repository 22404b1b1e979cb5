"""Builds a timeline from the contents of the store, the audit logs and the components' logs. Pure."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from minik8s.api.documents import Document
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.tools.timeline import revision_times
from minik8s.tools.timeline.change_attribution import ChangeAuthorTracker, link_requests_to_changes, revision_times_ms
from minik8s.tools.timeline.component_logs import ComponentHistory
from minik8s.tools.timeline.document import Timeline, TimelineMarker
from minik8s.tools.timeline.object_history import ObjectHistory, decode_version


class TimelineSources(msgspec.Struct, frozen=True, kw_only=True):
    """What is known about a run: the versions of objects, the requests of the audit logs, components, and faults."""

    cluster: str
    versions: Sequence[ObjectVersion]
    requests: Sequence[LoggedRequest] = ()
    components: ComponentHistory = msgspec.field(default_factory=ComponentHistory)  # with the faults among the marks
    now_ms: float
    seen_ms: Mapping[int, float] = {}  # the times of revisions that are known from elsewhere
    oldest_revision: int = 0  # Up to it, only the last version of each object is known.
    has_all_members: bool = False
    lost_quorum: str = ""  # the description of the problem, or "" if the store has a quorum


class TimedVersion(NamedTuple):
    """A version of an object, with its decoded JSON (None after a deletion), and when it was written."""

    version: ObjectVersion
    document: Document | None
    at_ms: float


def build_timeline(
    records: TimelineSources,
    hide: Callable[[Document], Document],
    *,
    title: str = "",
    summary: str = "",
    since_ms: float = 0.0,
) -> Timeline:
    """Return the timeline from `since_ms` on, with all objects that existed then.

    `hide` returns what the timeline may contain of a Secret.
    """
    history = ObjectHistory(hide)
    author_tracker = ChangeAuthorTracker()
    changes = []
    authors_by_revision = {}
    for version, document, at_ms in versions_since(timed_versions(records), since_ms):
        author = author_tracker.next_author(
            version.key, document, is_new=version.is_new, follows_gap=version.follows_gap
        )
        if change := history.add_version(version, document, at_ms):
            changes.append(change)
            if author and at_ms >= since_ms:
                authors_by_revision[version.revision] = author

    logged = [request for request in records.requests if revision_times.parse_time_ms(request.at) >= since_ms]
    requests, changes = link_requests_to_changes(logged, authors_by_revision, changes, history.identities)
    marks = [mark for mark in records.components.marks if _end_ms(mark, records.now_ms) >= since_ms]
    first_change_ms = changes[0].at_ms if changes else records.now_ms
    return Timeline(
        cluster=records.cluster,
        title=title,
        summary=summary,
        start_ms=since_ms or first_change_ms,
        end_ms=records.now_ms,
        objects=history.identities,
        changes=changes,
        requests=requests,
        marks=sorted(marks, key=lambda mark: mark.at_ms),
        members=records.components.members,
        components=records.components.components,
        has_all_members=records.has_all_members,
        lost_quorum=records.lost_quorum,
    )


def _end_ms(mark: TimelineMarker, now_ms: float) -> float:
    """Return when a marker ends. One without an end is either still going on, or marks a single moment."""
    if mark.until_ms:
        return mark.until_ms
    return now_ms if mark.may_be_longer else mark.at_ms


def timed_versions(records: TimelineSources) -> list[TimedVersion]:
    """Return the versions of all objects that can be read, with their times."""
    readable = []
    for version in records.versions:
        try:
            readable.append((version, decode_version(version)))
        except ValueError:  # a key that is no object, or an encrypted one
            continue

    written_ms = ((version.revision, revision_times.written_at_ms(document or {})) for version, document in readable)
    exact_ms = {**records.seen_ms, **revision_times_ms(records.requests)}
    times_ms = revision_times.revision_times(written_ms, exact_ms, records.now_ms)
    return [
        TimedVersion(version, document, at_ms) for (version, document), at_ms in zip(readable, times_ms, strict=True)
    ]


def complete_since_ms(records: TimelineSources) -> float:
    """Return the time from which on the records have every version; 0 if they begin with the cluster."""
    if not records.oldest_revision:
        return 0.0
    versions = timed_versions(records)
    return max((timed.at_ms for timed in versions if timed.version.revision <= records.oldest_revision), default=0.0)


def versions_since(versions: Iterable[TimedVersion], since_ms: float) -> list[TimedVersion]:
    """Return the versions from a moment on, and before them the last one of each object that existed then."""
    before: dict[str, TimedVersion] = {}
    later = []
    for timed in versions:
        if timed.at_ms >= since_ms:
            later.append(timed)
        elif timed.document is None:
            before.pop(timed.version.key, None)
        else:
            before[timed.version.key] = timed
    return [*sorted(before.values(), key=lambda timed: timed.version.revision), *later]
