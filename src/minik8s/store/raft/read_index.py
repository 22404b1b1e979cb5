"""Linearizable reads without a log entry (ReadIndex, Raft thesis §6.4).

A follower requests a read index from the leader. The leader notes its commit index, asks a majority to confirm that it
still leads its term, and responds. The reader waits until it has applied that index. Simultaneous reads share one
request. No clock is trusted. A leader gives no read index before it has committed an entry of its own term, as its
commit index may be old until then.
"""

import asyncio
import heapq
from collections.abc import Callable
from dataclasses import dataclass, field

from minik8s.kit.time.clock import Clock
from minik8s.store.raft.cluster_configuration import ClusterConfiguration
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.core import RaftCore
from minik8s.store.raft.errors import NotStarted, ReadTimeout, TooManyProposals
from minik8s.store.raft.messages import ConfirmLeadership, LeadershipConfirmed, Message, ReadReply, ReadRequest

_LINGER_PER_READ_S = 0.0005
_ESTIMATE_DECAY = 0.9
"""How much the estimate for the number of reads per round shrinks with each round."""


@dataclass(slots=True)
class PendingRead:
    """A linearizable read that waits until this member has applied all earlier writes."""

    deadline_s: float
    done: asyncio.Future[None]


@dataclass(slots=True)
class ReadIndexRequest:
    """A follower's request to the leader for a read index, and the reads that wait for it."""

    number: int
    leader: str
    sent_s: float
    reads: list[PendingRead]


@dataclass(slots=True)
class PendingReads:
    """The reads that wait for a read index from this member as leader: its own ones, and those of followers."""

    reads: list[PendingRead] = field(default_factory=list)
    questions: list[tuple[str, int]] = field(default_factory=list)


@dataclass(slots=True)
class LeadershipConfirmation:
    """A leader's request to its followers to confirm that it still leads, with the reads that wait for it."""

    number: int
    term: int
    index: int
    askers: PendingReads
    confirmed: set[str]


@dataclass(slots=True)
class RaftStateForReads:
    """The state of the Raft core that reads depend on, at the time of a call."""

    term: int
    leader: str | None
    is_leader: bool
    commit_index: int
    own_term_index: int
    applied_index: int
    peers: list[str]
    configuration: ClusterConfiguration


def read_core_state(core: RaftCore) -> RaftStateForReads:
    """Read the state of a core."""
    return RaftStateForReads(
        term=core.term(),
        leader=core.leader(),
        is_leader=core.is_leader(),
        commit_index=core.commit_index(),
        own_term_index=core.own_term_index(),
        applied_index=core.applied_index(),
        peers=core.connected_peers(),
        configuration=core.journal.configuration,
    )


