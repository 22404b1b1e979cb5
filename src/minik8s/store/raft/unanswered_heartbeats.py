"""Counts the heartbeats of a leader to which no majority has responded in time. Pure; RaftCore asks it.

With each such heartbeat, the leader asks its followers for a response that does not wait for their disks. Followers
that get a long series of these probes replace the leader (`election`), as it hears them late or not at all.
"""

from minik8s.store.raft.config import RaftConfig

_RECENT_PROBES = 3  # A response to an older probe is late.


class UnansweredHeartbeats:
    """The current series of a leader's probes, which follow each other at half the interval of heartbeats."""

    def __init__(self, config: RaftConfig) -> None:
        self.count = 0
        """The number of the last probe; 0 while a majority responds."""
        self._answered: dict[str, int] = {}
        # After two election timeouts, the followers have had their chance: they are no closer to each other.
        self._strict_count_max = 4 * config.election_timeout_s / config.heartbeat_s

    def on_response(self, peer: str, number: int) -> None:
        """Record that a follower has responded to the probe with this number."""
        if number <= self.count:
            self._answered[peer] = number

    def punctual_followers(self, heard: set[str]) -> set[str]:
        """Return those of the followers `heard` since the last heartbeat whose responses are not late.

        On a connection with a constant delay, responses arrive as often as ever, but they belong to old probes.
        """
        if not 0 < self.count < self._strict_count_max:
            return heard
        return {peer for peer in heard if self._answered.get(peer, 0) > max(0, self.count - _RECENT_PROBES)}

    def end_series(self) -> None:
        """Record that a majority has responded in time, or that a new term begins."""
        self.count = 0
        self._answered.clear()
