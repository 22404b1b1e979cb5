"""Counters of the requests of one FlowSchema in one priority level, as the metrics report them. Pure."""

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass, field

WAITS_S = (0.0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0)


@dataclass(slots=True)
class QueueWaitHistogram:
    """A histogram of the time that requests spent in a queue."""

    counts: list[int] = field(default_factory=lambda: [0] * (len(WAITS_S) + 1))
    total_s: float = 0.0


@dataclass(slots=True)
class FlowCounters:
    """The number of running, queued, dispatched and rejected requests of a FlowSchema. Updated by `dispatcher`."""

    dispatched: int = 0
    rejected: Counter[str] = field(default_factory=Counter)  # by reason
    executing: int = 0
    seats: int = 0
    waiting: int = 0
    seats_waiting: int = 0
    ran: QueueWaitHistogram = field(default_factory=QueueWaitHistogram)  # queue times of dispatched requests
    gave_up: QueueWaitHistogram = field(default_factory=QueueWaitHistogram)

    def record_wait(self, seconds: float, *, ran: bool) -> None:
        """Records the queue time of a request that left its queue; `ran` is whether it was dispatched."""
        waits = self.ran if ran else self.gave_up
        waits.counts[bisect_left(WAITS_S, seconds)] += 1
        waits.total_s += seconds
