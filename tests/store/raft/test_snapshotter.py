"""Members take their snapshots at different places."""

import asyncio
import contextlib
from pathlib import Path

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.store.raft.cluster_configuration import ClusterConfiguration, MemberAddress
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.errors import LogWriteFailed
from minik8s.store.raft.journal import Journal, RecoveredLogState
from minik8s.store.raft.snapshotter import RaftSnapshotter
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import in_virtual_time
from tests.sim.store.virtual_loop import run
from tests.store.raft.members import Ledger, config_of_a, configs
from tests.store.raft.storages import running


class Disk:
    """A storage that takes its time for a snapshot, and only counts it. It is its own draft."""

    snapshots = 0

    def new_snapshot_draft(self, name):
        return self

    async def write(self, data):
        await asyncio.sleep(0.01)

    async def make_current(self, header):
        self.snapshots += 1

    async def drop_entries_before(self, index):
        pass

    def close(self):
        pass


def test_members_take_snapshots_at_staggered_log_indexes(tmp_path):
    members = ClusterConfiguration({name: MemberAddress("h", port) for port, name in enumerate("abc")})
    turns = {}
    for name, config in configs(tmp_path, "abc", secure=False, snapshot_entries=3000).items():
        journal = Journal(RecoveredLogState(), members)
        keeper = RaftSnapshotter(config, journal, None, None, SystemClock(), snapshot_index=0, sending=lambda: None)
        turns[name] = []
        while len(turns[name]) < 5:
            turns[name].append(keeper._next_snapshot_index())
            keeper.on_snapshot_installed(turns[name][-1] + 17)
    assert turns == {
        "a": [3000, 6000, 9000, 12000, 15000],
        "b": [1000, 4000, 7000, 10000, 13000],
        "c": [2000, 5000, 8000, 11000, 14000],
    }


def test_entries_that_are_applied_during_a_snapshot_do_not_start_another_one():
    async def main():
        disk, journal = Disk(), Journal()
        config = RaftConfig("a", Path("none"), {"a": ("h", 1)}, ("h", 1), snapshot_entries=100)
        keeper = RaftSnapshotter(config, journal, disk, Ledger(), LoopClock(), snapshot_index=0, sending=lambda: None)
        task = asyncio.ensure_future(keeper.run(lambda: journal.last_index))
        for index in range(1, 390):
            journal.add(b"x", index, 1)
            keeper.on_entry_applied(index, 1)
            await asyncio.sleep(0.002)
        task.cancel()
        return disk.snapshots

    assert run(main()) == 3


@pytest.mark.parametrize(("entry_bytes", "first_index"), [(1, 50), (100, 90), (2000, 100)])
def test_entries_that_stay_before_a_snapshot_are_limited_in_number_and_size(entry_bytes, first_index):
    async def main():
        journal = Journal()
        limits = {"snapshot_entries": 100, "keep_entries": 50, "keep_bytes": 1000}
        config = RaftConfig("a", Path("none"), {"a": ("h", 1)}, ("h", 1), **limits)
        keeper = RaftSnapshotter(config, journal, Disk(), Ledger(), LoopClock(), snapshot_index=0, sending=lambda: None)
        task = asyncio.ensure_future(keeper.run(lambda: journal.last_index))
        for index in range(1, 101):
            journal.add(b"x" * entry_bytes, index, 1)
            journal.setRaftCommitIndex(index)
            keeper.on_entry_applied(index, entry_bytes)
        await asyncio.sleep(10)
        task.cancel()
        return journal.first_index

    assert run(main()) == first_index


@pytest.mark.parametrize(("keep_entries", "dropped_before"), [(150, 50), (10, 100)])
def test_log_files_that_neither_snapshot_needs_are_deleted_before_the_new_one_is_written(keep_entries, dropped_before):
    steps = []

    class RecordingDisk(Disk):
        async def drop_entries_before(self, index):
            steps.append(index)

        def new_snapshot_draft(self, name):
            steps.append("draft")
            return super().new_snapshot_draft(name)

    async def main():
        journal = Journal()
        config = RaftConfig(
            "a", Path("none"), {"a": ("h", 1)}, ("h", 1), snapshot_entries=100, keep_entries=keep_entries
        )
        keeper = RaftSnapshotter(
            config, journal, RecordingDisk(), Ledger(), LoopClock(), snapshot_index=100, sending=lambda: None
        )
        task = asyncio.ensure_future(keeper.run(lambda: journal.last_index))
        for index in range(1, 201):
            journal.add(b"x", index, 1)
        journal.setRaftCommitIndex(200)
        keeper.on_entry_applied(200, 1)
        await asyncio.sleep(10)
        task.cancel()

    run(main())
    assert steps == [dropped_before, "draft", 200 - keep_entries]


