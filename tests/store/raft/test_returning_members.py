"""Members that return, join or are restored: nothing of an earlier life counts, and nothing keeps them out for ever."""

import asyncio
import contextlib
import random
import shutil

import msgspec
import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.raft.disk import FileRaftStorage
from minik8s.store.raft.errors import LearnerNotReady, MemberDataLost, ProposalTimeout, QuorumAtRisk, TransferFailed
from minik8s.store.raft.messages import (
    AppendEntries,
    MembershipChange,
    MembershipChangeReply,
    PeerHandshake,
    ProposeBatch,
    ReadReply,
    ReadRequest,
    SnapshotChunk,
)
from minik8s.store.raft.node import RaftNode
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, SnapshotHeader
from minik8s.store.raft.transport import SocketNetwork
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.store.raft.members import QUICK, Ledger, Members, configs


async def stop_a_follower(cluster):
    leader = await cluster.leader()
    name = max(set(cluster.tasks) - {leader.name})
    await asyncio.gather(*map(cluster.read, cluster.tasks))
    await cluster.stop(name)
    await leader.read_index()
    return leader, name


async def make_leader(cluster, name):
    async def transfer():
        leader = await cluster.leader()
        if leader.configuration[name][1]:
            await leader.promote_learner(name)
        await leader.transfer_leadership(name)
        return True

    await until(transfer, failures=(LearnerNotReady, TransferFailed))


def restore(config, *commands):
    ledger = Ledger()
    ledger.commands += commands
    shutil.rmtree(config.data_dir, ignore_errors=True)
    write_member_data(ledger, config.data_dir)


@scenario
async def test_voter_is_not_added_while_one_of_three_is_down(tmp_path):
    async with Members(configs(tmp_path, "abc", **QUICK)) as cluster:
        leader, _ = await stop_a_follower(cluster)
        with pytest.raises(QuorumAtRisk):
            await leader.add_member("d", ("127.0.0.1", free_port()), learner=False)
        assert await leader.propose(b"x") == 1


@scenario
async def test_learner_that_is_down_is_not_promoted_if_the_majority_would_need_it(tmp_path):
    async with Members(configs(tmp_path, "a", **QUICK)) as cluster:
        await cluster.join("b")
        await until(lambda: cluster.nodes["a"]._core.match_index("b") == cluster.nodes["a"].last_index)
        await cluster.stop("b")
        await until(lambda: not cluster.nodes["a"]._core.connected_peers())
        with pytest.raises(QuorumAtRisk):
            await cluster.nodes["a"].promote_learner("b")


@scenario
async def test_member_that_is_added_again_ignores_the_removal_of_its_predecessor(tmp_path):
    async with Members(configs(tmp_path, "a", max_batch_bytes=1, **QUICK)) as cluster:
        leader = await cluster.leader()
        await leader.add_member("b", ("127.0.0.1", free_port()), learner=True)
        await leader.remove_member("b")
        for _ in range(100):
            await leader.propose(b"x")
        await cluster.join("b")
        assert len(await cluster.read("b")) == 100
        await cluster.stop("b")
        await cluster.start("b")
        assert len(await cluster.read("b")) == 100


@scenario
async def test_returning_member_follows_a_leader_that_was_added_meanwhile(tmp_path):
    async with Members(configs(tmp_path, "abc", **QUICK)) as cluster:
        leader, away = await stop_a_follower(cluster)
        await cluster.join("d")
        await make_leader(cluster, "d")
        await leader.propose(b"x")
        await cluster.start(away)
        assert await cluster.read(away) == [b"x"]


@pytest.mark.parametrize("damage", ["bit flipped", "emptied", "extended", "deleted"])
@scenario
async def test_leader_replaces_its_damaged_snapshot(tmp_path, damage):
    async with Members(configs(tmp_path, "a", snapshot_entries=10, keep_entries=1, **QUICK)) as cluster:
        leader = await cluster.leader()
        for _ in range(8):
            await leader.propose(b"x")
        await until(lambda: leader._journal.first_index > 1)
        [file] = (tmp_path / "a/snap").glob("*.snap")
        data = file.read_bytes()
        file.unlink()
        contents = {"bit flipped": data.replace(b"x", b"y", 1), "emptied": b"", "extended": data + b"x"}
        if damage in contents:
            file.write_bytes(contents[damage])
        await cluster.join("b")
        assert await cluster.read("b") == [b"x"] * 8


