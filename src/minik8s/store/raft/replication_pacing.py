"""Decides which followers a busy leader serves at once, and which ones in rounds. Pure; LogReplicator asks it.

A message costs a follower far more than an entry in it. So a leader that logs many entries sends them at once only to
as many followers as a majority needs. The other entries and the commit index follow in rounds, a few milliseconds
apart, unless a client of the follower waits for them. This only delays messages, as a network may.
"""

from collections import deque
from collections.abc import Collection

from minik8s.store.raft.config import RaftConfig

_ENTRIES_OBSERVED = 8


class ReplicationPacing:
    """The rate of a leader's entries, and the rounds in which it serves all followers while that rate is high."""

    def __init__(self, config: RaftConfig) -> None:
        self._window_s = _ENTRIES_OBSERVED / config.busy_entries_per_s
        self._round_s = config.busy_round_s
        self._logged_s = deque([float("-inf")], maxlen=_ENTRIES_OBSERVED)
        self.next_round_s = float("-inf")
        self.prompt: Collection[str] = ()
        """The followers that get entries between two rounds."""

    def on_entry_logged(self, now_s: float) -> None:
        """Record that the leader has logged an entry."""
        self._logged_s.append(now_s)

    def is_busy(self, now_s: float) -> bool:
        """Whether messages may wait for the next round."""
        return now_s - self._logged_s[0] < self._window_s

    def begin_round(self, now_s: float, match_indexes: dict[str, int], quorum: int) -> None:
        """Choose the prompt followers among the connected voters: those whose logs are the most complete.

        If one of them stalls, another one overtakes it in a round, and replaces it in the next.
        """
        self.next_round_s = now_s + self._round_s
        ranked = sorted(match_indexes, key=lambda peer: (-match_indexes[peer], peer not in self.prompt))
        self.prompt = ranked[: quorum - 1]
