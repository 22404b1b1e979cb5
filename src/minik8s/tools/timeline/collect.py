"""Reads what is known about the run of a cluster on this machine, for its timeline."""

from collections.abc import Iterator
from contextlib import closing
from math import inf
from pathlib import Path

import msgspec

from minik8s.cluster.clients.recent_writes import RecentWritesReader
from minik8s.cluster.clients.request_log import LoggedRequest, read_requests_logged_so_far
from minik8s.cluster.clients.revisions import ObjectVersion, ObjectVersionRange, read_object_versions
from minik8s.cluster.clients.store_members import StoreCallError, fetch_member_status
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.faults import clock_skip, fault_log
from minik8s.cluster.quorum import check_quorum
from minik8s.tools.timeline import archive, secret_collection
from minik8s.tools.timeline.build import TimelineSources, build_timeline, timed_versions
from minik8s.tools.timeline.component_logs import ComponentHistory, LogLine, component_history, parse_log_lines
from minik8s.tools.timeline.document import Timeline, TimelineMarker
from minik8s.tools.timeline.faults import cluster_time_ms, fault_marks, in_cluster_time, with_fault_states
from minik8s.tools.timeline.private_values import hide_private_values
from minik8s.tools.timeline.secret_collection import new_redactor, read_secrets
from minik8s.tools.timeline.secret_redaction import redact_timeline
from minik8s.tools.timeline.store_member_states import member_state

_MS_PER_SECOND = 1000.0
_FIRST_VERSIONS = 100  # enough to find one that contains a time
_MEMBER_TIMEOUT_S = 1.0


def collect_timeline(
    cluster: Cluster,
    directory: Path,
    *,
    title: str = "",
    summary: str = "",
    since_ms: float = 0.0,
    shows_copied: bool = False,
) -> Timeline:
    """Return the timeline of a running cluster from a time of this machine on, or as far as it goes back.

    The values of Secrets and their copies are hidden, also in `title` and `summary`. So are the private values of a
    copied cluster, unless it `shows_copied`. If the store does not respond, the timeline shows no objects.
    Raises ClusterError.
    """
    if since_ms:
        since_ms = cluster_time_ms(since_ms, fault_log.read_faults(directory))
    try:
        records = read_timeline_sources(cluster, directory, since_ms)
    except StoreCallError as error:
        records = read_component_sources(cluster, directory)
        text = f"the store does not respond, so its objects are missing: {error}"
        records.components.marks.append(TimelineMarker(at_ms=records.now_ms, type="note", text=text))
    if lost_quorum := check_quorum(cluster, directory):
        records = msgspec.structs.replace(records, lost_quorum=lost_quorum.problem)

    redactor = new_redactor()
    redactor.remember_secret_values(read_secrets(cluster, directory, records.versions))
    timeline = build_timeline(records, redactor.redact_secret, title=title, summary=summary, since_ms=since_ms)
    timeline = redact_timeline(timeline, redactor)
    if cluster.is_copy and not shows_copied:
        return hide_private_values(timeline, secret_collection.digest_salt)
    return timeline


def read_timeline_sources(cluster: Cluster, directory: Path, since_ms: float = 0.0) -> TimelineSources:
    """Read all records of a running cluster, or those that a timeline from `since_ms` on needs.

    Raises StoreCallError.
    """
    identity = ClusterCertificates(cluster, directory / "pki").store_client_identity()
    revisions = read_object_versions(cluster.store_urls, identity)
    versions = revisions.versions
    seen_ms: dict[int, float] = {}
    oldest = revisions.oldest
    if _needs_archive(revisions, since_ms):
        versions, seen_ms, oldest = _merge_with_archive(directory, revisions)

    # The requests are read after the versions, so that the audit log contains those that made them.
    requests = read_requests(cluster, directory)
    records = read_component_sources(cluster, directory)
    return msgspec.structs.replace(
        records, versions=versions, seen_ms=seen_ms, requests=requests, oldest_revision=oldest
    )


def read_component_sources(cluster: Cluster, directory: Path) -> TimelineSources:
    """Read the records that need no working store: those of components, members and faults."""
    identity = ClusterCertificates(cluster, directory / "pki").store_client_identity()
    components = read_components(directory)
    now_ms = clock_skip.cluster_time_s(directory) * _MS_PER_SECOND
    urls = dict(zip(cluster.store_names, cluster.store_urls, strict=False))
    members = [fetch_member_status(url, identity, name=name, timeout_s=_MEMBER_TIMEOUT_S) for name, url in urls.items()]
    components.members += [member_state(member, now_ms) for member in members]
    return TimelineSources(
        cluster=cluster.name,
        versions=(),
        components=components,
        now_ms=now_ms,
        has_all_members=not cluster.has_external_store and not with_known_members(cluster, directory).others,
    )


def _needs_archive(revisions: ObjectVersionRange, since_ms: float) -> bool:
    """Whether the store may have compacted versions that a timeline from `since_ms` on shows."""
    if not revisions.oldest:
        return False
    return not since_ms or since_ms <= _complete_history_start_ms(revisions)


def _complete_history_start_ms(revisions: ObjectVersionRange) -> float:
    """Return the time from which on the store has all versions, or infinity if it is not known."""
    later = [version for version in revisions.versions if version.revision > revisions.oldest]
    first_versions = timed_versions(TimelineSources(cluster="", versions=later[:_FIRST_VERSIONS], now_ms=inf))
    return next((timed.at_ms for timed in first_versions if timed.at_ms), inf)


def _merge_with_archive(
    directory: Path, revisions: ObjectVersionRange
) -> tuple[list[ObjectVersion], dict[int, float], int]:
    """Return the versions in the archive and the store, the times of archived ones, and the oldest revision."""
    oldest = revisions.oldest
    versions: list[ObjectVersion] = []
    times_ms: dict[int, float] = {}
    for archived in archive.read(directory):
        versions = archive.join_versions(versions, archived.revisions)
        times_ms |= archived.times_ms
        oldest = min(oldest, archived.revisions.oldest or archived.revisions.after)
    return archive.join_versions(versions, revisions), times_ms, oldest


def read_components(directory: Path) -> ComponentHistory:
    """Return what the logs of a cluster's supervisor and store members report, and the injected faults."""
    history = component_history(sorted(_component_log_lines(directory / "logs"), key=lambda line: line.at_ms))
    faults = fault_log.read_faults(directory)
    history.marks += fault_marks(faults)
    history.components = with_fault_states(history.components, faults)
    return in_cluster_time(history, faults)


def read_requests(cluster: Cluster, directory: Path) -> list[LoggedRequest]:
    """Return the requests in the audit logs, or else the writes that the API servers remember."""
    if cluster.logs_requests:
        return read_requests_logged_so_far(cluster, directory)
    with closing(RecentWritesReader(cluster, directory)) as recent:
        return recent.read_new()


def _component_log_lines(folder: Path) -> Iterator[LogLine]:
    for name in ("supervisor", "store-*"):
        for path in (*folder.glob(f"{name}.log.1"), *folder.glob(f"{name}.log")):
            if not path.is_symlink():
                yield from parse_log_lines(path.read_text(errors="replace"))
