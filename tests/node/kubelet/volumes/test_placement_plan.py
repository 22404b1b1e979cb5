"""A mount changes only the records that it must, and none on the word of a list that may be outdated."""

import pytest

from minik8s.node.kubelet.volumes.earlier_placements import EarlierTraces
from minik8s.node.kubelet.volumes.placement_plan import ListAge, OutdatedListError, plan_placement
from tests.node.kubelet.volumes.mount_requests import EMPTY, FILES, record, request

OWN = record("node-0")
LEFT = record("node-0", "deleted")


def test_mount_that_changes_nothing_needs_no_new_list():
    plan = plan_placement(request(FILES, records=[OWN, LEFT]), EarlierTraces(), ListAge(is_current=False))
    assert not (plan.to_write or plan.to_remove or plan.is_first)


@pytest.mark.parametrize(
    "mount",
    [
        request(),
        request(FILES, records=[OWN, record("node-1")]),
        request(FILES, FILES, records=[OWN, record("node-1")]),
        request(EMPTY, FILES, records=[OWN]),
    ],
    ids=["writes a record", "removes one", "diverged", "unclaimed files"],
)
def test_change_or_warning_needs_a_current_list(mount):
    plan_placement(mount, EarlierTraces(), ListAge())
    with pytest.raises(OutdatedListError):
        plan_placement(mount, EarlierTraces(), ListAge(is_current=False))


def test_files_are_taken_over_only_after_a_list_that_is_newer_than_their_record():
    inner, elsewhere = record("node-0", "deleted", "/data/inner"), record("node-1", "gone")
    mount = request(FILES, FILES, records=[LEFT, inner, elsewhere])
    with pytest.raises(OutdatedListError) as outdated:
        plan_placement(mount, EarlierTraces(), ListAge(earlier_records=[inner, elsewhere]))
    plan = plan_placement(mount, EarlierTraces(), outdated.value.next_age)
    assert (plan.to_write, plan.to_remove) == ([OWN], [LEFT])


def test_record_of_a_home_that_the_user_has_given_up_is_removed():
    plan = plan_placement(request(FILES, records=[OWN, record("node-1")]), EarlierTraces(), ListAge())
    assert (plan.to_write, plan.to_remove) == ([], [record("node-1")])
