"""Changes the members of the store with etcd's Cluster calls, sent to any member that responds.

All functions raise StoreCallError. The change may have been made even then.
"""

from collections.abc import Sequence

from minik8s.cluster.clients.store_login import StoreAccess
from minik8s.cluster.clients.store_members import StoreCallError, call_any_member
from minik8s.cluster.directory.cluster import Cluster
from minik8s.kit.crypto.identity import Identity
from minik8s.wire.etcd import rpc_pb2

# Part of the store's refusal of a new member whose id is taken: a member that has moved keeps the id of its first URL.
_ID_IN_USE = "has the ID of this URL"


def member_urls(cluster: Cluster, identity: Identity | None) -> dict[str, str]:
    """Return the client URLs of the store's members by name, including those on other machines."""
    names = cluster.store_names or cluster.store_urls  # A member without a name goes by its URL.
    urls = dict(zip(names, cluster.store_urls, strict=True))
    may_have_remote_members = cluster.advertise_address and not cluster.has_external_store
    if not may_have_remote_members:
        return urls

    urls |= {name: member.client for name, member in cluster.others.items()}
    try:
        members = StoreMembership(list(urls.values()), identity).list_members()
    except StoreCallError:  # Without a majority, use the last known members.
        return urls
    return {member.name: member.clientURLs[0] for member in members if member.clientURLs}


class StoreMembership:
    """Lists and changes the members of the store that is served at `urls`."""

    def __init__(self, urls: Sequence[str], identity: StoreAccess) -> None:
        self._urls = urls
        self._identity = identity

    def list_members(self) -> list[rpc_pb2.Member]:
        """Return the members that a majority agrees on. A member that has not started yet has a URL but no name."""
        request = rpc_pb2.MemberListRequest(linearizable=True)
        response = call_any_member(
            self._urls, self._identity, "Cluster/MemberList", request, rpc_pb2.MemberListResponse
        )
        return list(response.members)

    def add_learner(self, name: str, peer_url: str) -> None:
        """Add a member as a learner. It receives all data, and has no vote yet."""
        scheme, _, address = peer_url.partition("://")
        try:
            self._add_learner_at(f"{scheme}://{name}@{address}")
        except StoreCallError as error:
            if _ID_IN_USE not in str(error):
                raise
            self._add_learner_at(peer_url)  # Without its name, it gets a random id.

    def _add_learner_at(self, peer_url: str) -> None:
        request = rpc_pb2.MemberAddRequest(peerURLs=[peer_url], isLearner=True)
        call_any_member(self._urls, self._identity, "Cluster/MemberAdd", request, rpc_pb2.MemberAddResponse)

    def promote(self, id: int) -> None:
        """Make a learner a voter. Refused until it has caught up."""
        request = rpc_pb2.MemberPromoteRequest(ID=id)
        call_any_member(self._urls, self._identity, "Cluster/MemberPromote", request, rpc_pb2.MemberPromoteResponse)

    def remove(self, id: int) -> None:
        """Remove a member. Refused if no majority of the others can be reached."""
        request = rpc_pb2.MemberRemoveRequest(ID=id)
        call_any_member(self._urls, self._identity, "Cluster/MemberRemove", request, rpc_pb2.MemberRemoveResponse)
