"""Relates the times of a run to the revisions of the store. Pure.

A revision that anybody has seen before a call began is the call's floor: the call must not read anything older, and its
write comes later. A revision that was written by a call that began after its end lies above its ceiling.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable


class RevisionFloors:
    """The highest revision that was known at each time."""

    def __init__(self, start_revision: int, sightings: Iterable[tuple[float, int]] = ()) -> None:
        self._times_s = [-math.inf]
        self._revisions = [start_revision]
        for at_s, revision in sorted(sightings):
            self.add(at_s, revision)

    def add(self, at_s: float, revision: int) -> None:
        """Note that a revision existed at a time. Times must not decrease."""
        if revision > self._revisions[-1]:
            self._times_s.append(at_s)
            self._revisions.append(revision)

    def before(self, at_s: float) -> int:
        """Return the highest revision that was known before a time. Equal times have no order, as clocks are coarse."""
        return self._revisions[bisect_left(self._times_s, at_s) - 1]

    def next_after(self, at_s: float) -> int:
        """Return the first revision that became known after a time, or else the highest one."""
        return self._revisions[min(bisect_right(self._times_s, at_s), len(self._revisions) - 1)]

    def first_known_s(self, revision: int) -> float:
        """Return when a revision was first known to exist; infinity if it never was."""
        index = bisect_left(self._revisions, revision)
        return self._times_s[index] if index < len(self._revisions) else math.inf


class RevisionCeilings:
    """The highest revision that can have existed at each time. `writes` has the begin and the revision of writes."""

    def __init__(self, end_revision: int, writes: Iterable[tuple[float, int]]) -> None:
        ordered = sorted(writes)
        self._times_s = [begin_s for begin_s, _ in ordered]
        self._revisions = [end_revision]
        for _, revision in reversed(ordered):
            self._revisions.append(min(self._revisions[-1], revision - 1))
        self._revisions.reverse()

    def at(self, at_s: float) -> int:
        return self._revisions[bisect_right(self._times_s, at_s)]
