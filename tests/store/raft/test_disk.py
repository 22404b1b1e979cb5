"""The storage of a member, and the threads that write its files."""

import asyncio
import contextlib
import errno
import os
import shutil
import threading

import msgspec
import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.raft.disk import FileRaftStorage
from minik8s.store.raft.errors import LogWriteFailed, MemberDataDamaged
from minik8s.store.raft.journal import HardState
from minik8s.store.raft.snapshots import RESTORED_INDEX, RESTORED_TERM, SnapshotHeader
from minik8s.store.state.state_machine import StoreStateMachine
from tests.helpers.factories import scenario
from tests.store.raft.members import config_of_a, configs
from tests.store.raft.storages import encode_snapshot, open_files, record_syncs


@scenario
async def test_closed_storage_leaves_no_thread_that_could_still_write(tmp_path):
    before = set(threading.enumerate())
    disk = FileRaftStorage(configs(tmp_path, "a", secure=False)["a"])
    await disk.open()
    with contextlib.closing(disk.new_snapshot_draft("own")) as draft:
        await draft.write(b"x")
    assert set(threading.enumerate()) - before
    disk.close()
    assert not set(threading.enumerate()) - before


NO_RECORDS = msgspec.msgpack.encode([])
FIRST_TERM = msgspec.msgpack.encode([HardState(1, None)])


@pytest.fixture(autouse=True)
def syncs(monkeypatch):
    return record_syncs(monkeypatch)


def storage(directory, names="a", **knobs):
    return contextlib.closing(FileRaftStorage(config_of_a(names, directory, **knobs)))


async def start(directory, *, writes=False, **knobs):
    with storage(directory, **knobs) as disk:
        state = await disk.open()
        if writes:
            await disk.append(FIRST_TERM, NO_RECORDS, 0)
        return state


@pytest.mark.parametrize(
    ("first", "writes", "later"), [(False, True, False), (True, True, True), (True, False, False), (False, False, True)]
)
@scenario
async def test_first_initial_cluster_state_is_kept_once_the_member_has_had_a_term(tmp_path, first, writes, later):
    assert (await start(tmp_path, joins=first, writes=writes)).joins is first
    assert (await start(tmp_path, joins=not first)).joins is later


@scenario
async def test_record_of_the_first_start_is_durable_and_not_made_up_later(tmp_path, syncs):
    await start(tmp_path, writes=True)
    assert ("initial-cluster-state", b"new") in syncs
    assert (tmp_path.name, ["initial-cluster-state", "snap", "wal"]) in syncs
    (tmp_path / "initial-cluster-state").unlink()
    assert (await start(tmp_path)).joins is None


@scenario
async def test_member_whose_log_is_gone_starts_only_after_a_repair(tmp_path):
    await start(tmp_path, joins=True, writes=True)
    shutil.rmtree(tmp_path / "wal")
    for _ in range(2):
        with pytest.raises(MemberDataDamaged, match="the log in wal/ is gone"):
            await start(tmp_path)
    (tmp_path / "snap").rmdir()
    assert (await start(tmp_path)).joins


@pytest.mark.parametrize("is_restored", [False, True])
@scenario
async def test_snapshot_without_a_log_is_accepted_only_from_a_restore(tmp_path, is_restored):
    header = SnapshotHeader(RESTORED_INDEX if is_restored else 7, RESTORED_TERM, None)
    (tmp_path / "snap").mkdir()
    (tmp_path / f"snap/{header.index:016x}.snap").write_bytes(encode_snapshot(header))
    with contextlib.nullcontext() if is_restored else pytest.raises(MemberDataDamaged):
        assert (await start(tmp_path)).snapshot == header


@scenario
async def test_unusable_snapshot_directory_is_a_start_error(tmp_path):
    (tmp_path / "snap").touch()
    with pytest.raises(StartError, match="cannot use the data directory"):
        await start(tmp_path)


