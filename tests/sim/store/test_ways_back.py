"""What the manual says about saving and restoring a store after a disaster is true; in virtual time."""

import asyncio

import pytest

from minik8s.store.backups import restore_member_data
from tests.helpers.syntax_trees import ROOT
from tests.sim.store.administration import take_backup
from tests.sim.store.calls import Client
from tests.sim.store.disasters import expect_ready, start
from tests.sim.store.machines import peer_url
from tests.sim.store.scenes import play_without_rules, start_all

pytestmark = pytest.mark.long


def table_row(page: str, beginning: str) -> str:
    (row,) = [line for line in (ROOT / "docs" / page).read_text().splitlines() if line.startswith(f"| {beginning}")]
    return row


def test_store_that_has_grown_is_restored_as_the_table_says():
    async def story(world, first, *added):
        root = Client(world)
        first.peers = [first.name]
        await start_all(first)
        for machine in added:
            await root.insist("MemberAdd", peerURLs=[peer_url(f"{machine.name}@{machine.name}")])
            machine.peers, machine.joins = list(first.process.raft.members), True
            await start_all(machine)
        await root.insist("Put", key=b"key")
        backup = await take_backup(root, is_slow=False)

        machines = [first, *added]
        for machine in machines:
            machine.kill()
            machine.data_dir.unlink()
        restore_member_data.create_from_backup(backup, [machine.data_dir for machine in machines], ())
        for machine in machines:
            if "the same `--initial-cluster`" in table_row("backup.md", "[a snapshot of the store]"):
                machine.peers = list(world.machines)
            start(machine)
            await asyncio.sleep(3)
        await expect_ready(world, "the restored store works", machines)
        for machine in machines:
            assert (await root.insist("Range", at=machine.process, key=b"key")).response.count == 1

    play_without_rules(story)


def test_root_saves_a_backup_without_a_quorum_only_in_the_ways_that_the_reference_names():
    async def story(world, survivor, *lost):
        root = Client(world)
        await start_all(survivor, *lost)
        await root.insist("UserAdd", name="root", password="secret")
        await root.insist("UserGrantRole", user="root", role="root")
        assert (await root.insist("AuthEnable")).response
        await asyncio.sleep(1)
        for machine in lost:
            machine.kill()
        await asyncio.sleep(5)

        assert await take_backup(root, is_slow=False)  # This client has a certificate.
        assert (await root.call("Authenticate", name="root", password="secret")).is_unavailable
        assert "`root` can save a backup with a certificate" in table_row("reference/store.md", "catching up")

    play_without_rules(story)
