"""Whole members that are added and moved as etcdctl does it, without their names."""

import shutil

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.errors import EtcdError
from minik8s.store.raft.errors import MemberDataLost
from minik8s.store.raft.life import CallKind
from minik8s.store.services.membership import ClusterMembershipService
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.whole_members import PUT, WholeMembers


def cluster_service(members: WholeMembers, at: str = "a") -> ClusterMembershipService:
    return ClusterMembershipService(members[at].service)


async def add(members: WholeMembers, name: str, *, is_learner: bool = True) -> int:
    request = rpc.MemberAddRequest(peerURLs=[members.peer_urls[name]], isLearner=is_learner)
    return (await cluster_service(members).add(request)).member.ID


async def found_and_join(members: WholeMembers, *, is_learner: bool = True) -> int:
    """Let b join a store of a, and return its id."""
    await members.found("a", token="production")
    member_id = await add(members, "b", is_learner=is_learner)
    members.start("b", "ab", joins=True)
    await members.ready("ab")
    return member_id


async def listed(members: WholeMembers, at: str = "a") -> dict[str, rpc.Member]:
    response = await cluster_service(members, at).member_list(rpc.MemberListRequest(linearizable=True))
    return {member.name: member for member in response.members}


@pytest.mark.parametrize("has_record", [True, False])
@scenario
async def test_second_voter_keeps_its_identity_when_it_restarts(tmp_path, has_record):
    async with WholeMembers(tmp_path) as members:
        member_id = await found_and_join(members, is_learner=False)
        await members.stop("b")
        if not has_record:
            (tmp_path / "b/wal/CLUSTER").unlink()
        service = members.start("b", "ab", token="production").service
        await members.ready("ab")
        assert rpc.PutResponse.FromString(await service.put(PUT)).header.member_id == member_id
        assert member_id == (await listed(members))["b"].ID


@scenario
async def test_member_that_has_lost_its_data_returns_under_its_name_only_as_another_member(tmp_path):
    async with WholeMembers(tmp_path) as members:
        first_id = await found_and_join(members)
        await members.stop("b")
        shutil.rmtree(tmp_path / "b")
        members.start("b", "ab", joins=True)
        with pytest.raises(ExceptionGroup) as refusal:
            await members.ready("b")
        assert refusal.group_contains(MemberDataLost, match="b has been part of this cluster")

        await cluster_service(members).remove(rpc.MemberRemoveRequest(ID=first_id))
        life = members.start("b", "ab", joins=True).service.life
        await until(lambda: "expects no new member" in life.why_not_ready())
        second_id = await add(members, "b")
        await members.ready("b")
        assert (await listed(members))["b"].ID == second_id != first_id
        assert not life.problems


@scenario
async def test_copied_directory_gives_its_identity_to_no_other_member(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await found_and_join(members)
        await members.stop("b")
        await add(members, "c")
        members.start("c", "abc", folder="b", joins=True)
        with pytest.raises(ExceptionGroup) as refusal:
            await members.ready("c")
        assert refusal.group_contains(StartError, match="belongs to member 'b'")


@scenario
async def test_member_is_added_by_name_beside_one_that_was_not(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await found_and_join(members, is_learner=False)
        url = members.peer_urls["c"]
        with pytest.raises(EtcdError, match="already exists"):
            await cluster_service(members).add(rpc.MemberAddRequest(peerURLs=[url.replace("//", "//b@")]))
        await cluster_service(members).add(rpc.MemberAddRequest(peerURLs=[url.replace("//", "//c@")]))
        members.start("c", "bc", joins=True)
        await members.ready("c")
        assert sorted(await listed(members, "c")) == ["a", "b", "c"]


@scenario
async def test_member_moves_with_its_id_and_its_data(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("abc")
        member_id = members["c"].service.config.member_id
        await members.stop("c")
        old_url = members.peer_urls.pop("c")
        update = cluster_service(members).update
        with pytest.raises(EtcdError, match="already exists"):
            await update(rpc.MemberUpdateRequest(ID=member_id, peerURLs=[members.peer_urls["b"]]))
        await update(rpc.MemberUpdateRequest(ID=member_id, peerURLs=[members.peer_urls["c"]]))
        members.start("c", "abc")
        await members.ready("c")
        moved = (await listed(members, "c"))["c"]
        assert (moved.ID, moved.peerURLs) == (member_id, [members.peer_urls["c"]])
        with pytest.raises(EtcdError, match="has the ID of this URL"):
            await cluster_service(members).add(rpc.MemberAddRequest(peerURLs=[old_url.replace("//", "//d@")]))


@scenario
async def test_member_list_right_after_the_start_has_the_name_of_the_member(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.start("a", "a").service.admit(CallKind.LOCAL_READ)
        response = await cluster_service(members).member_list(rpc.MemberListRequest())
        assert [member.name for member in response.members] == ["a"]
