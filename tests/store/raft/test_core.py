"""Raft's promises, one message at a time."""

import pytest

from minik8s.store.raft.cluster_configuration import encode_entry
from minik8s.store.raft.journal import CommittedEntryOverwritten, RecoveredLogState
from minik8s.store.raft.messages import AppendEntries, AppendEntriesReply, StaleTerm, TimeoutNow, encode
from minik8s.store.raft.snapshots import SnapshotHeader
from tests.store.raft.cores import HandCluster, configuration_of, led_cluster


def test_follower_acknowledges_entries_only_after_fsync():
    cluster = HandCluster(syncs=False)
    cluster.cores["F"].step("L", AppendEntries(1, 0, 1, 1, 0, [(1, b"\0x")]))
    assert cluster.waiting("F", "L") == []
    cluster.sync("F")
    assert cluster.waiting("F", "L") == [AppendEntriesReply(1, 0, 3, True)]


def test_leader_counts_only_its_fsynced_entries_toward_the_commit_quorum():
    cluster = HandCluster("L", syncs=False)
    core = cluster.cores["L"]
    cluster.tick("L")
    cluster.sync("L")
    cluster.tick("L")
    core.append(b"\0x")
    cluster.tick("L")
    assert core.is_leader()
    assert core.commit_index() == 1
    cluster.sync("L")
    cluster.tick("L")
    assert core.commit_index() == 3


def test_leader_of_an_old_term_steps_down():
    cluster = HandCluster()
    cluster.elect("L", "F")
    cluster.cores["F"].step("G", AppendEntries(9, 0, 1, 1, 0, []))
    cluster.cores["F"].step("L", AppendEntries(1, 0, 1, 1, 0, []))
    assert StaleTerm(9) in cluster.waiting("F", "L")
    cluster.cores["L"].step("F", StaleTerm(9))
    assert not cluster.cores["L"].is_leader()
    assert cluster.cores["L"].term() == 9


def test_leader_without_responses_steps_down():
    cluster = HandCluster()
    cluster.elect("L", "F")
    cluster.clock.at_s += 1.6
    cluster.tick("L")
    assert not cluster.cores["L"].is_leader()


def test_an_ack_of_another_term_is_ignored():
    cluster = HandCluster()
    cluster.elect("L", "F")
    core = cluster.cores["L"]
    core.append(b"\0x")
    cluster.tick("L")
    core.step("G", AppendEntriesReply(core.term() - 1, 0, core.journal.last_index + 1, True))
    cluster.tick("L")
    assert core.commit_index() == core.journal.last_index - 1


def test_follower_commits_only_up_to_the_last_entry_matched_by_append_entries():
    cluster = HandCluster()
    core = cluster.cores["F"]
    core.step("L", AppendEntries(1, 0, 1, 1, 0, [(1, b"\0a"), (1, b"\0b"), (1, b"\0c")]))
    # A leader of term 2 knows entry 4 to be committed, but this message speaks of entry 2 alone.
    core.step("G", AppendEntries(2, 0, 4, 2, 1, []))
    assert core.commit_index() == 2
    assert core.journal.last_index == 4


def test_follower_truncates_conflicting_entries_and_keeps_matching_ones():
    cluster = HandCluster()
    core = cluster.cores["F"]
    core.step("L", AppendEntries(1, 0, 1, 1, 0, [(1, b"\0a"), (1, b"\0b"), (1, b"\0c")]))
    core.step("G", AppendEntries(2, 0, 1, 1, 0, [(1, b"\0a"), (2, b"\0B")]))
    assert [command for command, _, _ in core.journal[1:]] == [b"\0a", b"\0B"]


def test_replacing_a_committed_entry_stops_the_member():
    cluster = HandCluster()
    core = cluster.cores["F"]
    core.step("L", AppendEntries(1, 0, 2, 1, 0, [(1, b"\0a")]))
    with pytest.raises(CommittedEntryOverwritten):
        core.step("G", AppendEntries(2, 0, 2, 1, 0, [(2, b"\0b")]))