@scenario
async def test_member_that_is_restored_beside_live_ones_is_refused(tmp_path, caplog):
    async with Members(configs(tmp_path, "abc", **QUICK)) as cluster:
        leader, name = await stop_a_follower(cluster)
        restore(cluster.configs[name], b"old")
        node = await cluster.start(name)
        await until(
            lambda: node.leader or "belong to different clusters" in str([vars(line) for line in caplog.records])
        )
        assert not node.leader
        await until(lambda: len(node.life.problems) == 2)
        assert node.has_empty_raft_state()
        assert "belong to different clusters" in node.life.why_not_ready()
        assert await leader.propose(b"new") == 1


@scenario
async def test_members_restored_from_one_backup_form_a_cluster_that_others_can_join(tmp_path):
    members = configs(tmp_path, "ab", snapshot_entries=4, **QUICK)
    for config in members.values():
        restore(config, b"old")
    async with Members(members) as cluster:
        await cluster.join("c")
        for name in "abc":
            for _ in range(4):
                await (await cluster.leader()).propose(b"new")
            await cluster.read(name)
            await cluster.stop(name)
            await cluster.start(name)
        assert await cluster.read("c") == [b"old", *[b"new"] * 12]


@scenario
async def test_follower_gets_a_command_that_was_committed_under_a_higher_size_limit(tmp_path):
    async with Members(configs(tmp_path, "abc", max_batch_bytes=1000, **QUICK)) as cluster:
        leader, name = await stop_a_follower(cluster)
        await leader.propose(bytes(100_000))
        cluster.configs[name] = msgspec.structs.replace(cluster.configs[name], max_command_bytes=1000)
        await cluster.start(name)
        await until(lambda: cluster.ledgers[name].commands == [bytes(100_000)])


class SilentLeader:
    """A network on which the member `b` leads, and answers nothing."""

    def __init__(self):
        self.numbers = {}
        self.sent = []
        self.applied_at_start = 0

    async def run(self, receiver):
        self.applied_at_start = receiver.applied_index
        receiver.on_connected("b")
        while True:
            receiver.on_message("b", AppendEntries(1, 0, 1, 1, 0, []))
            await asyncio.sleep(0.02)

    def set_peers(self, peers):
        pass

    def is_writable(self, peer):
        return True

    def send(self, peer, message):
        self.sent.append(type(message))
        if isinstance(message, ReadRequest | MembershipChange):
            self.numbers.setdefault(type(message), message.number)


@contextlib.asynccontextmanager
async def follower(config, *, seed=0, disk=None):
    network = SilentLeader()
    node = RaftNode(config, Ledger(), clock=SystemClock(), rng=random.Random(seed), network=network, disk=disk)
    running = asyncio.ensure_future(node.run())
    await node.opened.wait()
    try:
        yield node, network
    finally:
        running.cancel()
        await asyncio.wait([running])


@scenario
async def test_restarted_member_does_not_use_the_numbers_of_its_earlier_requests(tmp_path):
    config = configs(tmp_path, "ab", **QUICK)["a"]

    async def first_requests(seed):
        async with follower(config, seed=seed) as (node, network):
            calls = asyncio.gather(node.read_index(), node.remove_member("b"), return_exceptions=True)
            await until(lambda: len(network.numbers) == 2)
        await calls
        return set(network.numbers.items())

    assert not await first_requests(1) & await first_requests(2)


@scenario
async def test_member_proposes_nothing_before_it_has_data_on_disk(tmp_path):
    config, disk_works = configs(tmp_path, "ab", **QUICK)["a"], asyncio.Event()
    async with follower(config, disk=FileRaftStorage(config, disk_works.wait)) as (node, network):
        calls = asyncio.gather(node.propose(b"I have run"), node.read_index(), return_exceptions=True)
        await until(lambda: ReadRequest in network.sent)
        assert ProposeBatch not in network.sent
        disk_works.set()
        await until(lambda: ProposeBatch in network.sent)
    await calls


