"""The files of the log: when they are started, synced and deleted, and which damage a crash explains."""

import contextlib
import errno
import os

import msgspec
import pytest

from minik8s.store.raft.errors import LogCorrupt, LogWriteFailed
from minik8s.store.raft.frames import HEAD_BYTES, encode_frame, encode_frame_number
from minik8s.store.raft.journal import EntryAppended, HardState, RecoveredLogState
from minik8s.store.raft.wal import LogSegments, read_owner, scan_segment
from tests.store.raft.bytes import PATH
from tests.store.raft.storages import open_files, record_syncs

NO_RECORDS = msgspec.msgpack.encode([])
FIRST, SECOND, THIRD = (f"{number:016x}.wal" for number in (1, 2, 3))
START = encode_frame(1, b"a") + encode_frame(2, NO_RECORDS)


@pytest.fixture(autouse=True)
def syncs(monkeypatch):
    return record_syncs(monkeypatch)


def group_of(index):
    return msgspec.msgpack.encode([EntryAppended(index, 1, b"x")])


WHOLE = START + encode_frame(3, group_of(1))


@contextlib.contextmanager
def opened(directory, *indexes, segment_bytes=1, **options):
    """Open a log, and append entries. By default, each gets a segment of its own."""
    with contextlib.closing(LogSegments(directory, member="a", segment_bytes=segment_bytes, **options)) as log:
        log.open()
        for index in indexes:
            log.append(group_of(index), NO_RECORDS, index)
        yield log


def write(directory, *indexes, **options):
    with opened(directory, *indexes, **options):
        pass


def names(directory):
    return sorted(path.name for path in directory.glob("*.wal"))


@pytest.mark.parametrize(("segment_bytes", "expected"), [(len(WHOLE), [FIRST, SECOND]), (len(WHOLE) + 1, [FIRST])])
def test_next_segment_starts_when_the_last_one_is_full_even_after_a_restart(tmp_path, segment_bytes, expected):
    for index in (1, 2):
        write(tmp_path, index, segment_bytes=segment_bytes)
    assert names(tmp_path) == expected


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize(("index", "kept"), [(1, [FIRST, SECOND, THIRD]), (2, [SECOND, THIRD]), (9, [THIRD])])
def test_segments_before_an_entry_are_deleted_except_the_newest(tmp_path, is_restarted, index, kept):
    if is_restarted:
        write(tmp_path, 1, 2, 3)
    with opened(tmp_path, *([] if is_restarted else [1, 2, 3])) as log:
        for _ in range(2):
            log.drop_entries_before(index)
            assert names(tmp_path) == kept
    write(tmp_path, 4)
    assert names(tmp_path) == [*kept, f"{4:016x}.wal"]


def test_each_new_segment_and_each_deletion_is_durable_before_the_next(tmp_path, syncs):
    with opened(tmp_path, 1, 2, 3) as log:
        log.drop_entries_before(3)
    listings = [content[:-1] for name, content in syncs if name == tmp_path.name]  # without LOCK
    assert listings == [[], [FIRST], [FIRST, SECOND], [FIRST, SECOND, THIRD], [SECOND, THIRD], [THIRD]]
    assert (FIRST, WHOLE) in syncs
    assert syncs[-1] == ("END", encode_frame(9, b""))


def test_log_that_is_not_synced_claims_no_durable_end(tmp_path, syncs):
    write(tmp_path, 1, 2, is_synced=False)
    assert (syncs, (tmp_path / "END").exists()) == ([], False)


def test_start_syncs_what_a_killed_process_has_written(tmp_path, syncs):
    (tmp_path / FIRST).write_bytes(WHOLE)
    write(tmp_path)
    assert (FIRST, WHOLE) in syncs


@pytest.mark.parametrize(
    ("data", "kept"), [(b"", []), (START[:-1], []), (START, [FIRST])], ids=["empty", "torn", "whole"]
)
def test_segment_is_created_again_unless_its_start_is_whole(tmp_path, data, kept):
    (tmp_path / FIRST).write_bytes(data)
    with opened(tmp_path, segment_bytes=1000) as log:
        assert names(tmp_path) == kept
        log.append(group_of(1), NO_RECORDS, 1)
    assert (tmp_path / FIRST).read_bytes() == WHOLE