def test_a_stale_tail_of_a_thousand_entries_is_replaced_in_a_few_rounds():
    cluster = HandCluster(max_batch_bytes=1000)
    cluster.cores["G"].step("L", AppendEntries(1, 0, 1, 1, 0, [(1, b"\0stale")] * 1000))
    cluster.queues.clear()
    cluster.cores["L"].step("F", StaleTerm(1))
    cluster.elect("L", "F")
    for _ in range(1000):
        cluster.cores["L"].append(b"\0new")
    cluster.settle("L", "F", "G")
    assert cluster.journals["G"].last_index == cluster.journals["L"].last_index
    assert cluster.applied["G"] == cluster.applied["L"]


def test_invalid_messages_from_a_follower_are_ignored():
    cluster = HandCluster()
    cluster.elect("L", "F")
    core = cluster.cores["L"]
    for next_index in (-5, 0, 1, 10**9):
        for success in (True, False):
            core.step("F", AppendEntriesReply(core.term(), core.progress["F"].epoch, next_index, success))
    core.append(b"\0x")
    cluster.settle("L", "F")
    assert cluster.applied["F"][-1] == b"\0x"


def test_entry_of_an_earlier_term_is_not_committed_while_the_leaders_own_entry_is_on_a_minority_of_disks():
    """Figure 8 of the Raft paper: if L lost its new entry in a crash, G could still replace the earlier one."""
    cluster = HandCluster()
    cluster.elect("L", "F")
    leader = cluster.cores["L"]
    committed = leader.commit_index()
    leader.append(b"earlier")
    cluster.sync("L")
    cluster.queues.clear()
    leader.step("G", StaleTerm(leader.term() + 1))
    cluster.cores["F"].step("G", StaleTerm(leader.term()))
    cluster.clock.at_s += 10
    cluster.tick("L")
    cluster.deliver("L", "F")
    cluster.deliver("F", "L")
    cluster.deliver("L", "F")
    cluster.syncs = False
    for _ in range(5):
        cluster.deliver("F", "L")
        cluster.tick("L")
        cluster.deliver("L", "F")
        cluster.sync("F")
    assert leader.is_leader()
    assert leader.match_index("F") == leader.own_term_index() > cluster.journals["L"].durable_index
    assert leader.commit_index() == committed
    cluster.sync("L")
    cluster.tick("L")
    assert leader.commit_index() == leader.own_term_index()


def test_sole_voter_leads_only_when_its_vote_is_on_disk_however_long_that_takes():
    cluster = HandCluster("L", syncs=False)
    core = cluster.cores["L"]
    for _ in range(3):
        cluster.tick("L")
        assert not core.is_leader()
        cluster.clock.at_s += 10
    cluster.sync("L")
    cluster.tick("L")
    assert (core.is_leader(), core.term()) == (True, 1)


@pytest.mark.parametrize("sizes", [[99_000, 299_000], [1] * 30_000], ids=["large after almost full", "many tiny"])
def test_message_is_never_larger_than_a_batch_unless_it_has_one_entry(sizes):
    cluster = HandCluster(max_batch_bytes=100_000, max_command_bytes=200_000)
    cluster.elect("L", "F")
    for size in sizes:
        cluster.cores["L"].append(bytes(size))
    cluster.clock.at_s += 0.2
    cluster.tick("L")
    messages = cluster.waiting("L", "F")
    assert sum(len(message.entries) for message in messages) == len(sizes)
    assert all(len(message.entries) == 1 or len(encode(message)) < 100_100 for message in messages)