async def snapshot_times_s(state_bytes, name="a", **options):
    """The seconds at which a member takes snapshots in ten minutes, with an entry each second."""
    members = ClusterConfiguration({each: MemberAddress("h", port) for port, each in enumerate("abc")})
    journal, taken = Journal(None, members), []

    class State:
        def snapshot(self):
            taken.append(journal.last_index)
            return iter([b"state"])

    keeper = RaftSnapshotter(
        RaftConfig(name, Path("none"), {name: ("h", 1)}, ("h", 1), early_snapshot_bytes=1000, **options),
        journal,
        Disk(),
        State(),
        LoopClock(),
        snapshot_index=0,
        sending=lambda: None,
        state_bytes=lambda: state_bytes(journal.last_index),
    )
    task = asyncio.ensure_future(keeper.run(lambda: journal.last_index))
    for index in range(1, 600):
        journal.add(b"x", index, 1)
        keeper.on_entry_applied(index, 100)
        await asyncio.sleep(1.001)
    task.cancel()
    return taken


@pytest.mark.parametrize(
    ("state_bytes", "times_s"),
    [
        pytest.param(lambda second: 100 * second, [], id="not without compactions"),
        pytest.param(lambda second: second % 200, [], id="not for a few bytes"),
        pytest.param(lambda second: 100 * (second % 200), [220, 420], id="after each compaction"),
        pytest.param(lambda second: 100_000 + 100 * (second % 200), [420], id="when a quarter is freed"),
    ],
)
def test_store_in_light_use_takes_snapshots_early(state_bytes, times_s):
    assert run(snapshot_times_s(state_bytes)) == times_s


@pytest.mark.parametrize(("state_bytes", "times_s"), [(1, [200, 400]), (120_000, [300])])
def test_large_log_starts_a_snapshot_without_a_compaction(state_bytes, times_s):
    assert run(snapshot_times_s(lambda second: state_bytes, early_log_bytes=20_000)) == times_s


def test_members_have_different_limits_for_a_large_log():
    times_s = [run(snapshot_times_s(lambda second: 1, name, early_log_bytes=40_000)) for name in "abc"]
    assert times_s == [[400], [434], [467]]


async def apply_committed_entries(disk, count, entry_bytes=100, **options):
    """Start a snapshotter with a state of 16,000 bytes, and apply entries. Returns it and its task."""
    journal = Journal()
    config = RaftConfig("a", Path("none"), {"a": ("h", 1)}, ("h", 1), **options)
    keeper = RaftSnapshotter(
        config, journal, disk, Ledger(), LoopClock(), snapshot_index=0, sending=lambda: None, state_bytes=lambda: 16_000
    )
    task = asyncio.ensure_future(keeper.run(lambda: journal.last_index))
    journal.setRaftCommitIndex(count)
    for index in range(1, count + 1):
        journal.add(b"x", index, 1)
        keeper.on_entry_applied(index, entry_bytes)
        await asyncio.sleep(1)
    return keeper, task


def test_five_entries_of_one_mebibyte_trigger_a_snapshot():
    async def main():
        disk = Disk()
        _, task = await apply_committed_entries(disk, 5, entry_bytes=1 << 20)
        task.cancel()
        return disk.snapshots

    assert run(main())


def test_member_that_replays_a_large_log_takes_one_snapshot():
    async def main():
        disk = Disk()
        _, task = await apply_committed_entries(disk, 200, early_log_bytes=1000)
        task.cancel()
        return disk.snapshots

    assert run(main()) == 1


@pytest.mark.parametrize(("entries", "is_streamed"), [(9, False), (10, True)])
def test_present_state_is_streamed_if_the_snapshot_file_is_outdated(entries, is_streamed):
    async def main():
        keeper, task = await apply_committed_entries(Disk(), entries, early_snapshot_bytes=100)
        task.cancel()
        return keeper.stream_snapshot(entries)

    streamed = run(main())
    assert (streamed.header.index == entries) if is_streamed else streamed is None


