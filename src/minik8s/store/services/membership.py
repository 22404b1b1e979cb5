"""etcd's Cluster service: lists, adds, promotes and removes members, one at a time.

Raft identifies members by name and address, etcd's clients by id and URLs. The replicated state has the names, ids and
URLs; Raft decides who is a member. etcd learns a member's name when it starts. Here the name must be known earlier, as
it must match the member's certificate. So it is part of the request, as the user in the peer URL:
https://NAME@HOST:PORT.
"""

import re
from urllib.parse import urlsplit

from minik8s.store.errors import BAD_PEER_URLS, MEMBER_NOT_FOUND, PEER_URLS_EXIST, EtcdError, EtcdErrorKind
from minik8s.store.initial_cluster import NAME_LENGTH_MAX, member_id, parse_url
from minik8s.store.services.service import KvWatchLeaseService, convert_consensus_errors
from minik8s.store.state import commands
from minik8s.wire.etcd import rpc_pb2

_NAMELESS = EtcdErrorKind(
    BAD_PEER_URLS.code, f"{BAD_PEER_URLS.text}: give one URL that names the member, https://NAME@HOST:PORT"
)
_BAD_NAME = EtcdErrorKind(
    BAD_PEER_URLS.code,
    f"{BAD_PEER_URLS.text}: a member's name has up to {NAME_LENGTH_MAX} characters, and no space, comma, : or =",
)
_NOT_SOLE_VOTER = EtcdErrorKind(
    "FAILED_PRECONDITION", "minik8s store: ask the only voter to add a second one, or add it with --learner"
)
_FIXED_ADDRESS = EtcdErrorKind(
    "UNIMPLEMENTED",
    "minik8s store: a member's peer URLs cannot change: remove the member and add it at its new address",
)


class ClusterMembershipService:
    """Implements the calls of etcd's Cluster service, on any member."""

    def __init__(self, service: KvWatchLeaseService) -> None:
        self._service = service

    async def member_list(self, request: rpc_pb2.MemberListRequest) -> rpc_pb2.MemberListResponse:
        if request.linearizable:
            await self._service.read_index()
        return rpc_pb2.MemberListResponse(header=self._service.response_header(0), members=self._member_messages())

    async def add(self, request: rpc_pb2.MemberAddRequest) -> rpc_pb2.MemberAddResponse:
        """Add a member. It can be started after the response."""
        service = self._service
        name, url = _split_name_and_url(request.peerURLs)
        await service.read_index()
        configuration = service.consensus.configuration
        host, port, _ = parse_url(url)
        if name in configuration or (host, port) in {address for address, _ in configuration.values()}:
            raise EtcdError(PEER_URLS_EXIST)
        voters = [voter for voter, (_, is_learner) in configuration.items() if not is_learner]
        if len(voters) == 1 and service.is_learner and not request.isLearner:
            raise EtcdError(_NOT_SOLE_VOTER)  # Only that voter knows when the change is safe.
        if not service.machine.cluster_id:  # As a leader, the new member would log the id of its own flags.
            await service.propose(commands.set_cluster_id_command(service.config.cluster_id))
        member = rpc_pb2.Member(ID=member_id([url], service.config.token), name=name, peerURLs=[url])
        await service.propose(commands.PUBLISH + member.SerializeToString())
        with convert_consensus_errors():
            await service.consensus.add_member(name, (host, port), learner=request.isLearner)
        added = rpc_pb2.Member(ID=member.ID, peerURLs=[url], isLearner=request.isLearner)
        return rpc_pb2.MemberAddResponse(
            header=service.response_header(0), member=added, members=self._member_messages()
        )

    async def remove(self, request: rpc_pb2.MemberRemoveRequest) -> rpc_pb2.MemberRemoveResponse:
        name = self._member_name(request.ID)
        with convert_consensus_errors():
            await self._service.consensus.remove_member(name)
        return rpc_pb2.MemberRemoveResponse(header=self._service.response_header(0), members=self._member_messages())

    async def promote(self, request: rpc_pb2.MemberPromoteRequest) -> rpc_pb2.MemberPromoteResponse:
        name = self._member_name(request.ID)
        with convert_consensus_errors():
            await self._service.consensus.promote_learner(name)
        return rpc_pb2.MemberPromoteResponse(header=self._service.response_header(0), members=self._member_messages())

    async def update(self, request: rpc_pb2.MemberUpdateRequest) -> rpc_pb2.MemberUpdateResponse:
        """Accept only the URLs that the member already has."""
        name = self._member_name(request.ID)
        if _sorted_urls(self._service.member_by_name(name).peerURLs) != _sorted_urls(request.peerURLs):
            raise EtcdError(_FIXED_ADDRESS)
        return rpc_pb2.MemberUpdateResponse(header=self._service.response_header(0), members=self._member_messages())

    def _member_name(self, id: int) -> str:
        """Return the name of a member. Raises EtcdError."""
        name = self._service.member_name(id)
        if name is None:
            raise EtcdError(MEMBER_NOT_FOUND)
        return name

    def _member_messages(self) -> list[rpc_pb2.Member]:
        members = []
        for name, (_, is_learner) in sorted(self._service.consensus.configuration.items()):
            status = self._service.member_by_name(name)
            member = rpc_pb2.Member(ID=status.ID, peerURLs=status.peerURLs, isLearner=is_learner)
            # The name and the client URLs are empty until the member has started once.
            if status.clientURLs:
                member.name = name
                member.clientURLs.extend(status.clientURLs)
            members.append(member)
        return members


def _sorted_urls(urls) -> tuple[str, ...]:  # type: ignore[no-untyped-def]  # protobuf's repeated field
    """Sort URLs, as their order has no meaning."""
    return tuple(sorted(urls))


def _split_name_and_url(urls) -> tuple[str, str]:  # type: ignore[no-untyped-def]  # protobuf's repeated field
    """Return (name, URL without the name). Raises EtcdError."""
    try:
        for url in urls:
            parse_url(url)
    except ValueError as error:
        raise EtcdError(BAD_PEER_URLS) from error
    if len(urls) != 1 or not (name := urlsplit(urls[0]).username):
        raise EtcdError(_NAMELESS)
    scheme, _, rest = urls[0].partition("://")
    user, _, address = rest.partition("@")
    if user != name or len(name) > NAME_LENGTH_MAX or re.search(r"[\s,=]", name) or not name.isprintable():
        raise EtcdError(_BAD_NAME)
    return name, f"{scheme}://{address}"