def test_closed_log_holds_no_file_and_writes_nothing_more(tmp_path):
    with opened(tmp_path, 1, 2) as log:
        log.write_end_marker()
    assert not open_files(tmp_path)
    assert {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {0o600}
    (tmp_path / "END").unlink()
    log.close()
    assert not (tmp_path / "END").exists()


def test_closed_log_is_unlocked_although_a_forked_child_has_its_descriptors(tmp_path, monkeypatch):
    inherited = []
    with monkeypatch.context() as patch:
        patch.setattr(os, "close", inherited.append)
        write(tmp_path)
    write(tmp_path, 1)
    for descriptor in inherited:
        os.close(descriptor)
    assert names(tmp_path) == [FIRST]


def test_late_segment_alone_has_the_term_and_the_vote(tmp_path):
    start = encode_frame(70, b"a") + encode_frame(71, msgspec.msgpack.encode([HardState(3, "b")]))
    (tmp_path / f"{26:016x}.wal").write_bytes(start)
    with contextlib.closing(LogSegments(tmp_path, member="a", segment_bytes=1)) as log:
        assert log.open() == RecoveredLogState(term=3, vote="b")


def test_short_writes_are_continued(tmp_path, monkeypatch):
    pwrite = os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda file, data, offset: pwrite(file, data[:7], offset))
    write(tmp_path, 1, is_synced=False)
    assert (tmp_path / FIRST).read_bytes() == WHOLE


@pytest.mark.parametrize(("error", "reason"), [(OSError(errno.EIO, ""), "EIO"), (OSError(), "I/O error")])
def test_segment_that_cannot_be_created_fails_the_write_with_a_reason(tmp_path, monkeypatch, error, reason):
    def fail(*arguments):
        raise error

    with opened(tmp_path, 1, is_synced=False) as log, monkeypatch.context() as patch:
        patch.setattr(os, "open", fail)
        with pytest.raises(LogWriteFailed, match=f": {reason}. This member stops"):
            log.append(group_of(2), NO_RECORDS, 2)


@pytest.mark.parametrize(
    ("files", "why"),
    [
        ({"copy.wal": WHOLE}, "byte 0: this is not the name of a log segment"),
        ({FIRST: WHOLE, THIRD: b""}, f"byte 0: segment {SECOND} is missing"),
        ({FIRST: encode_frame(2, b"a")}, "byte 0: found frame 2, expected 1"),
        ({FIRST: WHOLE, SECOND: encode_frame(5, b"a")}, "found frame 5, expected 4"),
        ({FIRST: WHOLE[:-1], SECOND: b""}, "a later segment follows"),
        ({FIRST: WHOLE + encode_frame(4, group_of(3))}, "found entry 3, expected 2"),
        ({FIRST: encode_frame(1, b"a") + encode_frame(2, b"\1")}, "Expected `array`"),
        ({"END": encode_frame(3, b"")}, "byte 0: the log had 3 frames .* ends after 0"),
        ({SECOND: b"", "END": encode_frame(3, b"")}, "ends after 0"),
        ({FIRST: WHOLE, SECOND: b"", "END": encode_frame(4, b"")}, "ends after 3"),
    ],
)
def test_files_that_no_crash_leaves_are_refused_with_the_reason(tmp_path, files, why):
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    with pytest.raises(LogCorrupt, match=why):
        write(tmp_path)


@pytest.mark.parametrize(
    ("rest", "is_reported"), [(b"", False), (bytes(100), False), (b"\1\0", True)], ids=["none", "zeros", "torn"]
)
def test_start_warns_only_if_it_removes_more_than_zeros(tmp_path, caplog, rest, is_reported):
    (tmp_path / FIRST).write_bytes(WHOLE + rest)
    write(tmp_path)
    assert ("removed an incomplete frame" in caplog.text) is is_reported


def test_owner_is_read_from_the_newest_segment_that_names_one(tmp_path):
    assert read_owner(tmp_path) is None
    for name, data in {FIRST: WHOLE, SECOND: encode_frame(4, b"b\x002"), THIRD: b"torn"}.items():
        (tmp_path / name).write_bytes(data)
    assert read_owner(tmp_path) == "b"


@pytest.mark.parametrize("expected", [None, 1])
@pytest.mark.parametrize("later", [2, 10])
def test_number_of_a_later_frame_shows_damage_only_within_a_valid_frame(expected, later):
    torn = bytes(512) + encode_frame_number(later)
    assert scan_segment(PATH, torn, expected=expected, is_last=True) == ([], 0)
    with pytest.raises(LogCorrupt, match="a good one follows"):
        scan_segment(PATH, torn + encode_frame(later, b"x"), expected=expected, is_last=True)


@pytest.mark.parametrize(
    "data",
    [
        b"x" * HEAD_BYTES,
        encode_frame(1, b"x")[:-1] + b"y",
        encode_frame(1, b"x" * (512 - 2 * HEAD_BYTES)) + b"x" * HEAD_BYTES + bytes(512),
    ],
    ids=["header", "payload", "header at the end of a sector"],
)
def test_whole_frame_with_a_wrong_checksum_is_no_torn_write(data):
    with pytest.raises(LogCorrupt, match="checksum is wrong"):
        scan_segment(PATH, data, expected=1, is_last=True)
