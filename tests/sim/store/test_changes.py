"""What callers hear of a change when a member hangs or messages get lost; in virtual time."""

import asyncio

import pytest

from minik8s.store import errors
from minik8s.store.raft.errors import MemberNotFound, ProposalTimeout
from minik8s.store.raft.messages import MembershipChangeReply, TimeoutNow
from tests.sim.store.calls import Client
from tests.sim.store.scenes import links, lose_all, play, run_in, writes


@pytest.mark.parametrize("hanging", range(4))
def test_leader_can_be_removed_whichever_member_hangs(hanging):
    async def scene(world, leader, followers):
        followers[hanging].pause()
        asked = followers[hanging - 1]
        await run_in(asked, asked.raft.remove_member(leader.name))
        assert leader.machine not in world.members()

    play(scene, members=5)


@pytest.mark.parametrize("is_stopped", [False, True])
def test_transfer_of_leadership_takes_one_term(is_stopped):
    async def scene(world, leader, followers):
        term = leader.raft.term
        if is_stopped:
            leader.main.cancel()
        else:
            await run_in(leader, leader.raft.transfer_leadership(followers[0].name))
        await world.expect("a follower leads", lambda: not any(follower.raft.is_leader for follower in followers))
        assert max(follower.raft.term for follower in followers) == term + 1

    play(scene)


def test_leader_removal_without_a_successor_times_out():
    async def scene(world, leader, followers):
        lose_all(world, TimeoutNow)
        with pytest.raises(ProposalTimeout):
            await run_in(leader, leader.raft.remove_member(leader.name))
        assert await writes(leader)

    play(scene)


def test_member_add_with_a_lost_response_times_out_instead_of_failing():
    async def scene(world, leader, followers):
        lose_all(world, MembershipChangeReply)
        asked, other = followers
        change = asyncio.ensure_future(run_in(asked, asked.raft.add_member("m3", ("m3", 1), learner=True)))
        await world.expect("the change is logged", lambda: "m3" not in asked.raft.configuration)
        leader.machine.kill()
        other.machine.kill()
        with pytest.raises(ProposalTimeout):
            await change

    play(scene)


def test_a_write_whose_leader_lost_the_majority_has_an_unknown_outcome():
    async def scene(world, leader, followers):
        for follower in followers:
            follower.machine.kill()
        assert (await Client(world).call("Put", key=b"a")).error == errors.REQUEST_TIMED_OUT.text

    play(scene)


def test_three_of_four_voters_elect_a_leader_after_a_removal_that_could_only_reach_the_removed_one():
    async def scene(world, leader, followers):
        removed, *others = followers
        for other in others:
            other.pause()
        leader.create_task(leader.raft.remove_member(removed.name))
        await asyncio.sleep(0.1)
        assert removed.name not in leader.raft.configuration
        for process in (leader, *others):
            process.machine.kill()
        for other in others:
            other.machine.start()
        await world.expect("a majority elects a leader", lambda: not world.leader())

    play(scene, members=4)


def test_two_voters_elect_a_leader_after_a_power_failure_during_a_removal():
    async def scene(world, leader, followers):
        (removed,) = followers
        leader.machine.stalled_until_s = world.loop.time() + 1
        leader.create_task(leader.raft.remove_member(removed.name))
        await asyncio.sleep(0.1)
        assert removed.name not in leader.raft.configuration
        leader.machine.kill(cuts_power=True)
        leader.machine.start()
        await world.expect("a majority elects a leader", lambda: not world.leader())

    play(scene, members=2)


@pytest.mark.parametrize("seed", range(1, 5))
def test_expiry_of_a_deposed_leader_does_not_end_a_later_lease_with_its_id(seed):
    async def scene(world, leader, followers):
        client, cut = Client(world), [*links([leader], followers), *links(followers, [leader])]
        await client.call("LeaseGrant", at=leader, ID=7, TTL=2)
        await world.next_moment("lets a lease expire")
        world.network.cuts.update(cut)
        for socket in leader.sockets:
            socket.vanish()
            socket.peer.vanish()
        successor = (await world.next_moment("becomes leader")).process
        assert (await client.call("LeaseRevoke", at=successor, ID=7)).response
        assert (await client.call("LeaseGrant", at=successor, ID=7, TTL=100)).response
        world.network.cuts.subtract(cut)
        await asyncio.sleep(5)
        assert world.history.state.ttls_s == {7: 100}

    play(scene, seed)