@pytest.mark.parametrize(
    ("names", "is_synced", "on_loop"), [("a", True, False), ("ab", False, False), ("a", False, True)]
)
@scenario
async def test_only_a_sole_member_that_does_not_sync_writes_on_the_loop(
    tmp_path, monkeypatch, names, is_synced, on_loop
):
    pwrite, own_thread, threads = os.pwrite, threading.get_ident(), set()
    monkeypatch.setattr(os, "pwrite", lambda *arguments: threads.add(threading.get_ident()) or pwrite(*arguments))

    async def writes_on_loop():
        threads.clear()
        await disk.append(NO_RECORDS, NO_RECORDS, 0)
        [thread] = threads
        return thread == own_thread

    with storage(tmp_path, names, unsafe_no_fsync=not is_synced, segment_bytes=1) as disk:
        await disk.open()
        assert [await writes_on_loop(), await writes_on_loop()] == [on_loop, on_loop]
        assert (tmp_path / "wal/END").exists() is is_synced
        # While the thread deletes segments, nothing else may use them.
        assert await asyncio.gather(disk.drop_entries_before(5), writes_on_loop()) == [None, False]
        assert len(list(tmp_path.glob("wal/*.wal"))) == 2
        assert await writes_on_loop() is on_loop


@scenario
async def test_open_snapshot_stays_readable_when_a_newer_one_replaces_it(tmp_path):
    old, new = SnapshotHeader(7, 1, None), SnapshotHeader(8, 1, None)

    async def store(header):
        draft = disk.new_snapshot_draft("own")
        data = encode_snapshot(header, b"%d" % header.index)
        await draft.write(data[:10])
        await draft.write(data[10:])
        return await draft.make_current(await draft.verify())

    with storage(tmp_path) as disk:
        await disk.open()
        assert disk.open_snapshot() is None
        await store(old)
        with contextlib.closing(disk.open_snapshot()) as reader:
            assert [await store(new), await store(old)] == [True, False]
            assert (reader.header, await reader.read(3, 1000)) == (old, encode_snapshot(old, b"7")[3:])
        assert list(disk.snapshot_chunks()) == [b"8"]
    assert not open_files(tmp_path)


@pytest.mark.parametrize(
    ("error", "reason"),
    [(OSError(errno.EIO, "broken"), "broken"), (OSError(errno.EIO, ""), "EIO"), (OSError(), "I/O error")],
)
@scenario
async def test_snapshot_that_cannot_be_written_fails_with_a_reason_and_is_deleted(tmp_path, monkeypatch, error, reason):
    def fail(descriptor):
        raise error

    with storage(tmp_path) as disk, contextlib.closing(disk.new_snapshot_draft("own")) as draft:
        await disk.open()
        await draft.write(b"x")
        monkeypatch.setattr(os, "fsync", fail)
        with pytest.raises(LogWriteFailed, match=f"a snapshot: {reason}. "):
            await draft.make_current(SnapshotHeader(7, 1, None))
    assert not list(tmp_path.glob("snap/*"))


@scenario
async def test_slow_disk_delays_each_write_before_it_begins(tmp_path):
    segment_counts = []

    async def slow_disk():
        segment_counts.append(len(list(tmp_path.glob("wal/*.wal"))))

    with contextlib.closing(FileRaftStorage(config_of_a("a", tmp_path), slow_disk)) as disk:
        await disk.open()
        for _ in range(2):
            await disk.append(NO_RECORDS, NO_RECORDS, 0)
    assert segment_counts == [0, 1]


@scenario
async def test_mark_of_the_first_start_is_synced_before_the_cluster_state_existing(tmp_path, syncs):
    await start(tmp_path, joins=True)
    (mark,) = {path.name for path in tmp_path.glob("wal/*")} - {"LOCK"}
    earlier = syncs[: syncs.index(("initial-cluster-state", b"existing"))]
    assert any(name == "wal" and mark in content for name, content in earlier)


@pytest.mark.parametrize("recorded", ["", "existing"])
@scenario
async def test_restored_member_does_not_count_as_joining_until_that_is_recorded(tmp_path, recorded):
    write_member_data(StoreStateMachine(), tmp_path)
    if recorded:
        await start(tmp_path)
        (tmp_path / "initial-cluster-state").write_text(recorded)
    with storage(tmp_path, joins=True) as disk:
        assert (await disk.open()).joins is False
        await disk.record_joining()
        await disk.append(FIRST_TERM, NO_RECORDS, 0)
    assert (await start(tmp_path)).joins is True
