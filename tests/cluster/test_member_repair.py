"""A damaged store member is repaired from the healthy majority."""

import asyncio
import shutil

import pytest
from click.testing import CliRunner

from minik8s.cli import store_member
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.faults.outage import FaultError
from minik8s.cluster.member_repair import MemberRepair
from minik8s.cluster.status import collect_cluster_status
from minik8s.store.services.membership import ClusterMembershipService
from minik8s.testing import Cluster
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.cluster.writer import CONFIGMAPS, Writer, api_of
from tests.e2e.harness import MINIK8S, run
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port
from tests.helpers.waiting import until, wait_until
from tests.store.replicas import Replicas
from tests.store.users import enable_auth
from tests.store.whole_members import PUT, WholeMembers


@pytest.mark.long
def test_damaged_members_of_a_cluster_are_repaired_while_a_client_writes():
    with Cluster(apiservers=1, nodes=0, engine="fake") as cluster:

        def problems() -> str:
            return "\n".join(collect_cluster_status(cluster.record, cluster.directory).faults)

        writer = Writer(api_of(cluster.directory, keep_alive=True))
        with writer.writing(pause_s=0.05):
            for target, kind in (("leader", "state"), ("store-0", "log")):
                with cluster.damaged(target, kind) as name:
                    wait_until(lambda: "minik8s store member repair" in problems(), problems)
                    assert problems().count(f"{name} has the alarm CORRUPT") == (kind == "state")
                    with pytest.raises(FaultError, match="only a healthy store"), cluster.damaged("store-1"):
                        pass
                    writer.until_more()
                assert any(cluster.directory.glob(f"{name}.damaged-1/wal/*.wal"))
                wait_until(lambda: not problems(), problems)
            with cluster.killed("store-2"):  # The others vote again.
                writer.until_more()
        stored = {item["metadata"]["name"] for item in api_of(cluster.directory).get(CONFIGMAPS)["items"]}
        assert stored >= set(writer.acknowledged)


@pytest.mark.long
@scenario
async def test_member_started_by_hand_is_repaired_only_by_a_majority_and_also_after_an_interruption(tmp_path):
    async with Replicas(tmp_path) as store:

        async def members() -> list[rpc.Member]:
            request = rpc.MemberListRequest(linearizable=True)
            return list((await store.call("s2", "Cluster/MemberList", request, rpc.MemberListResponse)).members)

        async def have_all_started() -> bool:
            return all(member.name for member in await members())

        command = [MINIK8S, "store", "member", "repair", "s0", "--member-dir", str(tmp_path / "s0"), "--endpoints"]
        command += store.etcdctl_endpoints.split()
        await store.settled()
        await until(have_all_started)
        await store.call("s0", "KV/Put", rpc.PutRequest(key=b"key"), rpc.PutResponse)
        await store.end("s1")
        refusal = await asyncio.to_thread(run, command, check=False)
        assert "nothing was changed" in refusal.stdout
        assert "snapshot restore" in refusal.stdout
        assert len(await members()) == 3

        await store.start("s1")
        await store.settled()
        await store.end("s0")
        shutil.rmtree(tmp_path / "s0" / "wal")
        urls = [f"https://{store.address['s2']}"]
        MemberRepair("s0", tmp_path / "s0", urls, store.client_identity, last_resort="").remove()
        repair = await asyncio.create_subprocess_exec(*command, "--wait", "100", stdout=asyncio.subprocess.PIPE)
        await repair.stdout.readuntil(b"Start s0 again")
        await store.start("s0")
        assert await repair.wait() == 0
        assert (await store.call("s0", "KV/Range", rpc.RangeRequest(key=b"key"), rpc.RangeResponse)).count == 1
        assert [member.isLearner for member in await members()] == [False] * 3


async def repair(members: WholeMembers, folder: str, *flags: str) -> str:
    """Try to repair the member a. Returns the output."""
    arguments = ["a", "--member-dir", str(members.directory / folder), "--endpoints", members.addresses["c"], *flags]
    return (await asyncio.to_thread(CliRunner().invoke, store_member.repair, [*arguments, "--wait", "0"])).output


