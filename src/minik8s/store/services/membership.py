"""etcd's Cluster service: lists, adds, promotes, moves and removes members, one at a time.

Raft identifies members by name and address, etcd's clients by id and URLs. The replicated state has the names, ids and
URLs; Raft decides who is a member, and where. etcdctl adds a member without its name. It then gets a random id and an
assigned name, which it learns at its first start (`store.joining`). If certificates name the members, the name must be
known earlier. So a request can have it as the user in the peer URL, https://NAME@HOST:PORT, and Raft then uses that.
"""

import re
from collections.abc import Sequence
from urllib.parse import urlsplit

from minik8s.store.errors import BAD_PEER_URLS, MEMBER_NOT_FOUND, PEER_URLS_EXIST, EtcdError, EtcdErrorKind
from minik8s.store.initial_cluster import (
    NAME_LENGTH_MAX,
    assigned_id,
    assigned_name,
    format_url,
    is_https,
    member_id,
    parse_address,
    parse_url,
)
from minik8s.store.services.consensus_errors import convert_consensus_errors
from minik8s.store.services.service import KvWatchLeaseService
from minik8s.store.state import commands
from minik8s.wire.etcd import rpc_pb2

_NAMELESS = EtcdErrorKind(
    BAD_PEER_URLS.code,
    f"{BAD_PEER_URLS.text}: certificates name the members of this store, so give one URL that names the member, "
    "https://NAME@HOST:PORT",
)
_NAME_IN_SEVERAL = EtcdErrorKind(BAD_PEER_URLS.code, f"{BAD_PEER_URLS.text}: with NAME@HOST:PORT, give only one URL")
_BAD_MOVE = EtcdErrorKind(
    BAD_PEER_URLS.code, f"{BAD_PEER_URLS.text}: give one URL, without a name, and with the member's present scheme"
)
_ID_IN_USE = EtcdErrorKind(
    "FAILED_PRECONDITION", "minik8s store: a member that has moved has the ID of this URL: leave out NAME@"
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
    "minik8s store: a member's peer URLs cannot change before its first start, or if certificates name the members: "
    "remove the member and add it at its new address",
)


