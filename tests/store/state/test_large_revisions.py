"""A revision with many changes goes through snapshots and backups in short steps, and in the format of any other."""

import io
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from minik8s.store import steps
from minik8s.store.backups import backup
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, read_payloads
from minik8s.store.state import commands, snapshot
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2
from tests.store.state.machines import put, restored, summary

KEYS, ITEMS_PER_STEP, BYTES_PER_STEP = 3000, 100, 20_000


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> StoreStateMachine:
    """A state whose history ends with the deletion of all keys."""
    monkeypatch.setattr(snapshot, "_VERSIONS_PER_STEP", KEYS // 2)
    monkeypatch.setattr(steps, "_ITEMS_PER_STEP", ITEMS_PER_STEP)
    monkeypatch.setattr(steps, "_BYTES_PER_STEP", BYTES_PER_STEP)
    machine = StoreStateMachine()
    for number in range(KEYS):
        machine.apply(put(b"key-%d" % number))
    machine.apply(commands.DELETE_RANGE + rpc_pb2.DeleteRangeRequest(key=b"k", range_end=b"l").SerializeToString())
    return machine


def most_work_of_a_step(work: Iterator[Any], done: list[int]) -> int:
    """Run all steps. `done` gets an amount whenever the work calls a function that the test counts."""
    most = 0
    for _ in work:
        most = max(most, sum(done))
        done.clear()
    return max(most, sum(done))


def test_chunk_of_a_large_revision_is_what_earlier_releases_read(machine: StoreStateMachine) -> None:
    head, *_, last = map(msgspec.msgpack.decode, machine.snapshot())
    deletions = machine.space.mvcc.changes_at(machine.space.mvcc.revision)
    assert (head[0], last) == (3, [2, [[list(msgspec.structs.astuple(record)) for record in deletions]]])
    assert summary(restored(machine.snapshot())) == summary(machine)


def test_large_revision_is_encoded_in_steps(machine: StoreStateMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    sizes, encode = list[int](), snapshot._encode

    def counting_encode(value: object) -> bytes:
        sizes.append(len(encoded := encode(value)))
        return encoded

    monkeypatch.setattr(snapshot, "_encode", counting_encode)
    assert most_work_of_a_step(machine.snapshot(), sizes) < max(map(len, machine.snapshot())) / 3


def test_large_revision_is_decoded_in_steps(machine: StoreStateMachine) -> None:
    *chunks, large = machine.snapshot()
    steps_taken = []

    def stream() -> Iterator[bytes]:
        yield from chunks
        steps_taken.clear()
        yield large
        assert len(steps_taken) >= KEYS // ITEMS_PER_STEP

    for step in machine.load_steps(stream()):
        steps_taken.append(step)


@pytest.mark.parametrize("is_backup", [True, False])
def test_large_revision_is_checksummed_and_written_in_steps(
    machine: StoreStateMachine, monkeypatch: pytest.MonkeyPatch, is_backup: bool
) -> None:
    sizes, crc32 = list[int](), zlib.crc32
    monkeypatch.setattr(zlib, "crc32", lambda data, crc=0: sizes.append(len(data)) or crc32(data, crc))
    pieces = backup.encode_backup(machine) if is_backup else SnapshotFrameEncoder().encode_chunks(machine.snapshot())
    assert most_work_of_a_step(pieces, sizes) < 2 * BYTES_PER_STEP < max(map(len, machine.snapshot()))


def test_frames_that_were_written_in_steps_are_read_back(machine: StoreStateMachine) -> None:
    assert summary(backup.read(io.BytesIO(b"".join(backup.encode_backup(machine))))) == summary(machine)
    framer = SnapshotFrameEncoder()
    pieces = [*filter(None, framer.encode_chunks(machine.snapshot())), framer.encode_end()]
    assert max(map(len, pieces)) <= BYTES_PER_STEP
    assert [*read_payloads(Path("file"), iter(pieces))] == [*machine.snapshot()]


def test_large_chunk_that_is_nested_too_deeply_is_unreadable(machine: StoreStateMachine) -> None:
    nested = msgspec.msgpack.encode([2, [[msgspec.Raw(b"\x91" * 2 * BYTES_PER_STEP + b"\0")]]])
    with pytest.raises(snapshot.SnapshotUnreadable):
        restored([next(machine.snapshot()), nested])
