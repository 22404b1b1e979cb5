"""What the times of a run prove about its revisions. Equal times prove no order."""

import math

from minik8s.tools.verify.revision_bounds import RevisionCeilings, RevisionFloors


def test_floor_is_the_highest_revision_that_was_seen_earlier():
    floors = RevisionFloors(1, [(20, 3), (10, 5), (25, 5), (30, 8)])
    assert [floors.before(at_s) for at_s in (10, 11, 21, 31)] == [1, 5, 5, 8]
    assert [floors.next_after(at_s) for at_s in (9, 10, 99)] == [5, 8, 8]
    assert [floors.first_known_s(revision) for revision in (4, 5, 8, 9)] == [10, 10, 30, math.inf]


def test_ceiling_is_below_each_write_that_begins_later():
    ceilings = RevisionCeilings(9, [(20, 4), (10, 6), (30, 8)])
    assert [ceilings.at(at_s) for at_s in (9, 19, 20, 30)] == [3, 3, 7, 9]