@pytest.mark.parametrize("is_full", [False, True])
def test_snapshot_file_stays_outdated_until_a_new_one_is_written(is_full):
    class SmallDisk(Disk):
        async def write(self, data):
            if is_full:
                raise LogWriteFailed("no space left on device")

    async def main():
        keeper, task = await apply_committed_entries(SmallDisk(), 10, early_snapshot_bytes=100, snapshot_entries=10)
        task.cancel()
        return keeper.stream_snapshot(10)

    assert (run(main()) is not None) is is_full


def test_members_take_early_snapshots_in_turns():
    assert [run(snapshot_times_s(lambda second: 100 * (second % 300), name)) for name in "abc"] == [[320], [327], [334]]


def test_snapshot_that_is_due_within_an_entry_begins_at_its_end():
    async def main():
        disk, journal, is_within_entry = Disk(), Journal(), True
        config = RaftConfig("a", Path("none"), {"a": ("h", 1)}, ("h", 1))
        keeper = RaftSnapshotter(config, journal, disk, Ledger(), LoopClock(), snapshot_index=0, sending=lambda: None)
        task = asyncio.ensure_future(keeper.run(lambda: 1, lambda: is_within_entry))
        journal.add(b"x", 1, 1)
        keeper.replace_snapshot()
        await asyncio.sleep(1)
        within, is_within_entry = disk.snapshots, False
        keeper.on_entry_applied(1, 1)
        await asyncio.sleep(1)
        task.cancel()
        return within, disk.snapshots

    assert run(main()) == (0, 1)


@contextlib.asynccontextmanager
async def snapshotting(disk, *, sending=None, set_problem=lambda subject, problem: None, **knobs):
    """Run the snapshotter of the second of two members. Also yields its journal, and a way to apply entries."""
    config = config_of_a("Aa", **knobs)
    journal = Journal(None, config.initial_configuration)
    keeper = RaftSnapshotter(
        config, journal, disk, Ledger(), LoopClock(), snapshot_index=0, sending=lambda: sending, set_problem=set_problem
    )

    async def apply(count):
        for _ in range(count):
            journal.add(b"x" * 100, journal.last_index + 1, 1)
            journal.setRaftCommitIndex(journal.last_index)
            keeper.on_entry_applied(journal.last_index, 100)
        await asyncio.sleep(1)
        return disk.snapshots

    async with running(keeper.run(lambda: journal.last_index)):
        yield keeper, journal, apply


@in_virtual_time
async def test_byte_threshold_counts_from_the_last_written_or_installed_snapshot():
    async with snapshotting(Disk(), snapshot_bytes=1000) as (keeper, _, apply):
        assert [await apply(count) for count in (14, 1, 14)] == [0, 1, 1]
        keeper.on_snapshot_installed(29)
        assert [await apply(count) for count in (14, 1)] == [1, 2]


@pytest.mark.parametrize(
    ("knobs", "first_index"),
    [({"keep_entries": 2}, 8), ({"keep_entries": 2, "sending": 5}, 5), ({"keep_bytes": 899}, 2)],
)
@in_virtual_time
async def test_log_is_cut_to_its_limits_but_not_beyond_a_snapshot_that_is_being_sent(knobs, first_index):
    async with snapshotting(Disk(), snapshot_entries=20, **knobs) as (_, journal, apply):
        await apply(10)
        assert journal.first_index == first_index


@in_virtual_time
async def test_same_snapshot_is_written_again_only_to_replace_a_damaged_file():
    async with snapshotting(Disk(), snapshot_entries=20) as (keeper, _, apply):
        assert await apply(10) == 1
        for snapshots in (2, 3):
            keeper.replace_snapshot()
            assert await apply(0) == snapshots
            assert await apply(0) == snapshots


@in_virtual_time
async def test_snapshot_that_cannot_be_written_is_a_problem_until_a_later_attempt_succeeds():
    problems = []

    class OnceFullDisk(Disk):
        async def write(self, data):
            if not problems:
                raise LogWriteFailed("no space")

    knobs = {"snapshot_entries": 20, "keep_entries": 2, "snapshot_retry_s": 1.5}
    async with snapshotting(OnceFullDisk(), set_problem=lambda _, problem: problems.append(problem), **knobs) as parts:
        _, journal, apply = parts
        assert (await apply(10), journal.first_index) == (0, 1)
        assert (await apply(0), journal.first_index) == (1, 8)
    assert problems == ["cannot write a snapshot: no space", None]