def test_repeated_promotion_fails_if_its_member_was_removed_meanwhile():
    async def scene(world, leader, followers):
        await run_in(leader, leader.raft.add_member("m3", ("m3", 1), learner=True))
        lose_all(world, MembershipChangeReply)
        promotion = asyncio.ensure_future(run_in(followers[0], followers[0].raft.promote_learner("m3")))
        await run_in(leader, leader.raft.remove_member("m3"))
        await asyncio.sleep(0.2)
        world.network.drops = lambda data: False
        with pytest.raises(MemberNotFound):
            await promotion

    play(scene)


def test_leader_logs_no_command_of_a_removed_member():
    async def scene(world, leader, followers):
        removed = followers[0]
        world.network.cuts.update(links([leader], [removed]))
        await run_in(leader, leader.raft.remove_member(removed.name))
        await Client(world).call("Put", at=removed, patience_s=0.3, key=b"late")
        assert world.history.state.kv.get("late") is None

    play(scene)


def test_change_of_a_deposed_leader_that_catches_up_by_a_snapshot_is_not_lost():
    async def scene(world, leader, followers):
        cut = [*links([leader], followers), *links(followers, [leader])]
        world.network.cuts.update(cut)
        change = asyncio.ensure_future(run_in(leader, leader.raft.add_member("m3", ("m3", 1), learner=True)))
        for socket in leader.sockets:
            socket.vanish()
            socket.peer.vanish()
        successor = (await world.next_moment("becomes leader")).process
        for _ in range(30):
            assert await writes(successor)
        world.network.cuts.subtract(cut)
        await change
        assert "m3" in world.rules.configurations[-1].members

    play(scene, flags={"snapshot_entries": 8}, raft={"keep_entries": 0})


def test_snapshot_arrives_although_its_chunks_in_flight_exceed_four_frames():
    async def scene(world, leader, followers):
        away = followers[0].machine
        away.kill()
        for _ in range(40):
            await Client(world).call("Put", at=leader, key=b"a", value=b"x" * 1500)
        away.start()
        await asyncio.sleep(5)
        assert away.process.raft.applied_index == leader.raft.applied_index

    play(
        scene,
        latency_s=0.015,
        sync_s=0.0005,
        socket_bytes=2000,
        flags={"request_bytes_max": 2000, "snapshot_entries": 20},
        raft={"max_batch_bytes": 1, "max_pending_bytes": 2100, "keep_entries": 0, "install_chunk_bytes": 2000},
        constants={"member._LOG_ENTRY_SLACK_BYTES": 100, "raft.config._FRAME_SLACK_BYTES": 200},
    )


def test_leader_stays_and_answers_reads_during_a_deletion_that_outlasts_the_election_timeout():
    async def scene(world, leader, followers):
        client, term, everything = Client(world), leader.raft.term, {"key": b"k", "range_end": b"l"}
        for number in range(30):
            await client.call("Put", at=leader, key=b"k%d" % number)
        deletion = asyncio.ensure_future(client.call("DeleteRange", at=leader, patience_s=7, **everything))
        for _ in range(6):
            await asyncio.sleep(0.4)
            assert (await client.call("Range", at=leader, serializable=True, **everything)).response.count == 30
        assert (await deletion).response.deleted == 30
        assert leader.raft.term == term

    play(scene, raft={"apply_slice_s": 0, "apply_pause_s": 0.04}, constants={"steps._ITEMS_PER_STEP": 1})


def test_snapshot_replaces_an_unfinished_entry():
    async def scene(world, leader, followers):
        client, slow = Client(world), followers[0]
        for number in range(30):
            await client.call("Put", at=leader, key=b"k%d" % number)
        deletion = asyncio.ensure_future(client.call("DeleteRange", at=leader, key=b"k", range_end=b"l"))
        await asyncio.sleep(0.3)
        assert slow.raft._core.is_within_entry()
        slow.raft._core.apply_scheduler.due_s += 15
        world.network.cuts.update(cut := links([leader], [slow]))
        await deletion
        for _ in range(45):
            await asyncio.sleep(0.1)
            assert await writes(leader)
        world.network.cuts.subtract(cut)
        await asyncio.sleep(15)
        assert await writes(slow)

    raft = {"apply_slice_s": 0, "apply_pause_s": 0.01, "keep_entries": 0}
    play(scene, flags={"snapshot_entries": 20}, raft=raft, constants={"steps._ITEMS_PER_STEP": 1})


def test_all_files_of_a_first_start_outlast_a_power_cut():
    async def scene(world, leader, followers):
        folder = leader.machine.data_dir
        for path in (folder, folder / "wal"):
            assert path.node().names.keys() - path.node().durable.keys() <= {"END"}

    play(scene)
