"""A member that cannot go on ends, or says why it waits; in virtual time."""

import asyncio

import pytest

from minik8s.store.initial_cluster import InitialCluster
from tests.sim.store.administration import id_of
from tests.sim.store.calls import Client
from tests.sim.store.disasters import start
from tests.sim.store.machines import TOKEN, peer_url
from tests.sim.store.scenes import expect_complaint, play, play_without_rules, start_all

pytestmark = pytest.mark.long


@pytest.mark.parametrize("has_successor", [False, True])
def test_member_that_was_removed_while_it_was_down_ends(has_successor):
    async def scene(world, leader, followers):
        root, removed = Client(world), followers[0].machine
        removed.kill()
        await root.insist("MemberRemove", at=leader, ID=id_of(removed.name))
        await asyncio.sleep(6)  # The leader gives up telling it.
        if has_successor:
            await root.insist("MemberAdd", at=leader, peerURLs=[peer_url(removed.name)], isLearner=True)
        removed.start()
        await expect_complaint(removed, f"MemberRemoved: {removed.name} was removed from the cluster")

    play(scene)


def test_removed_member_ends_although_a_peer_without_a_quorum_has_admitted_it():
    async def scene(world, leader, followers):
        removed, other = (process.machine for process in followers)
        removed.kill()
        await Client(world).insist("MemberRemove", at=leader, ID=id_of(removed.name))
        await Client(world).insist("Put", at=other.process, key=b"records the commit of the removal")
        for machine in (leader.machine, other):
            machine.kill()
        for machine in (removed, other):
            machine.start()
        await expect_complaint(removed, "MemberRemoved")

    play(scene)


@pytest.mark.parametrize("was_wrong", ["existing", "new"])
def test_corrected_initial_cluster_state_counts_while_the_member_has_had_no_term(was_wrong):
    async def story(world, *machines):
        wrong = machines if was_wrong == "existing" else machines[:1]
        for machine in wrong:
            start(machine, joins=was_wrong == "existing")
        await asyncio.sleep(1)
        if was_wrong == "existing":
            await start_all(*machines)
        else:
            start(machines[0], joins=True)
            await expect_complaint(machines[0], "no peer of --initial-cluster answers")

    play_without_rules(story)


def test_mark_of_a_repair_outlasts_a_start_and_is_named_as_the_reason():
    async def story(world, repaired, *others):
        repaired.data_dir.mkdir()
        with (repaired.data_dir / "initial-cluster-state").open("w") as file:
            file.write("existing")
        for _ in range(2):
            start(repaired)
            await expect_complaint(repaired, "--initial-cluster-state is ignored, because /data/initial-cluster-state")

    play_without_rules(story)


def test_member_that_waits_for_its_recorded_peers_says_that_its_flag_is_ignored():
    async def story(world, first, second, third):
        await start_all(first, second)
        second.kill()
        start(first, cluster=InitialCluster(TOKEN, {first.name: (peer_url(first.name),)}))
        await expect_complaint(first, "--initial-cluster is ignored, because /data has a record of the peers http://m0")

    play_without_rules(story)


@pytest.mark.parametrize(
    ("settings", "complaint"),
    [
        pytest.param({}, "different stores with the same flags", id="whole log"),
        pytest.param(
            {"flags": {"snapshot_entries": 10}, "raft": {"keep_entries": 0}},
            "has committed writes that its leader lacks",
            id="compacted log",
        ),
    ],
)
def test_member_of_an_earlier_store_never_serves(settings, complaint):
    async def story(world, forgotten, *reset):
        await start_all(forgotten, *reset)
        for _ in range(40):
            await Client(world).insist("Put", at=forgotten.process, key=b"earlier")
        for machine in (forgotten, *reset):
            machine.kill()
        for machine in reset:
            machine.data_dir.unlink()
        await start_all(*reset)

        life = start(forgotten, may_exit=True).raft.life
        readiness = []
        life.listeners.append(lambda: readiness.append(life.abilities.is_ready))
        await expect_complaint(forgotten, complaint)
        assert not any(readiness)

    play_without_rules(story, **settings)