class ClusterMembershipService:
    """Implements the calls of etcd's Cluster service, on any member."""

    def __init__(self, service: KvWatchLeaseService) -> None:
        self._service = service

    async def member_list(self, request: rpc_pb2.MemberListRequest) -> rpc_pb2.MemberListResponse:
        service = self._service
        # Until this member has published itself, its own state would list it as "unstarted".
        has_published = _has_started(service.member_by_name(service.consensus.name))
        if request.linearizable or not has_published:
            await service.read_index()
        return rpc_pb2.MemberListResponse(header=self._service.response_header(0), members=self._member_messages())

    async def add(self, request: rpc_pb2.MemberAddRequest) -> rpc_pb2.MemberAddResponse:
        """Add a member. It can be started after the response."""
        service = self._service
        given_name, urls = _split_name_and_urls(request.peerURLs)
        if not given_name and service.config.certificates_name_members:
            raise EtcdError(_NAMELESS)

        await service.read_index()
        self._check_addresses_free(urls)
        member = self._named_member(given_name, urls) if given_name else self._nameless_member(urls)
        configuration = service.consensus.configuration
        voters = [voter for voter, (_, is_learner) in configuration.items() if not is_learner]
        if len(voters) == 1 and service.is_learner and not request.isLearner:
            raise EtcdError(_NOT_SOLE_VOTER)  # Only that voter knows when the change is safe.

        if not service.machine.cluster_id:  # As a leader, the new member would log the id of its own flags.
            await service.propose(commands.set_cluster_id_command(service.config.cluster_id))
        await service.propose(commands.PUBLISH + member.SerializeToString())
        with convert_consensus_errors():
            await service.consensus.add_member(member.name, parse_address(urls[0]), learner=request.isLearner)
        if not given_name and member.name not in service.consensus.configuration:
            raise EtcdError(PEER_URLS_EXIST)  # A repeated change has met another client's member at this address.

        added = rpc_pb2.Member(ID=member.ID, peerURLs=urls, isLearner=request.isLearner)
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
        """Move a member to another peer URL. It keeps its identity and its data."""
        await self._service.read_index()
        name = self._member_name(request.ID)
        if sorted(self._peer_urls(name)) != sorted(request.peerURLs):
            await self._move(name, request.peerURLs)
        return rpc_pb2.MemberUpdateResponse(header=self._service.response_header(0), members=self._member_messages())

    async def _move(self, name: str, requested_urls: Sequence[str]) -> None:
        service = self._service
        member = service.member_by_name(name)
        # A member with its own name computes its id from its URL at its first start.
        has_final_id = _has_started(member) or assigned_id(name)
        if service.config.certificates_name_members or not has_final_id:
            raise EtcdError(_FIXED_ADDRESS)
        given_name, urls = _split_name_and_urls(requested_urls)
        host, port, is_secure = parse_url(urls[0])
        changes_scheme = any(is_https(url) != is_secure for url in member.peerURLs)
        if given_name or len(urls) > 1 or changes_scheme:
            raise EtcdError(_BAD_MOVE)
        with convert_consensus_errors():
            await service.consensus.move_member(name, (host, port))

    def _named_member(self, name: str, urls: list[str]) -> rpc_pb2.Member:
        service = self._service
        if name in service.consensus.configuration or any(other.name == name for other in self._member_messages()):
            raise EtcdError(PEER_URLS_EXIST)
        member = rpc_pb2.Member(ID=member_id(urls, service.config.token), name=name, peerURLs=urls)
        if service.member_name(member.ID):
            raise EtcdError(_ID_IN_USE)
        return member

    def _nameless_member(self, urls: list[str]) -> rpc_pb2.Member:
        # The id has 16 hexadecimal digits, because etcdctl pads a shorter one with spaces.
        new_id = self._service.rng.randrange(1 << 60, 1 << 64)
        return rpc_pb2.Member(ID=new_id, name=assigned_name(new_id), peerURLs=urls)

    def _check_addresses_free(self, urls: list[str]) -> None:
        used_addresses = {address for address, _ in self._service.consensus.configuration.values()}
        if any(parse_address(url) in used_addresses for url in urls):
            raise EtcdError(PEER_URLS_EXIST)

    def _peer_urls(self, name: str) -> list[str]:
        """Return a member's peer URLs: those that it has published, or after a move the address that Raft has."""
        published = list(self._service.member_by_name(name).peerURLs)
        (host, port), _ = self._service.consensus.configuration[name]
        if not published or not host:
            return published
        first_host, first_port, is_secure = parse_url(published[0])
        return published if (first_host, first_port) == (host, port) else [format_url(host, port, is_secure=is_secure)]

    def _member_name(self, id: int) -> str:
        """Return the name of a member. Raises EtcdError."""
        name = self._service.member_name(id)
        if name is None:
            raise EtcdError(MEMBER_NOT_FOUND)
        return name

    def _member_messages(self) -> list[rpc_pb2.Member]:
        members = []
        for name, (_, is_learner) in sorted(self._service.consensus.configuration.items()):
            published = self._service.member_by_name(name)
            member = rpc_pb2.Member(ID=published.ID, peerURLs=self._peer_urls(name), isLearner=is_learner)
            if _has_started(published):
                member.name = published.givenName or name
                member.clientURLs.extend(published.clientURLs)
            members.append(member)
        return members


def _has_started(member: rpc_pb2.Member) -> bool:
    """Whether a member has started at least once, which is when it publishes its name and its client URLs."""
    return bool(member.clientURLs)


def _split_name_and_urls(urls: Sequence[str]) -> tuple[str, list[str]]:
    """Return the name in a peer URL, which is empty if there is none, and the URLs without it. Raises EtcdError."""
    if not urls:
        raise EtcdError(BAD_PEER_URLS)
    try:
        for url in urls:
            parse_url(url)
    except ValueError as error:
        raise EtcdError(BAD_PEER_URLS) from error
    if not any("@" in url for url in urls):
        return "", sorted(urls)

    if len(urls) > 1:
        raise EtcdError(_NAME_IN_SEVERAL)
    name = urlsplit(urls[0]).username
    if not name:
        raise EtcdError(_BAD_NAME)
    scheme, _, rest = urls[0].partition("://")
    user, _, address = rest.partition("@")
    has_forbidden_character = re.search(r"[\s,=]", name) or not name.isprintable()
    has_password = user != name  # as in NAME:PASSWORD@HOST
    if has_password or len(name) > NAME_LENGTH_MAX or has_forbidden_character:
        raise EtcdError(_BAD_NAME)
    return name, [f"{scheme}://{address}"]
