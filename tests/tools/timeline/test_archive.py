"""Old versions of objects, kept after the store has compacted them."""

import stat
from pathlib import Path

from minik8s.cluster.clients.revisions import ObjectVersion, ObjectVersionRange
from minik8s.tools.timeline import archive
from minik8s.tools.timeline.archive import ArchivedVersions, join_versions
from minik8s.tools.timeline.version_recording import versions_to_archive
from tests.tools.timeline.records import NOW_MS, at, version


def put(key: str, revision: int) -> ObjectVersion:
    return ObjectVersion(key, revision, b'{"a":%d}' % revision)


def archived(after: int, *revisions: int, oldest: int = 0) -> ArchivedVersions:
    versions = [put("a", revision) for revision in revisions]
    return ArchivedVersions(
        ObjectVersionRange(versions, after, max(revisions, default=after), oldest), {r: 10.0 * r for r in revisions}
    )


def kept(directory: Path) -> list[list[int]]:
    return [[version.revision for version in each.revisions.versions] for each in archive.read(directory)]


def test_archive_stores_versions_with_timestamps_in_owner_only_files(tmp_path: Path) -> None:
    deletion = ObjectVersion("a", 3, b"")
    archive.add_versions(
        tmp_path, ArchivedVersions(ObjectVersionRange([put("a", 2), deletion], 0, 5), {2: 20.0, 3: 30.5}), 10_000
    )
    assert [*archive.read(tmp_path)] == [
        ArchivedVersions(ObjectVersionRange([put("a", 2), deletion], 0, 5), {2: 20.0, 3: 30.5})
    ]
    assert archive.last_revision(tmp_path) == 5
    assert stat.S_IMODE(archive.archive_directory(tmp_path).stat().st_mode) == 0o700
    assert {stat.S_IMODE(path.stat().st_mode) for path in archive.archive_directory(tmp_path).iterdir()} == {0o600}


def test_small_archive_file_is_appended_to_unless_there_is_a_revision_gap(tmp_path: Path) -> None:
    archive.add_versions(tmp_path, archived(0, 1, 2), 10_000)
    archive.add_versions(tmp_path, archived(2), 10_000)
    archive.add_versions(tmp_path, archived(2, 3, 4), 10_000)
    assert kept(tmp_path) == [[1, 2, 3, 4]]
    archive.add_versions(tmp_path, archived(4, 9, oldest=8), 10_000)
    archive.add_versions(tmp_path, archived(9, 10), 10_000)
    assert kept(tmp_path) == [[1, 2, 3, 4], [9, 10]]
    assert [each.revisions.oldest for each in archive.read(tmp_path)] == [0, 8]


def test_oldest_archived_versions_are_deleted_over_the_size_limit(tmp_path: Path) -> None:
    for number in range(1, 6):
        archive.add_versions(tmp_path, archived(10 * number, 10 * number + 1, oldest=10 * number), 250)
    assert kept(tmp_path)[-1] == [51]
    assert 1 < len(kept(tmp_path)) < 5
    assert sum(path.stat().st_size for path in archive.archive_directory(tmp_path).iterdir()) <= 250
    archive.clear(tmp_path)
    assert kept(tmp_path) == []


def test_store_versions_replace_archived_ones() -> None:
    earlier = [put("a", 1), put("a", 4), put("a", 6)]
    assert join_versions(earlier, ObjectVersionRange([put("a", 5)], 4, 5)) == [put("a", 1), put("a", 4), put("a", 5)]
    assert join_versions(earlier, ObjectVersionRange([put("a", 1)], 0, 1)) == [put("a", 1)]
    assert join_versions([], ObjectVersionRange([put("a", 3), put("a", 9)], 0, 9, oldest=7)) == [
        put("a", 3),
        put("a", 9),
    ]


def test_gap_between_archive_and_store_is_filled_with_the_net_changes() -> None:
    earlier = [put("same", 1), put("changed", 2), put("deleted", 3), put("gone", 4), ObjectVersion("gone", 5, b"")]
    later = ObjectVersionRange([put("same", 1), put("changed", 7), put("new", 8), put("same", 11)], 5, 11, oldest=10)
    assert join_versions(earlier, later) == [
        *earlier,
        ObjectVersion("changed", 7, b'{"a":7}', follows_gap=True),
        ObjectVersion("new", 8, b'{"a":8}', follows_gap=True),
        ObjectVersion("deleted", 10, b""),
        put("same", 11),
    ]


def test_versions_that_a_restore_brings_back_follow_those_that_it_undoes() -> None:
    saved = [put("same", 1), put("changed", 2), put("deleted", 3)]
    earlier = [*saved, put("changed", 4), ObjectVersion("deleted", 5, b""), put("new", 6)]
    assert join_versions(earlier, ObjectVersionRange(saved, 0, 1000, oldest=1000)) == [
        *earlier,
        ObjectVersion("changed", 1000, b'{"a":2}', follows_gap=True),
        ObjectVersion("deleted", 1000, b'{"a":3}', follows_gap=True),
        ObjectVersion("new", 1000, b""),
    ]


def test_lease_renewals_and_non_object_keys_are_not_archived() -> None:
    versions = [
        version(1, "leases/kube-system/a", {"spec": {"holderIdentity": "a", "renewTime": at(1)}}),
        version(2, "leases/kube-system/a", {"spec": {"holderIdentity": "a", "renewTime": at(2)}}),
        ObjectVersion("ranges/serviceips/1", 3, b"no JSON"),
        version(4, "leases/kube-system/a", {"spec": {"holderIdentity": "b", "renewTime": at(4)}}),
        version(5, "leases/kube-system/a"),
    ]
    found = versions_to_archive(ObjectVersionRange(versions, 0, 5), NOW_MS)
    assert [each.revision for each in found.revisions.versions] == [1, 4, 5]
    assert found.times_ms[5] == found.times_ms[4]
