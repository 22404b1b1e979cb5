"""The log on disk: what crashes leave is read back, what they cannot leave is refused."""

import contextlib
import fcntl
import os
import resource
import signal

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.kit.process.errors import StartError
from minik8s.kit.process.format_versions import DataFormatTooNewError
from minik8s.store.raft.errors import LogCorrupt, LogWriteFailed
from minik8s.store.raft.frames import encode_frame
from minik8s.store.raft.journal import Journal, RecoveredLogState
from minik8s.store.raft.wal import LogSegments
from tests.store.raft.bytes import LOG, check_log, damaged, recover


def segments(path, *, member="a", segment_bytes=1 << 20, **options):
    return LogSegments(path / "wal", member=member, segment_bytes=segment_bytes, **options)


def write(path, groups, **options):
    """A log with an entry per element of each group; its files are closed as by a clean stop."""
    disk = segments(path, **options)
    journal = Journal(disk.open())
    for group in groups:
        for command in group:
            journal.add(command, journal.last_index + 1, max(1, journal.getCurrentTerm()))
        append(disk, journal)
    disk.close()


def append(disk, journal):
    disk.append(journal.take_new_records(), journal.segment_start_records(), journal.last_index)
    journal.mark_durable()


def read(path, **options):
    disk = segments(path, **options)
    try:
        return disk.open()
    finally:
        disk.close()


def commands(state):
    return [command for command, _, _ in state.entries]


def files(path):
    return sorted((path / "wal").glob("*.wal"))


def forget_the_stop(path):
    """Let the log look as if its process had been killed."""
    (path / "wal/END").unlink()


def killed(path, groups):
    """The bytes of a log whose process is killed, and where its frames end."""
    disk = segments(path)
    journal = Journal(disk.open())
    for command in groups:
        journal.add(command, journal.last_index + 1, 1)
        append(disk, journal)
    data = files(path)[0].read_bytes()
    disk.close()
    forget_the_stop(path)
    return data, files(path)[0].stat().st_size


@pytest.mark.parametrize("is_synced", [True, False])
def test_every_write_is_synced_unless_that_is_turned_off(tmp_path, monkeypatch, is_synced):
    pwrite, syncs = os.pwrite, set()

    def record(descriptor, data, offset):
        if os.path.realpath(f"/proc/self/fd/{descriptor}").endswith(".wal"):
            syncs.add(bool(fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_DSYNC))
        return pwrite(descriptor, data, offset)

    monkeypatch.setattr(os, "pwrite", record)
    write(tmp_path, [[b"a"], [b"b"]], is_synced=is_synced, segment_bytes=1)
    write(tmp_path, [[b"c"]], is_synced=is_synced)
    assert commands(read(tmp_path)) == [b"a", b"b", b"c"]
    assert syncs == {is_synced}


def test_wal_is_preallocated_with_zeros_that_are_trimmed_on_restart(tmp_path):
    shorter, _ = killed(tmp_path / "shorter", [b"one"])
    data, end = killed(tmp_path, [b"one", b"two"])
    assert len(data) == len(shorter) > end
    files(tmp_path)[0].write_bytes(data)
    write(tmp_path, [[b"three"]], segment_bytes=1)
    assert commands(read(tmp_path)) == [b"one", b"two", b"three"]


def test_frames_of_all_sizes_are_read_back_after_a_kill(tmp_path):
    groups = [b"x" * size for size in (10, 100_000, 10, 60_000, 8000, 8000, 20_000, 10)]
    data, _ = killed(tmp_path, groups)
    files(tmp_path)[0].write_bytes(data)
    assert commands(read(tmp_path)) == groups


def test_flipped_bit_in_the_last_frame_is_corruption_despite_trailing_zeros(tmp_path):
    _, start = killed(tmp_path / "shorter", [b"one"])
    data, end = killed(tmp_path, [b"one", b"x" * 600])
    for offset in [*range(start, start + 30), end - 1]:
        files(tmp_path)[0].write_bytes(data[:offset] + bytes([data[offset] ^ 0x10]) + data[offset + 1 :])
        with pytest.raises(LogCorrupt, match="checksum is wrong"):
            read(tmp_path)


