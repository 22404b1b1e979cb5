"""Saves the versions of a cluster's objects before the store compacts them."""

from pathlib import Path

import msgspec

from minik8s.cluster.clients.revisions import ObjectVersion, ObjectVersionRange, read_object_versions
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults import clock_skip
from minik8s.tools.timeline import archive
from minik8s.tools.timeline.archive import ArchivedVersions
from minik8s.tools.timeline.build import TimedVersion, TimelineSources, timed_versions
from minik8s.tools.timeline.object_history import is_heartbeat

_MILLISECONDS = 1000.0


def archive_new_versions(cluster: Cluster, directory: Path) -> None:
    """Add all versions since the last call to the archive of a cluster. Raises StoreCallError, OSError."""
    identity = ClusterCertificates(cluster, directory / "pki").store_client_identity()
    last = archive.last_revision(directory)
    revisions = read_object_versions(cluster.store_urls, identity, after=last)
    if revisions.last < last:  # The store has been replaced by another one.
        archive.clear(directory)
        revisions = read_object_versions(cluster.store_urls, identity)
    now_ms = clock_skip.cluster_time_s(directory) * _MILLISECONDS
    archive.add_versions(directory, versions_to_archive(revisions, now_ms), cluster.history_limit)


def versions_to_archive(revisions: ObjectVersionRange, now_ms: float) -> ArchivedVersions:
    """Return the versions of objects without heartbeats, and their times. Pure."""
    versions = timed_versions(TimelineSources(cluster="", versions=revisions.versions, now_ms=now_ms))
    kept: list[ObjectVersion] = []
    leases: dict[str, TimedVersion] = {}
    for timed in versions:
        before = leases.get(timed.version.key)
        if timed.document and timed.document["kind"] == "Lease":
            leases[timed.version.key] = timed
            if before and before.document and is_heartbeat(before.document, timed.document):
                continue
        kept.append(timed.version)
    times_ms = {timed.version.revision: timed.at_ms for timed in versions}
    return ArchivedVersions(msgspec.structs.replace(revisions, versions=kept), times_ms)