@pytest.mark.long
@scenario
async def test_repair_with_a_wrong_directory_changes_nothing(tmp_path):
    async with WholeMembers(tmp_path) as other:
        await other.found("a", folder="foreign")
    async with WholeMembers(tmp_path) as members:
        await members.found("abc")
        (tmp_path / "empty").mkdir()
        assert "has the data of b, not of a" in await repair(members, "b")
        assert "has the data of another store's a" in await repair(members, "foreign")
        assert "a is running, but does not use" in await repair(members, "empty")
        assert members["c"].service.consensus.members == ("a", "b", "c")
        assert not any(tmp_path.glob("*.repair"))


@pytest.mark.long
@scenario
async def test_repair_takes_a_password_and_the_member_then_needs_no_flags(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("abc")
        await enable_auth(members["c"].service)
        await members.stop("a")
        for flags in ((), ("--user", "root:wrong"), ("--user", "alice:secret")):
            assert "It needs a user with the role root" in await repair(members, "a", *flags)
        assert "Start a again" in await repair(members, "a", "--user", "root:secret")
        members.start("a", "a", token="other")
        await members.ready("a")
        assert members["a"].service.auth.is_enabled


def test_directory_of_something_else_is_refused(tmp_path):
    (tmp_path / "letter.txt").touch()
    (tmp_path / "snap").mkdir()  # as in a home on Ubuntu
    with pytest.raises(ClusterError, match="not the data directory of a store member"):
        MemberRepair("s0", tmp_path, [], None, last_resort="")


def test_mount_point_is_refused_before_the_member_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr("os.path.ismount", tmp_path.samefile)
    with pytest.raises(ClusterError, match="is a mount point"):
        MemberRepair("s0", tmp_path, [], None, last_resort="")


def test_mistyped_directory_is_refused_before_the_member_is_removed(tmp_path):
    arguments = ["s0", "--member-dir", str(tmp_path / "typo"), "--endpoints", f"127.0.0.1:{free_port()}"]
    assert "typo does not exist" in CliRunner().invoke(store_member.repair, arguments).output


@pytest.mark.long
@scenario
async def test_member_at_the_first_address_of_another_one_is_repaired(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("abc")
        service = ClusterMembershipService(members["c"].service)
        members.peer_urls["a"] = members.peer_urls.pop("b")
        for name in "ba":
            await members.stop(name)
            member_id = members[name].service.config.member_id
            await service.update(rpc.MemberUpdateRequest(ID=member_id, peerURLs=[members.peer_urls[name]]))
            members.start(name, "abc")
            await members.ready("abc")
        await members.stop("a")

        assert "Start a again" in await repair(members, "a")
        members.start("a", "abc")
        await members.ready("a")
        listed = await service.member_list(rpc.MemberListRequest(linearizable=True))
        assert sorted(member.name for member in listed.members) == ["a", "b", "c"]


@pytest.mark.long
@pytest.mark.parametrize(("founders", "has_record"), [("a", False), ("ad", True)])
@scenario
async def test_founder_whose_flags_name_no_present_peer_is_repaired(tmp_path, founders, has_record):
    async with WholeMembers(tmp_path) as members:
        await members.found(founders)
        service = ClusterMembershipService(members["a"].service)
        for name in founders[1:]:
            await service.remove(rpc.MemberRemoveRequest(ID=members[name].service.config.member_id))
            await members.stop(name)
        for name, names in (("b", "ab"), ("c", "abc")):
            url = members.peer_urls[name].replace("//", f"//{name}@")
            await service.add(rpc.MemberAddRequest(peerURLs=[url]))
            members.start(name, names, joins=True)
            await members.ready(names)
        await members["a"].service.put(PUT)
        await members.stop("a")
        if not has_record:
            shutil.rmtree(tmp_path / "a" / "wal")

        assert "Start a again" in await repair(members, "a")
        members.start("a", founders)
        await members.ready("a")
        assert members["a"].service.machine.space.mvcc.get(b"key")