@scenario
async def test_member_applies_its_log_before_it_meets_its_peers(tmp_path):
    members = configs(tmp_path, "a", **QUICK)
    async with Members(members) as cluster:
        await cluster.nodes["a"].propose(b"b has run")
    async with follower(members["a"]) as (_, network):
        assert await until(lambda: network.applied_at_start) >= 3


@scenario
async def test_one_outdated_peer_does_not_end_a_joining_member(tmp_path):
    async with Members({"a": configs(tmp_path, "abcde", joins=True, **QUICK)["a"]}) as cluster:
        for witness in "bbc":
            cluster.nodes["a"].on_data_lost(witness)
        with pytest.raises(ExceptionGroup) as raised:
            await cluster.tasks["a"]
        assert raised.group_contains(MemberDataLost, match="according to c")


@pytest.mark.parametrize("is_learner", [False, True])
@scenario
async def test_learner_refuses_a_blank_member_that_it_remembers_but_only_a_voter_ends_it(tmp_path, is_learner):
    config = configs(tmp_path, "ab", joins=is_learner, **QUICK)["a"]
    async with follower(config) as (node, _):
        node._has_run = lambda name: True
        network = SocketNetwork(config, random.Random(1))
        network._receiver = node
        assert network.build_hello("b", 4).knows_you is not is_learner
        assert not network.neither_lost_data(PeerHandshake(4, "", "b", "a", is_blank=True))


@scenario
async def test_reply_that_arrives_after_its_request_was_repeated_answers_only_the_earlier_reads(tmp_path):
    async with follower(configs(tmp_path, "ab", read_retry_s=0.01, **QUICK)["a"]) as (node, network):
        earlier = node._reads.register_read()
        await until(lambda: ReadRequest in network.sent)
        later = node._reads.register_read()
        network.sent.clear()
        await until(lambda: ReadRequest in network.sent)
        node.on_message("b", ReadReply(network.numbers[ReadRequest], 1))
        assert (earlier.done(), later.done()) == (True, False)
        later.cancel()


@scenario
async def test_repeated_change_of_the_members_succeeds_only_when_it_is_applied_here(tmp_path):
    config = configs(tmp_path, "abc", read_retry_s=0.01, read_timeout_s=0.05, **QUICK)["a"]
    async with follower(config) as (node, network):
        removal = asyncio.ensure_future(node.remove_member("c"))
        await until(lambda: network.sent.count(MembershipChange) > 1)

        def answer():
            node.on_message("b", MembershipChangeReply(node._membership.number, 0, 0, "MemberNotFound"))
            return removal.done()

        await until(answer)
        assert isinstance(removal.exception(), ProposalTimeout)


@pytest.mark.parametrize("snapshot", ["received", "own"])
@scenario
async def test_new_member_starts_again_if_a_snapshot_was_due_before_its_log_was_written(tmp_path, snapshot):
    config = configs(tmp_path, "ab", joins=True, snapshot_entries=2, read_retry_s=0.01, **QUICK)["a"]
    frames = SnapshotFrameEncoder()
    data = frames.encode_header(SnapshotHeader(5, 1, None)) + frames.encode_end()
    async with follower(config, disk=FileRaftStorage(config, asyncio.Event().wait)) as (node, network):
        await until(lambda: node.leader)
        if snapshot == "own":
            node.on_message("b", AppendEntries(1, 0, 5, 1, 0, [(1, b"\x01")] * 4))
        else:
            node.on_message("b", SnapshotChunk(1, 5, 1, 0, data))
            node.on_message("b", SnapshotChunk(1, 5, 1, len(data), b""))
        await until(lambda: any(config.data_dir.glob("snap/*.snap")) or network.sent.count(ReadRequest) > 5)
    with contextlib.closing(FileRaftStorage(config)) as disk:
        assert (await disk.open()).joins
