"""Decides which peers belong to this member's store. `transport` asks during the handshake of each connection.

    check            refuses
    membership       a peer that was removed, or that neither a certificate nor the member list vouches for
    token            a peer that was started with another cluster token
    origin           a peer whose log began with another backup
    lost data        a member that returns without its data, as it could vote twice in a term
    cluster id       a store with the same token and names, or a new member with another member list
    founding         a store that was founded earlier or later with the same flags, as after a reset
    own address      a peer that expects this new member at another address, and so means another one

A member with an old log may not know a new one, so it accepts every peer that passes the other checks. A member that
joins needs no token: it takes that of a member with data which it dials, if that member expects it at its address.
A peer with data and the right token is told that it is no member, so that it can stop or say why it waits.
"""

from collections.abc import Callable

from minik8s.kit.process.log import get_logger
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.messages import (
    UNLISTED_NUMBER,
    MembershipChangeReply,
    OriginQuery,
    OriginReply,
    PeerHandshake,
    Roster,
)
from minik8s.store.raft.network import MessageReceiver

log = get_logger(__name__)

_OTHER_CLUSTER = "it belongs to another cluster (cluster token)"


class PeerHandshakeRefused(Exception):
    """The peer is not the expected member, or does not support a common protocol."""


class PeerAdmission:
    """Knows the peers of a member, creates its handshake, and checks theirs. It does no I/O.

    Its subclass SocketNetwork keeps the peers up to date, and sets the receiver: the Raft node of this member.
    `cluster_id` returns 0 while the id is unknown. A member is "blank" if it has no Raft state.
    """

    def __init__(self, config: RaftConfig, *, cluster_id: Callable[[], int], take_token: Callable[[str], bool]) -> None:
        self.config = config
        self.cluster_id = cluster_id
        self._token = config.cluster_token
        self._take_token = take_token
        self._peers = {name: address for name, address in config.peers.items() if name != config.name}
        self._removed: set[str] = set()
        self._receiver: MessageReceiver | None = None

    # What this member knows and tells.

    def is_known_peer(self, name: str) -> bool:
        return name in self._peers

    def is_removed(self, name: str) -> bool:
        return name in self._removed

    def address_of(self, peer: str) -> tuple[str, int] | None:
        return self._peers.get(peer)

    def origin(self) -> str | None:
        """Return the origin of this member's log; None while the log is empty."""
        return self._require_receiver().origin()

    def founding_number(self) -> int:
        return self._require_receiver().founding_number()

    def roster(self) -> Roster:
        return self._require_receiver().roster()

    def build_hello(self, receiver: str, protocol: int, origin: str = "") -> PeerHandshake:
        """Create the PeerHandshake of this member. Its token also carries the origin, after a null character."""
        node = self._require_receiver()
        return PeerHandshake(
            version=protocol,
            token=f"{self._token}\0{origin}" if origin else self._token,
            sender=self.config.name,
            receiver=receiver,
            is_blank=node.has_empty_raft_state(),
            # A learner refuses a blank member, too, but must not make it exit. It may remember an earlier member of
            # that name, and be unable to catch up until the new one votes.
            knows_you=node.was_in_cluster(receiver) and node.is_voter(),
        )

    def build_unlisted_notice(self, peer: str, refusal: str = "") -> MembershipChangeReply:
        """Create the message that tells a peer that it is no member: see `missed_removal`."""
        index = self._require_receiver().unlisted_at(peer)
        return MembershipChangeReply(UNLISTED_NUMBER, index, term=self.cluster_id(), refusal=refusal)

    def build_origin_reply(self, query: OriginQuery) -> OriginReply | None:
        """Answer a peer with the right token, whatever its name: it may be a member of a store that ours replaces."""
        return OriginReply(self.origin() or "") if query.token == self._token else None

    def on_unlisted_notice(self, notice: MembershipChangeReply) -> None:
        is_of_own_store = notice.term != 0 and notice.term == self.cluster_id()
        if is_of_own_store:
            self._require_receiver().on_unlisted(notice.index)

    def may_be_former_member(self, hello: PeerHandshake) -> bool:
        """Whether a refused peer is told why. A stranger learns nothing, and a new member only has to try again."""
        return _token_of(hello) == self._token and not hello.is_blank

    # The checks.

    def check_membership(self, name: str) -> None:
        """Raise PeerHandshakeRefused for a peer that is known not to be a member.

        A member that is not current cannot know that: the peer may have been added meanwhile, and may be the leader.
        """
        if self.is_known_peer(name) or not self._require_receiver().is_current():
            return
        if self.is_removed(name):
            raise PeerHandshakeRefused(f"{name!r} was removed from the cluster")
        if self.config.identity is None:
            raise PeerHandshakeRefused(f"{name!r} is not a member of the cluster")

    def check_token(self, hello: PeerHandshake, *, is_dialled: bool) -> bool:
        """Return whether both sides have the same token.

        Another token raises PeerHandshakeRefused, unless one side may be a new member, which is told the token.
        """
        if _token_of(hello) == self._token:
            return True
        if is_dialled and not hello.is_blank:
            return False  # The peer has seen the other token, so the next connection counts.
        if not is_dialled and self._is_new_member(hello):
            return False
        raise PeerHandshakeRefused(_OTHER_CLUSTER)

    def take_token(self, hello: PeerHandshake) -> None:
        """Make the other token of a dialled peer our own. Raises PeerHandshakeRefused unless this member joins."""
        token = _token_of(hello)
        if not self._take_token(token):
            raise PeerHandshakeRefused(_OTHER_CLUSTER)
        self._token = token

    def has_same_origin(self, hello: PeerHandshake) -> bool:
        """Whether the logs of both sides began with the same state, or one of them is empty."""
        origin = origin_of(hello)
        is_same = self.origin() in (None, origin) or (hello.is_blank and not origin)
        if self.is_known_peer(hello.sender):
            problem = (
                f"{hello.sender} and {self.config.name} belong to different clusters, as one was restored from a "
                "backup or started with --force-new-cluster. Restore all members from the same backup, or add the "
                "outdated one again with an empty data directory. If the store still lists it, run: minik8s store "
                "member repair NAME"
            )
            self._require_receiver().set_problem(f"origin of {hello.sender}", None if is_same else problem)
        return is_same

    def neither_lost_data(self, hello: PeerHandshake) -> bool:
        """Whether both sides still have the data that the other one remembers them by."""
        node = self._require_receiver()
        if hello.knows_you and node.has_empty_raft_state():
            node.on_data_lost(hello.sender)
            return False
        if hello.is_blank and node.was_in_cluster(hello.sender):
            log.warning("refused a member that has lost its data: minik8s store member repair NAME", peer=hello.sender)
            return False
        return True

    def check_cluster_id(self, peer: str, cluster_id: int) -> None:
        """Raises PeerHandshakeRefused if a peer has the data of another store, or would found another one."""
        if self.cluster_id() not in (0, cluster_id):
            self._refuse_store(
                peer,
                f"{peer} and {self.config.name} have the data of different stores, or first started with different "
                "--initial-cluster. Check that flag and --data-dir, or repair one: minik8s store member repair NAME",
            )

    def check_founding_number(self, peer: str, number: int) -> None:
        """Raises PeerHandshakeRefused if the log of a peer has begun with other entries than that of this member."""
        if self.founding_number() not in (0, number):
            self._refuse_store(
                peer,
                f"{peer} and {self.config.name} have the data of different stores with the same flags. Either one is "
                "left from an earlier store, or most members have lost their data. To keep the data of the majority, "
                "repair the other member: minik8s store member repair NAME. To keep that member's data instead, stop "
                "all members, and continue from it with --force-new-cluster",
            )

    def check_own_address(self, peer: str, host: str, port: int) -> None:
        """Raises PeerHandshakeRefused if a peer expects this new member elsewhere, and so means another one."""
        own_host, own_port = self.config.peers[self.config.name]
        if (host, port) != (own_host, own_port):
            self._refuse_store(
                peer,
                f"{peer} expects {self.config.name} at {host}:{port}, not at {own_host}:{own_port}, so it may belong "
                "to another store. Check --initial-cluster",
            )

    def _is_new_member(self, hello: PeerHandshake) -> bool:
        """Whether a peer was added to the cluster, and has not taken part yet."""
        if not hello.is_blank or not self.is_known_peer(hello.sender):
            return False
        return not self._require_receiver().was_in_cluster(hello.sender)

    def _refuse_store(self, peer: str, problem: str) -> None:
        if self.is_known_peer(peer):
            self._require_receiver().set_problem(f"store of {peer}", problem)
        raise PeerHandshakeRefused(problem)

    def _require_receiver(self) -> MessageReceiver:
        assert self._receiver
        return self._receiver


def origin_of(hello: PeerHandshake) -> str:
    """Return the origin of the sender's log, which follows the token after a null character; "" if there is none."""
    return hello.token.partition("\0")[2]


def _token_of(hello: PeerHandshake) -> str:
    return hello.token.partition("\0")[0]
