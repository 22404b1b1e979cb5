"""The election rules of a member: when it becomes a candidate, and which candidates it supports. Pure.

PySyncObj starts an election after a random timeout, and votes for the first candidate. Two rules are added: a member
that hears from a leader supports no candidate, and a member starts an election only after a majority said that it would
vote for it (PreVote, Raft thesis §9.6). So a member that was cut off or paused cannot depose a working leader, and
short timeouts are safe.
"""

import random

from minik8s.kit.time.clock import Clock
from minik8s.store.raft.cluster_configuration import ClusterConfiguration
from minik8s.store.raft.config import RaftConfig

# After the loss of a leader, the first attempt starts within 50 to 300 ms (for a timeout of 1 s). Each failed attempt
# doubles the range, so that candidates on slow disks do not collide.
_FIRST_TRY = 0.3
_SHORTEST = 1 / 6


class ElectionState:
    """Decides when a member starts an election, and counts its votes. Records when the leader was last heard from."""

    def __init__(self, config: RaftConfig, clock: Clock, rng: random.Random) -> None:
        self._config = config
        self._clock = clock
        self._rng = rng
        self._heard_s: float | None = None
        self._vain_tries = 0
        self._round = 0
        self._round_term = 0
        self._supporters: set[str] = set()
        self._vote_term = 0
        self._voters: set[str] = set()

    def on_leader_message(self) -> None:
        """Record a message from the current leader."""
        self._heard_s = self._clock.monotonic_s()
        self._vain_tries = 0

    def on_leader_lost(self) -> None:
        """Record that the leader is gone, because its connection ended."""
        self._heard_s = None

    @property
    def is_leader_fresh(self) -> bool:
        """Whether a leader was heard from within the shortest election timeout."""
        return self._heard_s is not None and self._clock.monotonic_s() - self._heard_s < self._config.election_timeout_s

    def timeout_s(self) -> float:
        """How long to wait before starting an election."""
        timeout_s = self._config.election_timeout_s
        if self.is_leader_fresh:
            return timeout_s * (1 + self._rng.random())
        longest_s = timeout_s * min(2.0, _FIRST_TRY * 2 ** min(self._vain_tries, 8))
        return longest_s * (_SHORTEST + (1 - _SHORTEST) * self._rng.random())

    def begin_pre_vote(self, term: int) -> int:
        """Start a round of PreVote in `term`. Returns its number."""
        self._vain_tries += 1
        self._round += 1
        self._round_term = term
        self._supporters = {self._config.name}
        return self._round

    def end_pre_vote(self) -> None:
        """Give up the current round of PreVote, in favour of another member."""
        self._round += 1

    def count_pre_vote(self, peer: str, *, term: int, round_number: int, configuration: ClusterConfiguration) -> bool:
        """Record that a peer would vote for this member. Returns True once in a round, when a majority would."""
        if round_number != self._round or term != self._round_term or configuration.is_majority(self._supporters):
            return False
        self._supporters.add(peer)
        return configuration.is_majority(self._supporters)

    def count_vote(self, peer: str, *, term: int) -> bool:
        """Record a vote. Returns False for a repeated one, which PySyncObj would count again."""
        if term != self._vote_term:
            self._vote_term = term
            self._voters = set()
        if peer in self._voters:
            return False
        self._voters.add(peer)
        return True