def test_removed_member_is_sent_a_few_more_heartbeats_however_often_the_leader_ticks():
    """They tell it that its removal is committed."""
    cluster = HandCluster()
    cluster.elect("L", "F")
    cluster.settle("L", "F", "G")
    leader = cluster.cores["L"]
    remaining = leader.journal.configuration.without_member("G")
    leader.propose_configuration(remaining, encode_entry(remaining))
    for _ in range(10):
        cluster.tick("L")
        for follower in "FG":
            cluster.deliver("L", follower)
            cluster.deliver(follower, "L")
    assert "G" in leader.peer_addresses()
    cluster.settle("L", "F", "G")
    assert "G" not in leader.peer_addresses()


@pytest.mark.parametrize("committed", [2, 5])
def test_new_member_has_joined_when_it_has_what_was_committed_at_its_first_contact(committed):
    core = HandCluster(joins=True).cores["F"]
    for previous in range(1, committed):
        assert core.is_joining()
        core.step("L", AppendEntries(1, 0, committed, previous, core.journal.term_at(previous), [(1, b"\0x")]))
    assert not core.is_joining()


@pytest.mark.parametrize(("prev_index", "next_index"), [(9, 6), (5, 3)], ids=["gap", "conflict"])
def test_rejection_names_the_end_of_the_log_or_the_start_of_the_conflicting_term(prev_index, next_index):
    cluster = HandCluster()
    cluster.cores["F"].step("L", AppendEntries(2, 0, 1, 1, 0, [(1, b"a"), (2, b"b"), (2, b"c"), (2, b"d")]))
    cluster.cores["F"].step("G", AppendEntries(3, 7, 1, prev_index, 3, []))
    assert cluster.take("F", "G") == [AppendEntriesReply(3, 7, next_index, False)]


def test_follower_continues_after_a_snapshot_and_skips_the_entries_that_it_covers():
    cluster = led_cluster()
    core = cluster.cores["F"]
    core.journal.install_snapshot(SnapshotHeader(5, 1, configuration_of("LFN")))
    core.on_snapshot_installed(5)
    assert (core.commit_index(), core.applied_index(), set(core.peer_addresses())) == (5, 5, {"L", "N"})
    core.step("L", AppendEntries(1, 7, 6, 3, 1, [(1, b"4"), (1, b"5"), (1, b"6")]))
    core.acknowledge("L", 5)
    core.tick()
    assert cluster.take("F", "L") == [AppendEntriesReply(1, 7, 7, True), AppendEntriesReply(1, 7, 6, True)]
    assert cluster.applied["F"][1:] == [b"6"]


def test_follower_takes_no_entries_while_its_disk_is_behind():
    cluster = led_cluster(max_unwritten_bytes=1000)
    core = cluster.cores["F"]
    core.step("L", AppendEntries(1, 0, 2, 2, 1, [(1, bytes(1001))]))
    for last_index in (3, 4):
        core.step("L", AppendEntries(1, 0, 2, 3, 1, [(1, b"x")]))
        assert cluster.take("F", "L")[-1] == AppendEntriesReply(1, 0, last_index + 1, True)


def test_leader_whose_disk_is_behind_hands_over_to_the_voter_with_the_longest_log():
    cluster = led_cluster("LFG", "N", max_unwritten_bytes=1000)
    core = cluster.cores["L"]
    for followers in ("GN", "N"):
        core.append(b"x")
        cluster.settle("L", *followers, rounds=1)
    cluster.queues.clear()
    core.append(bytes(1001))
    core.tick()
    append, request = cluster.take("L", "G")
    assert (append.entries, request) == ([(1, bytes(1001))], TimeoutNow(1))
    assert (core.is_leader(), core.leader()) == (False, None)


def test_leader_that_learns_of_a_later_term_waits_before_it_campaigns_again():
    cluster = led_cluster()
    core = cluster.cores["L"]
    cluster.clock.at_s += 10
    core.step("F", StaleTerm(1))
    assert core.leader() == "L"
    core.step("F", StaleTerm(2))
    assert core.leader() is None
    assert core.next_wake_s() > cluster.clock.at_s


