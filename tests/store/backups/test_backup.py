"""Backups: what is written is read again; any damage is named with its place."""

import asyncio
import gc
import hashlib
import io
import random

import pytest

from minik8s.kit.process.format_versions import DataFormatTooNewError
from minik8s.kit.time.clock import SystemClock
from minik8s.store.backups import backup
from minik8s.store.backups.backup import BackupUnreadable
from minik8s.store.consensus import SingleMemberConsensus
from minik8s.store.raft.errors import ReadTimeout
from minik8s.store.services.maintenance import MaintenanceService
from minik8s.store.services.service import KvWatchLeaseService, ServiceConfig
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc


def machine(value: bytes = b"v") -> StoreStateMachine:
    filled = StoreStateMachine()
    filled.apply(commands.LEASE_GRANT + rpc.LeaseGrantRequest(ID=5, TTL=60).SerializeToString())
    for number in range(20):
        put = rpc.PutRequest(key=b"k%d" % (number % 7), value=value, lease=5 * (number % 2))
        filled.apply(commands.PUT + put.SerializeToString())
    filled.apply(commands.COMPACT + rpc.CompactionRequest(revision=9).SerializeToString())
    filled.apply(commands.restart_lease_timers_command(12))
    filled.apply(commands.set_cluster_id_command(4))
    filled.apply(commands.PUBLISH + rpc.Member(ID=1, name="s1").SerializeToString())
    return filled


def test_a_backup_holds_the_whole_state_and_its_digest():
    data = b"".join(backup.encode_backup(machine()))
    assert data[-32:] == hashlib.sha256(data[:-32]).digest()
    restored = backup.read(io.BytesIO(data))
    assert b"".join(backup.encode_backup(restored)) == data
    summary = backup.snapshot_summary(restored, len(data))
    assert (summary.revision, summary.keys, summary.size_bytes) == (21, 7, len(data))
    assert summary.hash == machine().space.mvcc.hash_kv()[0]


def test_restore_resets_members_and_cluster_id_and_leases_still_expire():
    restored = backup.read(io.BytesIO(b"".join(backup.encode_backup(machine()))))
    restored.apply(commands.ALARM + rpc.AlarmRequest(action="ACTIVATE", alarm="CORRUPT").SerializeToString())
    backup.clear_old_cluster_identity(restored)
    assert (restored.members, restored.cluster_id, restored.raised_alarms) == ({}, 0, set())
    restored.apply(commands.restart_lease_timers_command(1))
    restored.apply(commands.expire_lease_command(commands.LeaseExpiration(1, 5, 0)))
    assert not len(restored.space.leases)


def test_backup_chunks_are_at_most_512_kib_even_with_large_values():
    assert max(map(len, backup.encode_backup(machine(b"x" * 1_000_000)))) <= 512 << 10


def test_only_an_unconfirmed_backup_needs_format_2():
    mark = backup.UnconfirmedState("s1", unapplied_entries=2)
    data = b"".join(backup.encode_backup(machine(), mark))
    assert data.startswith(b"minik8s store backup 2\n")
    assert len(data) % 512 == 32  # etcdctl refuses to save any other size.
    content = backup.read_backup(io.BytesIO(data))
    assert content.unconfirmed == mark
    confirmed = b"".join(backup.encode_backup(content.machine))
    assert confirmed == b"".join(backup.encode_backup(machine()))
    assert confirmed.startswith(b"minik8s store backup 1\n")


@pytest.mark.parametrize("mark", [None, backup.UnconfirmedState("s1", 2)], ids=["confirmed", "unconfirmed"])
def test_truncated_or_corrupt_backup_is_rejected_with_the_byte_offset(mark):
    data = b"".join(backup.encode_backup(machine(), mark))
    for length in range(len(data)):
        with pytest.raises(BackupUnreadable, match="corrupt at byte") as caught:
            backup.read(io.BytesIO(data[:length]))
        assert caught.value.offset <= length
    for position in range(len(data)):
        broken = bytearray(data)
        broken[position] ^= 1 << position % 8
        with pytest.raises(BackupUnreadable, match="corrupt at byte"):
            backup.read(io.BytesIO(bytes(broken)))
    with pytest.raises(BackupUnreadable, match="data after its end"):
        backup.read(io.BytesIO(data + b"x"))


@pytest.mark.parametrize("number", [3, 10])
def test_backup_in_a_newer_format_is_rejected_with_the_format_version(number):
    data = b"minik8s store backup %d\nand what only a later release can know" % number
    with pytest.raises(
        DataFormatTooNewError, match=f"the backup has format {number}, and this minik8s reads up to 2: install"
    ):
        backup.read(io.BytesIO(data))


def test_maintenance_snapshot_stream_is_consistent_despite_concurrent_writes():
    async def main() -> None:
        filled = machine(b"x" * 50_000)
        store = KvWatchLeaseService(
            ServiceConfig(1, 1), filled, SingleMemberConsensus(filled), clock=SystemClock(), rng=random.Random(1)
        )
        expected = b"".join(backup.encode_backup(filled))
        responses = []
        async for response in MaintenanceService(store).snapshot(rpc.SnapshotRequest()):
            responses.append(response)
            await store.put(rpc.PutRequest(key=b"late").SerializeToString())
            await store.compact(rpc.CompactionRequest(revision=store.mvcc.revision))
        assert b"".join(response.blob for response in responses) == expected
        remaining = [response.remaining_bytes for response in responses]
        assert remaining == sorted(remaining, reverse=True)
        assert remaining[-1] == 0
        assert all(remaining[:-1])
        assert len(responses[-1].blob) == 32

    asyncio.run(main())


@pytest.mark.long
def test_backup_with_a_revision_of_more_than_64_mib_is_readable():
    machine = StoreStateMachine()
    puts = [{"request_put": {"key": b"%d" % number, "value": bytes(1 << 20)}} for number in range(65)]
    machine.apply(commands.TXN + rpc.TxnRequest(success=puts).SerializeToString())
    assert backup.read(io.BytesIO(b"".join(backup.encode_backup(machine)))).space.mvcc.key_count == 65


def test_a_stalled_backup_keeps_no_later_versions():
    state = machine()
    mvcc = state.space.mvcc
    expected = b"".join(backup.encode_backup(state))
    pieces = backup.encode_backup(state)
    first = next(filter(None, pieces))
    for _ in range(2):
        state.apply(commands.PUT + rpc.PutRequest(key=b"k0", value=b"later").SerializeToString())
    later = mvcc.changes_at(mvcc.revision - 1)[0]
    state.apply(commands.COMPACT + rpc.CompactionRequest(revision=mvcc.revision).SerializeToString())
    assert not [holder for holder in gc.get_referrers(later) if isinstance(holder, list)]
    assert first + b"".join(pieces) == expected


@pytest.mark.parametrize("error", [ReadTimeout, TimeoutError])
def test_member_without_a_quorum_logs_and_records_what_its_snapshot_leaves_out(caplog, error):
    class CutOff(SingleMemberConsensus):
        last_index = 5

        async def read_index(self) -> None:
            self.applied_index = 2
            raise error

    async def save() -> bytes:
        state = machine()
        store = KvWatchLeaseService(
            ServiceConfig(1, 1), state, CutOff(state), clock=SystemClock(), rng=random.Random(1)
        )
        return b"".join([response.blob async for response in MaintenanceService(store).snapshot(rpc.SnapshotRequest())])

    data = asyncio.run(save())
    assert "saving a snapshot without a quorum" in caplog.text
    assert "Its log had 3 entries that" in str(backup.read_unconfirmed_state(io.BytesIO(data)))
