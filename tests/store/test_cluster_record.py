"""The data of a member decides which store it belongs to. Its flags count only at its first start."""

import shutil
import socket

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.cluster_record import describe_override, read_cluster, write_cluster
from minik8s.store.initial_cluster import parse_cluster
from minik8s.store.services.membership import ClusterMembershipService
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.whole_members import PUT, WholeMembers


def drop_record(members: WholeMembers, name: str) -> None:
    """Leave the data as release 0.3.0 does."""
    (members.directory / name / "wal/CLUSTER").unlink(missing_ok=True)


@pytest.mark.parametrize(("names", "token"), [("b", "token"), ("abcde", "token"), ("ab", "other")])
@scenario
async def test_member_stays_in_its_store_whatever_its_flags_say(tmp_path, names, token):
    async with WholeMembers(tmp_path) as members:
        await members.found("ab")
        member_id = members["b"].service.config.member_id
        await members.stop("b")
        service = members.start("b", names, token=token).service
        await service.consensus.opened.wait()
        assert (service.consensus.members, service.config.member_id) == (("a", "b"), member_id)
        await members.ready("ab")


@pytest.mark.parametrize("has_snapshot", [False, True])
@scenario
async def test_data_without_a_record_refuses_an_incomplete_initial_cluster_and_records_a_complete_one(
    tmp_path, has_snapshot
):
    async with WholeMembers(tmp_path) as members:
        await members.found("ab", snapshot_entries=10 if has_snapshot else 1000)
        while has_snapshot and not any(tmp_path.glob("b/snap/*.snap")):
            await members["b"].service.put(PUT)
        await members.stop("b")
        drop_record(members, "b")
        members.start("b", "b")
        with pytest.raises(ExceptionGroup) as refusal:
            await members.ready("b")
        assert refusal.group_contains(StartError, match="also has a: start this member with the --initial-cluster")
        for names in ("ab", "b"):
            await members.stop("b")
            members.start("b", names)
            await members.ready("b")
            assert members["b"].service.consensus.members == ("a", "b")


@scenario
async def test_data_without_a_record_does_not_record_an_initial_cluster_with_an_extra_member(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("ab")
        await members.stop("b")
        drop_record(members, "b")
        for names in ("abc", "ab"):
            members.start("b", names)
            await members.ready("b")
            assert members["b"].service.consensus.members == tuple(names)
            await members.stop("b")


@scenario
async def test_first_start_that_cannot_listen_does_not_fix_the_address(tmp_path):
    async with WholeMembers(tmp_path) as members:
        with socket.create_server(("127.0.0.1", 0)) as taken:
            members.peer_urls["a"] = f"http://127.0.0.1:{taken.getsockname()[1]}"
            members.start("a", "a")
            with pytest.raises(ExceptionGroup):
                await members.tasks["a"]
        del members.peer_urls["a"]
        await members.found("a")
        assert members["a"].service.member_by_name("a").peerURLs == [members.peer_urls["a"]]


@scenario
async def test_directory_of_another_store_with_the_same_name_and_token_is_kept_apart(tmp_path):
    async with WholeMembers(tmp_path / "other") as other:
        await other.found("b")
        await other["b"].service.put(PUT)
    async with WholeMembers(tmp_path) as members:
        await members.found("ab")
        await members.stop("b")
        shutil.copytree(tmp_path / "other/b", tmp_path / "wrong")
        drop_record(members, "wrong")
        life = members.start("b", "ab", folder="wrong").service.life
        await until(lambda: life.problems or life.abilities.is_ready or members.tasks["b"].done())
        assert "have the data of different stores" in life.why_not_ready()


@scenario
async def test_second_voter_is_added_at_once_and_joins_without_the_token(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("b", token="production")
        request = rpc.MemberAddRequest(peerURLs=[members.peer_urls["a"].replace("//", "//a@")])
        added = await ClusterMembershipService(members["b"].service).add(request)
        for names in ("ab", "a"):
            service = members.start("a", names, joins=True).service
            await members.ready("ab")
            assert (service.config.member_id, service.is_learner) == (added.member.ID, False)
            await members.stop("a")


@pytest.mark.parametrize("difference", ["more members", "another address"])
@scenario
async def test_member_that_first_starts_with_another_list_is_refused_until_that_is_corrected(tmp_path, difference):
    async with WholeMembers(tmp_path) as members:
        for name in "ab":
            members.start(name, "abc")
        await members.ready("ab")
        right_url = members.peer_urls["a"]
        if difference == "another address":
            members.peer_urls["a"] = members.peer_urls["nobody"]
        life = members.start("c", "abcde" if difference == "more members" else "abc").service.life
        await until(lambda: life.problems or life.abilities.is_ready)
        assert "first started with different --initial-cluster" in str(life.why_not_ready())
        await members.stop("c")
        members.peer_urls["a"] = right_url
        members.start("c", "abc")
        await members.ready("abc")


@scenario
async def test_new_members_with_different_lists_elect_no_leader(tmp_path):
    async with WholeMembers(tmp_path) as members:
        lives = [members.start("a", "ab").service.life, members.start("b", "abc").service.life]
        await until(lambda: all(life.problems or life.abilities.is_ready for life in lives))
        assert all("first started with different --initial-cluster" in str(life.why_not_ready()) for life in lives)


@pytest.mark.parametrize("token", ["token", "other"])
@scenario
async def test_new_member_does_not_join_a_store_that_expects_its_name_at_another_address(tmp_path, token):
    async with WholeMembers(tmp_path) as members:
        await members.found("b", token=token)
        expected = members.peer_urls["elsewhere"]
        request = rpc.MemberAddRequest(peerURLs=[expected.replace("//", "//a@")], isLearner=True)
        await ClusterMembershipService(members["b"].service).add(request)
        service = members.start("a", "ab", joins=True).service
        await until(lambda: service.life.problems or service.life.abilities.is_ready)
        assert f"b expects a at {expected.removeprefix('http://')}" in str(service.life.why_not_ready())
        assert service.config.token == "token"
        await members.stop("a")
        members.peer_urls["a"] = expected
        members.start("a", "ab", joins=True)
        await members.ready("a")


def test_record_that_a_crash_has_cut_short_counts_as_none(tmp_path):
    cluster = parse_cluster("a=http://127.0.0.1:1,b=http://127.0.0.1:2", "token")
    record = tmp_path / "wal/CLUSTER"
    record.parent.mkdir()
    write_cluster(tmp_path, cluster, is_synced=False)
    assert read_cluster(tmp_path) == cluster
    data = record.read_bytes()
    for size in range(len(data)):
        for remains in (data[:size], data[:size].ljust(len(data), b"\0")):
            record.write_bytes(remains)
            assert read_cluster(tmp_path) is None


@pytest.mark.parametrize(
    ("members", "token", "joins", "ignored"),
    [
        ("b=http://h:2,a=http://h:1", "token", False, ""),
        ("a=http://h:1,other=http://h:2", "other", True, ""),
        ("a=http://h:1,b=http://h:2", "other", False, "--initial-cluster-token"),
        ("a=http://h:1", "token", True, "--initial-cluster"),
    ],
)
def test_flag_is_reported_as_ignored_only_if_it_differs_from_the_recorded_cluster(
    tmp_path, members, token, joins, ignored
):
    recorded = parse_cluster("a=http://h:1,b=http://h:2", "token")
    sentence = describe_override(tmp_path, recorded, parse_cluster(members, token), joins=joins)
    assert sentence.partition(" ")[0] == ignored