@pytest.mark.parametrize("length", range(380, 440, 3))  # The header of the last frame moves across the end of a sector.
def test_last_frame_with_a_zeroed_sector_is_discarded_as_a_torn_write(tmp_path, length):
    _, start = killed(tmp_path / "shorter", [b"y" * length])
    data, end = killed(tmp_path, [b"y" * length, b"x" * 1100])
    for sector in range(start - start % 512, end, 512):
        first, last = max(sector, start), sector + 512
        files(tmp_path)[0].write_bytes(data[:first] + bytes(last - first) + data[last:])
        assert commands(read(tmp_path)) == [b"y" * length]


def test_wal_recovers_when_a_truncation_and_commit_start_a_new_segment(tmp_path):
    """Found by simulation: the commit index that a group brings stood before the truncation within the same group."""
    disk = segments(tmp_path, segment_bytes=100)
    journal = Journal(disk.open())
    journal.setCurrentTerm(1, None)
    journal.add(b"x" * 100, 1, 1)
    append(disk, journal)
    journal.add(b"lost", 2, 1)
    journal.setCurrentTerm(2, None)
    journal.add(b"kept", 2, 2)
    journal.setRaftCommitIndex(2)
    append(disk, journal)
    disk.close()
    assert len(files(tmp_path)) == 2
    state = read(tmp_path, segment_bytes=100)
    assert (commands(state), state.term, state.commit_index) == ([b"x" * 100, b"kept"], 2, 2)


def test_written_entries_are_read_back(tmp_path):
    disk = segments(tmp_path)
    journal = Journal(disk.open())
    journal.add(b"one", 1, 1)
    journal.setCurrentTerm(3, "b")
    append(disk, journal)
    journal.add(b"two", 2, 3)
    journal.setRaftCommitIndex(2)
    append(disk, journal)
    disk.close()
    state = read(tmp_path)
    assert state.entries == [(b"one", 1, 1), (b"two", 2, 3)]
    assert (state.term, state.vote, state.commit_index) == (3, "b", 2)


def test_truncation_of_conflicting_entries_survives_reopening_the_wal(tmp_path):
    disk = segments(tmp_path)
    journal = Journal(disk.open())
    for index in (1, 2, 3):
        journal.add(b"old%d" % index, index, 1)
    append(disk, journal)
    assert journal.durable_index == 3
    journal.add(b"new", 2, 2)
    assert (journal.durable_index, journal.last_index) == (1, 2)
    append(disk, journal)
    disk.close()
    assert commands(read(tmp_path)) == [b"old1", b"new"]


def test_wal_rotates_segments_and_reads_entries_from_all_of_them(tmp_path):
    write(tmp_path, [[b"x" * 300] for _ in range(20)], segment_bytes=1000)
    assert len(files(tmp_path)) > 4
    assert len(read(tmp_path).entries) == 20
    write(tmp_path, [[b"y"]], segment_bytes=1000)
    assert len(read(tmp_path).entries) == 21


def test_partially_written_last_frame_is_truncated_at_any_length(tmp_path):
    write(tmp_path, [[b"one"], [b"two"], [b"three" * 10]])
    forget_the_stop(tmp_path)
    path = files(tmp_path)[0]
    whole = path.read_bytes()
    write(tmp_path / "before", [[b"one"], [b"two"]])
    good = len(files(tmp_path / "before")[0].read_bytes())
    for size in range(good, len(whole)):
        path.write_bytes(whole[:size])
        assert commands(read(tmp_path)) == [b"one", b"two"], size
        assert path.stat().st_size == good


