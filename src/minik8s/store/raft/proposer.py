"""Proposes the commands of a member's callers and returns their results; as leader, also logs the followers' commands.

Commands wait in one queue. A batch of them becomes one log entry (group commit), which this member appends if it is the
leader, and otherwise sends to the leader. Normally two batches are in flight, so batches grow under load. When this
member applies the entry, identified by (member, incarnation, sequence), the callers get their results. So a caller can
read its own writes on this member.

A batch belongs to the term it was sent in: only the leader of that term may log it. Once this member applies an entry
of a later term, no batch of an earlier term can still be committed, as terms never decrease along the log. Batches that
were not applied by then return to the queue. So when a leader fails, callers wait longer but get no error, and no
command is applied twice. `tests/sim/store` checks both.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from minik8s.kit.time.clock import Clock
from minik8s.store.raft.config import ITEM_OVERHEAD_BYTES, RaftConfig
from minik8s.store.raft.errors import CommandTooLarge, NoLeader, NotStarted, ProposalTimeout, TooManyProposals
from minik8s.store.raft.messages import CommandBatch, ProposalRefused, ProposeBatch, encode_batch

_FULL_LINGER_LOAD = 8  # With so many times `linger_above` commands in flight, a batch waits for all of `linger_max_s`.


@dataclass(slots=True)
class Proposal:
    """The command of one caller, which waits for its result."""

    command: bytes
    deadline_s: float
    outcome: asyncio.Future[Any]
    is_settled: bool = False
    """Whether it no longer counts as pending. `outcome` can be done earlier, if the caller has cancelled it."""


@dataclass(slots=True)
class SentBatch:
    """A batch that was sent to a leader, and may be in a log."""

    term: int
    leader: str
    connection: int
    entry: bytes
    proposals: list[Proposal]
    sent_s: float


@dataclass(slots=True)
class AcceptedBatch:
    """The last batch that the leader accepted from a member, so that it does not log a repeated message twice."""

    incarnation: int
    sequence: int


@dataclass(slots=True)
class Proposer:
    """Sends the commands of a member's callers to the leader in batches; as leader, adds all batches to the log.

    `append` adds an entry to the log as leader; `send` reaches a peer.
    """

    config: RaftConfig
    clock: Clock
    incarnation: int
    append: Callable[[bytes], None]
    send: Callable[[str, ProposeBatch | ProposalRefused], None]
    is_open: bool = False
    _queue: deque[Proposal] = field(default_factory=deque)
    _in_flight: dict[int, SentBatch] = field(default_factory=dict)  # by sequence
    _last_sequence: int = 0
    _applied_term: int = 0
    _pending_count: int = 0  # of the commands that are queued or in flight
    _pending_bytes: int = 0
    _linger_until_s: float | None = None
    _last_batch_commands: int = 0
    _accepted_by_peer: dict[str, AcceptedBatch] = field(default_factory=dict)

    # The life cycle of a command: queued, sent in a batch, logged by the leader, applied.

    def queue_command(self, command: bytes) -> asyncio.Future[Any]:
        """Queue a command. Raises a subclass of CommandNotProposed if it cannot be proposed."""
        if not self.is_open:
            raise NotStarted("the member is not running")
        if len(command) > self.config.max_command_bytes:
            raise CommandTooLarge(f"{len(command)} bytes, at most {self.config.max_command_bytes}")
        is_full = self._pending_count >= self.config.max_pending_commands
        if is_full or self._pending_bytes + len(command) > self.config.max_pending_bytes:
            raise TooManyProposals(f"{self._pending_count} proposals are already waiting")
        outcome: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        deadline_s = self.clock.monotonic_s() + self.config.propose_timeout_s
        self._queue.append(Proposal(command, deadline_s, outcome))
        self._pending_count += 1
        self._pending_bytes += len(command)
        return outcome

    def send_batches(self, *, term: int, leader: str | None, connection: int) -> float | None:
        """Send batches to `leader`, which may be this member. Returns when to call again, if a batch waits to grow.

        `connection` is the number of the connection to that leader, over which it announced `term`.
        """
        if leader is None or not (self._queue or self._in_flight):
            return None
        self._resend_batches(term, leader, connection)
        while self._queue and (len(self._in_flight) < self.config.batches_in_flight or self._may_add_batch(leader)):
            wait_until_s = self._linger()
            if wait_until_s is not None:
                return wait_until_s
            self._send_batch(self._take_batch(), term=term, leader=leader, connection=connection)
        return None

    def _may_add_batch(self, leader: str) -> bool:
        """Whether this member leads, and its batches have stalled for a heartbeat. It then logs one more.

        So a leader that is cut off logs the next write, also if its earlier batches have just reached the others.
        """
        if leader != self.config.name or len(self._in_flight) != self.config.batches_in_flight:
            return False
        last_sent_s = max(sent.sent_s for sent in self._in_flight.values())
        return self.clock.monotonic_s() - last_sent_s >= self.config.heartbeat_s

    def on_propose(self, peer: str, message: ProposeBatch, *, term: int, is_leader: bool) -> None:
        """Log a peer's batch, if this member leads the batch's term. Otherwise refuse it."""
        accepted = self._accepted_by_peer.get(peer)
        if accepted and accepted.incarnation == message.incarnation and message.sequence <= accepted.sequence:
            # Already logged. If it were refused, the peer would send it again.
            return
        if is_leader and message.term == term:
            self._accepted_by_peer[peer] = AcceptedBatch(message.incarnation, message.sequence)
            self.append(message.command)
        else:
            self.send(peer, ProposalRefused(message.incarnation, message.sequence))

    def is_awaited(self, batch: CommandBatch) -> bool:
        """Whether callers on this member wait for the results of a batch."""
        is_own = batch.member == self.config.name and batch.incarnation == self.incarnation
        return is_own and batch.sequence in self._in_flight

    def on_batch_applied(self, batch: CommandBatch, results: Sequence[Any]) -> None:
        """Return the results of an applied entry to the callers, if it is a batch of this member."""
        if not self.is_awaited(batch):
            return
        sent = self._in_flight.pop(batch.sequence)
        for proposal, result in zip(sent.proposals, results, strict=True):
            self._resolve_proposal(proposal, result=result)

    @property
    def is_batching(self) -> bool:
        """Whether another command would have to wait: the batches in flight must finish, or the next batch is
        growing."""
        return len(self._in_flight) >= self.config.batches_in_flight or self._linger_until_s is not None

    @property
    def has_work(self) -> bool:
        """Whether commands are waiting for a batch, for a result, or for their timeout."""
        return bool(self._queue or self._in_flight)

    # A batch that certainly was not committed is sent again. Other failures go to the callers.

    def requeue_older_term_batches(self, term: int) -> None:
        """Queue the batches of earlier terms again: an entry of `term` was applied, so they cannot be committed."""
        if term == self._applied_term:
            return
        self._applied_term = term
        for sequence, sent in list(self._in_flight.items()):
            if sent.term < term:
                self._requeue_batch(sequence)

    def on_refused(self, message: ProposalRefused) -> None:
        """Queue a batch again that the leader did not log."""
        if message.incarnation == self.incarnation and message.sequence in self._in_flight:
            self._requeue_batch(message.sequence)

    def fail_timed_out(self) -> None:
        """Fail commands whose time is up: NoLeader if they are still queued, ProposalTimeout if they were sent."""
        now_s = self.clock.monotonic_s()
        while self._queue:
            proposal = self._queue[0]
            if proposal.deadline_s > now_s and not proposal.outcome.done():
                break
            self._queue.popleft()
            self._resolve_proposal(proposal, error=NoLeader("no leader took the command in time"))
        for sequence, sent in list(self._in_flight.items()):
            for proposal in sent.proposals:
                if proposal.deadline_s <= now_s:
                    self._resolve_proposal(proposal, error=ProposalTimeout("request timed out"))
            if all(proposal.is_settled for proposal in sent.proposals):
                del self._in_flight[sequence]

    def on_entries_skipped(self) -> None:
        """Fail the batches in flight, as a snapshot replaced entries that may have contained them."""
        self._fail_in_flight("a snapshot replaced the log meanwhile: the outcome of the command is unknown")

    def close(self) -> None:
        """Fail all commands, as the member stops."""
        self.is_open = False
        while self._queue:
            self._resolve_proposal(self._queue.popleft(), error=NotStarted("the member is stopping"))
        self._fail_in_flight("the member is stopping")

    def _fail_in_flight(self, reason: str) -> None:
        for sent in self._in_flight.values():
            for proposal in sent.proposals:
                self._resolve_proposal(proposal, error=ProposalTimeout(reason))
        self._in_flight.clear()

    def _take_batch(self) -> list[Proposal]:
        batch: list[Proposal] = []
        size_bytes = 0
        while self._queue and size_bytes < self.config.max_batch_bytes:
            proposal = self._queue.popleft()
            if proposal.outcome.done():  # The caller has given up.
                self._resolve_proposal(proposal)
                continue
            batch.append(proposal)
            size_bytes += len(proposal.command) + ITEM_OVERHEAD_BYTES
        return batch

    def _send_batch(self, proposals: list[Proposal], *, term: int, leader: str, connection: int) -> None:
        if not proposals:
            return
        self._last_sequence += 1
        commands = [proposal.command for proposal in proposals]
        entry = encode_batch(CommandBatch(self.config.name, self.incarnation, self._last_sequence, commands))
        self._last_batch_commands = len(proposals)
        self._in_flight[self._last_sequence] = SentBatch(
            term, leader, connection, entry, proposals, self.clock.monotonic_s()
        )
        if leader == self.config.name:
            self.append(entry)
        else:
            self.send(leader, ProposeBatch(term, self.incarnation, self._last_sequence, entry))

    def _resend_batches(self, term: int, leader: str, connection: int) -> None:
        """Repeat batches that a broken connection may have lost. Only the same leader of the same term remembers which
        batches it has logged. Another leader would refuse a batch that its predecessor logged.
        """
        for sequence, sent in self._in_flight.items():
            if (sent.term, sent.leader) == (term, leader) and sent.connection != connection:
                sent.connection = connection
                self.send(leader, ProposeBatch(term, self.incarnation, sequence, sent.entry))

    def _requeue_batch(self, sequence: int) -> None:
        sent = self._in_flight.pop(sequence)
        self._queue.extendleft(reversed(sent.proposals))

    def _resolve_proposal(self, proposal: Proposal, *, result: Any = None, error: Exception | None = None) -> None:
        if proposal.is_settled:
            return
        proposal.is_settled = True
        self._pending_count -= 1
        self._pending_bytes -= len(proposal.command)
        if proposal.outcome.done():
            return
        if error is None:
            proposal.outcome.set_result(result)
        else:
            proposal.outcome.set_exception(error)

    def _linger(self) -> float | None:
        """Return until when the next batch waits for more commands; None if it is sent now.

        Each entry costs a write to the disk, so the wait grows with the load.
        """
        # The callers of the last batches are likely to send their next commands soon.
        command_count = max(self._pending_count, 2 * self._last_batch_commands)
        if command_count < self.config.linger_above or not self._in_flight:
            self._linger_until_s = None
            return None
        now_s = self.clock.monotonic_s()
        if self._linger_until_s is None:
            share = min(1.0, command_count / (_FULL_LINGER_LOAD * self.config.linger_above))
            self._linger_until_s = now_s + share * self.config.linger_max_s
        if now_s < self._linger_until_s:
            return self._linger_until_s
        self._linger_until_s = None
        return None
