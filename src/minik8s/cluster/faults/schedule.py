"""Creates a random schedule of faults. The same seed and size of the cluster give the same schedule. Pure.

There is one fault at a time, so that the store always has a majority. The store's leader is the most frequent target,
as clients notice its loss most.
"""

import random
from collections.abc import Iterator

import msgspec

from minik8s.cluster.directory.cluster import Cluster

_VERBS = {"kill": 6, "pause": 3, "restart": 1}
_FIRST_S = 1.0
_LASTS_S = (0.5, 4.0)
_RESTS_S = (2.0, 6.0)  # between the end of a fault and the next


class ScheduledFault(msgspec.Struct, frozen=True):
    """A fault of the schedule. Times are seconds since the start. The duration of a restart is not limited."""

    at_s: float
    verb: str
    target: str
    lasts_s: float

    def __str__(self) -> str:
        lasts = "" if self.verb == "restart" else f" for {self.lasts_s:.1f} s"
        return f"{self.at_s:6.1f} s  {self.verb} {self.target}{lasts}"


def generate_schedule(cluster: Cluster, seed: int) -> Iterator[ScheduledFault]:
    """Yield faults in the order of their times, without end."""
    rng = random.Random(seed)  # noqa: S311
    verbs = _VERBS | ({"cut": 3} if cluster.links else {})
    leader = {"leader": 6} if len(cluster.store_names) > 2 else {}
    cuttable = leader | dict.fromkeys(cluster.apiserver_names, 1)
    targets = cuttable | dict.fromkeys(["controllers", "scheduler", *cluster.node_names], 1)
    at_s = _FIRST_S
    while True:
        (verb,) = rng.choices(list(verbs), list(verbs.values()))
        among = cuttable if verb == "cut" else targets
        (target,) = rng.choices(list(among), list(among.values()))
        lasts_s = round(rng.uniform(*_LASTS_S), 1)
        yield ScheduledFault(round(at_s, 1), verb, target, lasts_s)
        at_s += lasts_s + rng.uniform(*_RESTS_S)
