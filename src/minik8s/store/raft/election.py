"""The election rules of a member: when it becomes a candidate, and which candidates it supports. Pure.

PySyncObj starts an election after a random timeout, and votes for the first candidate. Two rules are added: a member
that hears from a leader supports no candidate, and a member starts an election only after a majority said that it would
vote for it (PreVote, Raft thesis §9.6). So a member that was cut off or paused cannot depose a working leader, and
short timeouts are safe. A leader that sends, but hears its followers late or not at all, counts as lost, too.
"""

import random

from minik8s.kit.time.clock import Clock
from minik8s.store.raft.cluster_configuration import ClusterConfiguration
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.leader_silence import LeaderSilenceLimit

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
        self._heard_term = 0
        self._silence_limit = LeaderSilenceLimit(config)
        self._question_series = (0, 0.0)
        """The number in the leader's last question whether it is heard, and when the first of its series arrived."""
        self._last_question_s = float("-inf")
        self._deaf_until_s = float("-inf")
        self._failed_attempts = 0
        self._round = 0
        self._round_term = 0
        self._open_round = 0
        self._supporters: set[str] = set()
        self._vote_term = 0
        self._voters: set[str] = set()

    def on_leader_message(self, term: int = 0) -> None:
        """Record a message from the leader of the current term."""
        now_s = self._clock.monotonic_s()
        if term != self._heard_term:
            self._heard_term, self._question_series, self._deaf_until_s = term, (0, 0.0), float("-inf")
        elif self._heard_s is not None and (delay_s := now_s - self._heard_s - self._config.heartbeat_s) > 0:
            self._silence_limit.record_delay(delay_s, now_s)
        self._heard_s = now_s
        self._failed_attempts = 0

    def on_own_heartbeat(self, delay_s: float) -> None:
        """Record how late this member sends a heartbeat. If that costs it the leadership, it is more patient with its
        successor. A longer delay than the election timeout is a failure, and no sign of a busy machine."""
        if delay_s < self._config.election_timeout_s:
            self._silence_limit.record_delay(delay_s, self._clock.monotonic_s())

    def on_unanswered_leader(self, number: int) -> bool:
        """Record that the leader has heard no majority for `number` heartbeats in a row. Returns whether it is deaf.

        This member responds to each such message. If they still keep coming, the responses are lost. A member that was
        only too busy to respond receives all of them at once. After a gap, such as a pause of either member, the count
        of the time starts again.
        """
        now_s = self._clock.monotonic_s()
        previous, since_s = self._question_series
        continues = 0 < previous < number and now_s - self._last_question_s < 2 * self._config.heartbeat_s
        self._question_series, self._last_question_s = (number, since_s if continues else now_s), now_s
        if now_s - self._question_series[1] < self._silence_limit.limit_s(now_s) - 1.75 * self._config.heartbeat_s:
            return False
        self._deaf_until_s = now_s + self._config.heartbeat_s
        return True

    def should_wait_after_own_pause(self, late_s: float) -> bool:
        """The election timer has fired `late_s` too late. Returns whether to wait for the leader once more: what has
        delayed this member, such as a pause of the whole machine, may have delayed the leader as well."""
        now_s = self._clock.monotonic_s()
        if self._heard_s is None or late_s < self._config.heartbeat_s / 8:
            return False
        return now_s - self._heard_s < self._config.election_timeout_s

    def on_leader_lost(self) -> None:
        """Record that the leader is gone, because its connection ended."""
        self._heard_s = None

    @property
    def is_leader_fresh(self) -> bool:
        """Whether a leader was heard from within the shortest election timeout, and hears its followers."""
        now_s = self._clock.monotonic_s()
        if self._heard_s is None or now_s < self._deaf_until_s:
            return False
        return now_s - self._heard_s < self._silence_limit.limit_s(now_s)

    @property
    def fresh_until_s(self) -> float:
        """The time at which a fresh leader stops being fresh, unless it is heard from again."""
        assert self._heard_s is not None
        return self._heard_s + self._silence_limit.limit_s(self._clock.monotonic_s())

    def timeout_s(self) -> float:
        """How long to wait before starting an election."""
        if self.is_leader_fresh:
            return self._silence_limit.election_timeout_s(self._clock.monotonic_s(), self._rng.random())
        longest_s = self._config.election_timeout_s * min(2.0, _FIRST_TRY * 2 ** min(self._failed_attempts, 8))
        return longest_s * (_SHORTEST + (1 - _SHORTEST) * self._rng.random())

    def begin_pre_vote(self, term: int) -> int:
        """Start a round of PreVote in `term`. Returns its number."""
        self._failed_attempts += 1
        self._round += 1
        self._round_term, self._open_round = term, self._round
        self._supporters = {self._config.name}
        return self._round

    def open_pre_vote_round(self, term: int) -> int:
        """Return the number of the round of PreVote in `term` that this member has not given up; 0 if there is none."""
        return self._round if (self._open_round, self._round_term) == (self._round, term) else 0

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
