"""The rule of placement keeps its promises in every short history, and the search notices a rule that does not."""

import pytest
from msgspec.structs import replace

from minik8s.node.kubelet.volumes.placement_plan import plan_placement
from minik8s.node.kubelet.volumes.volume_placement import MountRequest
from tests.helpers.thorough import IS_THOROUGH
from tests.sim.volumes.short_histories import BrokenPromiseError, search


def test_every_history_of_four_steps_keeps_the_promises():
    assert search(4) > 1000


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_every_history_of_six_steps_keeps_the_promises():
    assert search(7 if IS_THOROUGH else 6) > 100_000


def as_if_nothing_moved(request: MountRequest) -> MountRequest:
    return replace(request, records=[replace(record, node=record.home) for record in request.records])


def without_the_claims(request: MountRequest) -> MountRequest:
    return replace(request, volume=replace(request.volume, is_for_one_node=False))


def without_the_record_after_an_affinity(request: MountRequest) -> MountRequest:
    records = [record for record in request.records if not record.belongs_to(request.volume)]
    return replace(request, records=records) if request.volume.has_affinity else request


def without_the_record_of_a_namesake_beside_another_volume(request: MountRequest) -> MountRequest:
    volume = request.volume
    records = [record for record in request.records if record.uid == volume.uid or record.name != volume.name]
    return replace(request, records=records) if any(record.name != volume.name for record in records) else request


@pytest.mark.long
@pytest.mark.parametrize(
    ("mistake", "promise"),
    [
        (as_if_nothing_moved, 2),
        (without_the_claims, 2),
        (without_the_record_after_an_affinity, 1),
        (without_the_record_of_a_namesake_beside_another_volume, 1),
    ],
)
def test_search_finds_a_rule_that_overlooks_a_fact(mistake, promise):
    with pytest.raises(BrokenPromiseError, match=f"^{promise}: "):
        search(6, lambda request, traces, age: plan_placement(mistake(request), traces, age))