def test_follower_needs_a_tick_only_after_news_from_the_leader():
    cluster = led_cluster()
    for commit_index, entries, needs_tick in [(2, [], False), (2, [(1, b"x")], True), (3, [], True), (3, [], False)]:
        message = AppendEntries(1, 0, commit_index, cluster.journals["F"].last_index, 1, entries)
        assert cluster.cores["F"].on_append("L", message) == needs_tick
        cluster.sync("F")


def test_leader_needs_a_tick_after_an_acknowledgement_only_to_commit_or_to_send_more():
    cluster = led_cluster()
    core = cluster.cores["L"]
    ack = AppendEntriesReply(1, core.progress["F"].epoch, 4, True)
    core.append(b"x")
    cluster.tick("L")
    assert core.on_ack("F", ack)
    cluster.tick("L")
    assert not core.on_ack("G", ack)
    core.on_connected("G")
    assert core.on_ack("G", ack)
    core.append(b"y")
    assert core.on_ack("F", ack)


@pytest.mark.parametrize(("voters", "acks"), [("LF", "F"), ("LFG", "G"), ("LFGH", "FG"), ("LFGHI", "FI")])
def test_entry_is_committed_as_soon_as_a_majority_of_the_voters_has_it(voters, acks):
    cluster = led_cluster(voters, "N")
    core = cluster.cores["L"]
    core.append(b"x")
    for peer in ["N", "stranger", *acks]:
        assert core.commit_index() == 3
        core.on_ack(peer, AppendEntriesReply(1, 0, 5, True))
        cluster.tick("L")
    assert (core.commit_index(), core.quorum()) == (4, len(acks) + 1)


def test_heartbeat_commits_no_entry_that_is_on_a_minority_of_disks():
    cluster = led_cluster()
    core = cluster.cores["L"]
    core.append(b"x")
    for peer, commit_index in [("F", 2), ("G", 3)]:
        core.step(peer, AppendEntriesReply(1, 0, 4, True))
        cluster.clock.at_s += 0.2
        core.tick()
        assert [core.commit_index(), core.applied_index(), core.journal.getRaftCommitIndex()] == [commit_index] * 3


@pytest.mark.parametrize(("joins", "has_log", "join_index"), [(True, False, 7), (True, True, 0), (False, False, 0)])
def test_only_a_joining_member_without_a_log_records_the_first_commit_index_that_it_hears(joins, has_log, join_index):
    core = HandCluster(joins=joins).cores["F"]
    if has_log:
        core.journal.add(b"x", 2, 1)
    for commit_index in (7, 8):
        core.step("L", AppendEntries(1, 0, commit_index, 9, 1, []))
    assert core.journal.join_index == join_index


def test_snapshot_ends_an_entry_that_is_partly_applied():
    def apply_slowly(name, command):
        cluster.clock.at_s += 1
        yield

    cluster = HandCluster()
    cluster.apply = apply_slowly
    core = cluster.cores["F"]
    core.step("L", AppendEntries(1, 0, 2, 1, 0, [(1, b"x")]))
    core.tick()
    assert core.is_within_entry()
    core.journal.install_snapshot(SnapshotHeader(5, 1, None))
    core.on_snapshot_installed(5)
    assert not core.is_within_entry()


def test_restarted_member_applies_only_the_entries_after_its_snapshot_and_can_acknowledge_at_once():
    entries = [(b"", 1, 0), (b"a", 2, 1), (b"b", 3, 1)]
    state = RecoveredLogState(entries, term=1, commit_index=3, snapshot=SnapshotHeader(2, 1, None))
    cluster = HandCluster(recovered=state)
    cluster.tick("F")
    assert cluster.applied["F"] == [b"b"]
    cluster.cores["F"].acknowledge("L", 3)
    assert cluster.take("F", "L") == [AppendEntriesReply(1, 0, 4, True)]