def test_zeroed_sectors_at_the_end_are_discarded_as_a_torn_write(tmp_path):
    write(tmp_path, [[b"one"], [b"x" * 2000]])
    forget_the_stop(tmp_path)
    path = files(tmp_path)[0]
    data = path.read_bytes()
    path.write_bytes(data[:1024] + bytes(len(data) - 1024))
    assert commands(read(tmp_path)) == [b"one"]
    path.write_bytes(path.read_bytes() + bytes(4096))
    assert commands(read(tmp_path)) == [b"one"]


@pytest.mark.parametrize("earlier", [0, 40])
def test_zeroed_sector_before_a_good_frame_is_corruption_and_no_torn_write(tmp_path, earlier):
    write(tmp_path, [*[[b"one"]] * earlier, [b"x" * 2000], [b"two"]])
    forget_the_stop(tmp_path)
    path = files(tmp_path)[0]
    data = path.read_bytes()
    sector = (len(data) - 1000) // 512 * 512
    path.write_bytes(data[:sector] + bytes(512) + data[sector + 512 :])
    with pytest.raises(LogCorrupt, match="a good one follows"):
        read(tmp_path)


def test_cleanly_closed_wal_with_a_truncated_end_is_rejected_and_not_modified(tmp_path):
    write(tmp_path, [[b"one"], [b"two"]])
    path = files(tmp_path)[0]
    whole = path.read_bytes()
    for size in range(len(whole)):
        path.write_bytes(whole[:size])
        with pytest.raises(LogCorrupt, match="frames when the member stopped"):
            read(tmp_path)
        assert path.stat().st_size == size


@pytest.mark.parametrize("kept", [0, 1])
def test_cleanly_closed_wal_with_missing_last_segments_is_rejected(tmp_path, kept):
    write(tmp_path, [[b"one"], [b"two"]], segment_bytes=1)
    for path in files(tmp_path)[kept:]:
        path.unlink()
    with pytest.raises(LogCorrupt, match="frames when the member stopped"):
        read(tmp_path)


def test_torn_frame_written_after_an_earlier_clean_shutdown_is_discarded(tmp_path):
    write(tmp_path, [[b"one"]])
    end = (tmp_path / "wal/END").read_bytes()
    write(tmp_path, [[b"two"]])
    path = files(tmp_path)[0]
    path.write_bytes(path.read_bytes()[:-1])
    for left in (end, end[:5], b""):  # The record of the stop can be torn, too.
        (tmp_path / "wal/END").write_bytes(left)
        assert commands(read(tmp_path)) == [b"one"]


def test_wal_directory_and_its_parents_are_fsynced_before_the_first_write(tmp_path, monkeypatch):
    synced = set()
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.add(os.fstat(descriptor).st_ino))
    data = tmp_path / "cluster/member"
    read(data)
    assert {path.stat().st_ino for path in (data, data.parent, tmp_path)} <= synced
    write(data, [[b"one"]])
    synced.clear()
    read(data)
    assert (data / "wal").stat().st_ino in synced


def test_any_flipped_bit_prevents_the_start_and_reports_its_position(tmp_path):
    write(tmp_path, [[b"one"], [b"two"], [b"three"]])
    path = files(tmp_path)[0]
    whole = path.read_bytes()
    for offset in range(len(whole)):
        path.write_bytes(whole[:offset] + bytes([whole[offset] ^ 0x10]) + whole[offset + 1 :])
        with pytest.raises(LogCorrupt, match=f"{path.name}: corrupt at byte") as caught:
            read(tmp_path)
        assert caught.value.offset <= offset
    path.write_bytes(whole)
    assert len(read(tmp_path).entries) == 3


@pytest.mark.parametrize("damage", ["cut", "remove", "zero"])
def test_corruption_before_the_last_segment_prevents_startup(tmp_path, damage):
    write(tmp_path, [[b"x" * 300] for _ in range(20)], segment_bytes=1000)
    path = files(tmp_path)[1]
    match damage:
        case "cut":
            path.write_bytes(path.read_bytes()[:-5])
        case "remove":
            path.unlink()
        case "zero":
            path.write_bytes(bytes(path.stat().st_size))
    with pytest.raises(LogCorrupt):
        read(tmp_path)


