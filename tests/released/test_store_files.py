"""Files that the store of the first release wrote are read: its log, a snapshot of its state and a backup."""

import shutil
from pathlib import Path

from minik8s.store.backups import backup
from minik8s.store.raft.messages import decode_batch
from minik8s.store.raft.snapshots import SnapshotDirectory
from minik8s.store.raft.wal import LogSegments
from minik8s.store.state.state_machine import StoreStateMachine

FILES = Path(__file__).parent / "store-1"
KEYS = [b"key-1", b"key-2"]  # `key-0` was deleted.


def keys(machine: StoreStateMachine) -> list[bytes]:
    return [record.key for record in machine.space.mvcc.live_records()]


def test_wal_written_by_the_first_release_is_replayed(tmp_path: Path) -> None:
    (tmp_path / "wal").mkdir()
    shutil.copy(FILES / "0000000000000001.wal", tmp_path / "wal")
    log = LogSegments(tmp_path / "wal", member="store-0", segment_bytes=1 << 20)
    state, machine = log.open(), StoreStateMachine()
    log.close()
    for command, _, _ in state.entries:
        if command and (batch := decode_batch(command)):
            for each in batch.commands:
                machine.apply(each)
    assert keys(machine) == KEYS
    assert [lease.id for lease in machine.space.leases] == [7]


def test_snapshot_written_by_the_first_release_is_restored(tmp_path: Path) -> None:
    shutil.copy(FILES / "00000000000003e8.snap", tmp_path)
    snapshots, machine = SnapshotDirectory(tmp_path), StoreStateMachine()
    assert snapshots.open()
    machine.restore(snapshots.read_chunks())
    assert keys(machine) == KEYS


def test_backup_written_by_the_first_release_is_readable() -> None:
    with (FILES / "backup").open("rb") as file:
        assert keys(backup.read(file)) == KEYS