@dataclass(slots=True)
class ReadIndex:
    """Processes linearizable reads of a member, as follower and as leader."""

    config: RaftConfig
    clock: Clock
    send: Callable[[str, Message], None]
    view: Callable[[], RaftStateForReads]
    is_open: bool = False
    hurry: Callable[[str, int], None] = lambda peer, index: None
    """Is called with a follower and the read index that it was sent, which it must apply soon."""
    _waiting: list[PendingRead] = field(default_factory=list)
    _request: ReadIndexRequest | None = None
    _next_round_reads: PendingReads = field(default_factory=PendingReads)
    """As leader: the reads that wait for the next round."""
    _round: LeadershipConfirmation | None = None
    _reads_per_round: float = 0.0
    """The estimated number of reads that share a round."""
    _linger_until_s: float = float("-inf")
    """The next round does not start before this time."""
    _last_responder: str = ""
    """The peer that responded last. It is asked first, as two of three members are a majority."""
    number: int = 0
    """The number of the last request."""
    _awaiting_apply: list[tuple[int, int, PendingRead]] = field(default_factory=list)
    _arrival_number: int = 0

    def register_read(self) -> asyncio.Future[None]:
        """Register a read. The future is done when the caller may read."""
        if not self.is_open:
            raise NotStarted("the member is not running")
        if len(self._waiting) >= self.config.max_pending_commands:
            raise TooManyProposals("too many reads are already waiting")
        read = PendingRead(
            self.clock.monotonic_s() + self.config.read_timeout_s, asyncio.get_running_loop().create_future()
        )
        self._waiting.append(read)
        return read.done

    @property
    def is_batching(self) -> bool:
        """Whether another read would have to wait for the next request to the leader."""
        lingers = bool(self._next_round_reads.reads) and self.clock.monotonic_s() < self._linger_until_s
        return lingers or self._request is not None or self._round is not None

    @property
    def has_work(self) -> bool:
        return bool(
            self._waiting or self._request or self._next_round_reads.reads or self._round or self._awaiting_apply
        )

    def process_reads(self) -> float | None:
        """Process everything that can proceed. Returns when to call again, if a round waits for more reads."""
        if not self.has_work and not self._next_round_reads.questions:
            return None
        view = self.view()
        while self._awaiting_apply and self._awaiting_apply[0][0] <= view.applied_index:
            _complete_read(heapq.heappop(self._awaiting_apply)[2])
        if self._request and view.leader != self._request.leader:
            # Repeating the request is harmless, whichever member responds.
            self._waiting = self._request.reads + self._waiting
            self._request = None
        elif self._request and self._is_overdue(self._request):
            # With another number, no reply would ever count on a network that is slower than the retries.
            self._request.sent_s = self.clock.monotonic_s()
            self.send(self._request.leader, ReadRequest(self._request.number))
        if not view.is_leader or (self._round and self._round.term != view.term):
            self._stop_leading()
        if self._waiting and view.is_leader:
            self._next_round_reads.reads += self._waiting
            self._waiting = []
        elif self._waiting and view.leader and not self._request:
            reads, self._waiting = self._waiting, []
            self.number += 1
            self._request = ReadIndexRequest(self.number, view.leader, self.clock.monotonic_s(), reads)
            self.send(view.leader, ReadRequest(self.number))
        return self._advance_confirmation_round(view)

    def fail_timed_out(self) -> None:
        """Fail reads whose time is up."""
        now_s = self.clock.monotonic_s()
        for read in self._all_reads():
            if read.deadline_s <= now_s and not read.done.done():
                read.done.set_exception(ReadTimeout("request timed out"))
        self._waiting = [read for read in self._waiting if not read.done.done()]
        self._awaiting_apply = [item for item in self._awaiting_apply if not item[2].done.done()]
        heapq.heapify(self._awaiting_apply)
        if self._round:
            # A ConfirmLeadership may have been lost with a connection, or the peer may be gone.
            self._request_confirmations(self._round, self.view(), everyone=True)

    def on_message(self, peer: str, message: Message) -> None:
        view = self.view()
        match message:
            case ReadRequest(number):
                # No response if this member does not lead: the follower learns of the new leader, or tries again.
                if view.is_leader and len(self._next_round_reads.questions) < self.config.max_pending_commands:
                    self._next_round_reads.questions.append((peer, number))
            case ReadReply(number, index):
                if self._request and self._request.number == number and self._request.leader == peer:
                    reads, self._request = self._request.reads, None
                    self._wait_until_applied(reads, index)
            case ConfirmLeadership(term, number):
                # The same term is the whole proof: only one member leads it, and this member has not voted in a later
                # one.
                if term == view.term:
                    self.send(peer, LeadershipConfirmed(term, number))
            case LeadershipConfirmed(term, number):
                if self._round and (term, number) == (self._round.term, self._round.number):
                    self._round.confirmed.add(peer)
                    self._last_responder = peer

    def close(self) -> None:
        self.is_open = False
        for read in self._all_reads():
            if not read.done.done():
                read.done.set_exception(NotStarted("the member is stopping"))

    def _all_reads(self) -> list[PendingRead]:
        reads = [*self._waiting, *self._next_round_reads.reads, *(read for _, _, read in self._awaiting_apply)]
        reads += self._request.reads if self._request else []
        return reads + (self._round.askers.reads if self._round else [])

    def _stop_leading(self) -> None:
        """Requeue this member's reads for the next leader. Followers repeat their requests."""
        self._waiting += self._next_round_reads.reads + (self._round.askers.reads if self._round else [])
        self._next_round_reads = PendingReads()
        self._round = None

    def _advance_confirmation_round(self, view: RaftStateForReads) -> float | None:
        if self._round and view.configuration.is_majority(self._round.confirmed):
            confirmation, self._round = self._round, None
            self._wait_until_applied(confirmation.askers.reads, confirmation.index)
            for peer, number in confirmation.askers.questions:
                self.send(peer, ReadReply(number, confirmation.index))
                self.hurry(peer, confirmation.index)
        count = len(self._next_round_reads.reads) + len(self._next_round_reads.questions)
        if not count or not view.is_leader or self._round or view.commit_index < view.own_term_index:
            return None
        now_s = self.clock.monotonic_s()
        if now_s < self._linger_until_s:
            return self._linger_until_s
        self._reads_per_round = max(float(count), self._reads_per_round * _ESTIMATE_DECAY)
        if self._reads_per_round >= 2:
            # A round costs far more than a read. If several reads arrive at a time, wait for more of them.
            self._linger_until_s = now_s + min(self.config.linger_max_s, self._reads_per_round * _LINGER_PER_READ_S)
        askers, self._next_round_reads = self._next_round_reads, PendingReads()
        self.number += 1
        self._round = LeadershipConfirmation(self.number, view.term, view.commit_index, askers, {self.config.name})
        self._request_confirmations(self._round, view)
        return self._advance_confirmation_round(view) if view.configuration.quorum == 1 else None

    def _request_confirmations(
        self, confirmation: LeadershipConfirmation, view: RaftStateForReads, *, everyone: bool = False
    ) -> None:
        """Ask only enough peers for a majority; `everyone` asks all, when responses take too long."""
        targets = set(confirmation.confirmed)
        for peer in sorted(view.peers, key=lambda peer: peer != self._last_responder):
            if not everyone and view.configuration.is_majority(targets):
                return
            if peer not in confirmation.confirmed:
                targets.add(peer)
                self.send(peer, ConfirmLeadership(confirmation.term, confirmation.number))

    def _is_overdue(self, request: ReadIndexRequest) -> bool:
        return self.clock.monotonic_s() - request.sent_s > self.config.read_retry_s

    def _wait_until_applied(self, reads: list[PendingRead], index: int) -> None:
        applied_index = self.view().applied_index
        for read in reads:
            if applied_index >= index:
                _complete_read(read)
            else:
                self._arrival_number += 1
                heapq.heappush(self._awaiting_apply, (index, self._arrival_number, read))


def _complete_read(read: PendingRead) -> None:
    if not read.done.done():
        read.done.set_result(None)