def test_crash_during_segment_creation_loses_no_entries(tmp_path):
    write(tmp_path, [[b"one"]])
    directory = files(tmp_path)[0].parent
    (directory / f"{2:016x}.wal").write_bytes(b"")
    assert commands(read(tmp_path)) == [b"one"]
    write(tmp_path, [[b"two"]])
    assert commands(read(tmp_path)) == [b"one", b"two"]


def test_wal_directory_in_use_cannot_be_opened_a_second_time(tmp_path):
    disk = segments(tmp_path)
    disk.open()
    with pytest.raises(StartError, match="in use by another process"):
        segments(tmp_path).open()
    disk.close()
    read(tmp_path)


def test_another_members_directory_is_refused(tmp_path):
    write(tmp_path, [[b"one"]])
    with pytest.raises(StartError, match="belongs to member 'a', not to 'b'"):
        read(tmp_path, member="b")


def test_wal_in_a_newer_format_is_rejected_without_changing_files(tmp_path):
    write(tmp_path, [[b"one"]])
    newest = tmp_path / "wal" / f"{2:016x}.wal"
    newest.write_bytes(encode_frame(5, b"a\x003") + b"what only a later release can know")
    before = [(path, path.read_bytes()) for path in files(tmp_path)]
    with pytest.raises(DataFormatTooNewError, match=f"{newest} has format 3, and this minik8s reads up to 2: install"):
        read(tmp_path)
    assert [(path, path.read_bytes()) for path in files(tmp_path)] == before


def test_a_directory_that_cannot_be_made_is_a_start_error(tmp_path):
    (tmp_path / "file").write_text("")
    with pytest.raises(StartError, match="cannot use the data directory"):
        LogSegments(tmp_path / "file" / "wal", member="a", segment_bytes=1).open()


def test_failed_write_is_reported_and_acknowledged_entries_survive(tmp_path):
    disk = segments(tmp_path)
    journal = Journal(disk.open())
    journal.add(b"one", 1, 1)
    append(disk, journal)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    old = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (files(tmp_path)[0].stat().st_size + 50, limits[1]))
    try:
        journal.add(b"x" * 100_000, 2, 1)
        with pytest.raises(LogWriteFailed, match=r"cannot write the log in .*: File too large"):
            append(disk, journal)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        signal.signal(signal.SIGXFSZ, old)
    disk.close()
    assert commands(read(tmp_path)) == [b"one"]


def test_wal_files_are_accessible_only_to_their_owner(tmp_path):
    write(tmp_path, [[b"one"]])
    assert files(tmp_path)[0].stat().st_mode & 0o777 == 0o600
    assert (tmp_path / "wal").stat().st_mode & 0o777 == 0o700


def test_commit_index_beyond_the_log_is_clamped_to_the_last_entry():
    journal = Journal(RecoveredLogState(entries=[(b"one", 1, 1)], commit_index=9))
    assert journal.getRaftCommitIndex() == 1


@settings(max_examples=400, deadline=None)
@given(st.binary(max_size=400))
def test_arbitrary_wal_bytes_are_recovered_or_rejected_without_a_crash(data):
    check_log(data)


@pytest.mark.long
@settings(max_examples=600, deadline=None)
@given(damaged(LOG))
def test_damaged_wal_recovers_only_written_entries_or_is_rejected_as_corrupt(data):
    whole = recover(LOG)
    with contextlib.suppress(LogCorrupt):
        state = recover(data)
        # A torn tail may be cut; what is left was written.
        assert all(entry[0] in LOG for entry in state.entries)
        assert state.term <= whole.term


@settings(max_examples=400, deadline=None)
@given(st.lists(st.binary(max_size=60), max_size=5))
def test_valid_frames_with_arbitrary_payloads_are_recovered_or_rejected(groups):
    check_log(b"".join(encode_frame(number, group) for number, group in enumerate(groups, 1)))
