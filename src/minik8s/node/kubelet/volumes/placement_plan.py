"""Turns what a kubelet has read into the home of a volume and the records to change. Pure."""

from collections.abc import Collection, Mapping, Sequence

import msgspec

from minik8s.node.kubelet.volumes.earlier_placements import (
    EarlierTraces,
    doubtful_homes,
    with_earlier_records,
    with_possible_records,
)
from minik8s.node.kubelet.volumes.volume_placement import (
    MountRequest,
    PathVolume,
    Placement,
    Sharing,
    VolumeRecord,
    bound_others,
    left_behind,
    place_volume,
    records_of,
    sharing_with,
    usable_records,
    without_emptied_homes,
)


class ListAge(msgspec.Struct, frozen=True, kw_only=True):
    """How new the list of the other volumes is."""

    is_current: bool = True  # It was requested for this mount, and not for an earlier one.
    earlier_records: Collection[VolumeRecord] = ()  # were read before it was requested


class OutdatedListError(Exception):
    """The place of a volume depends on the other volumes, so the caller must list them again."""

    def __init__(self, records: Collection[VolumeRecord]) -> None:
        super().__init__()
        self.next_age = ListAge(earlier_records=records)
        """The age of a list that is requested from now on."""


class PlacementPlan(msgspec.Struct, frozen=True, kw_only=True):
    """What a kubelet does to mount a volume."""

    placement: Placement
    is_first: bool  # Neither a record nor an earlier release has given files to the volume.
    to_write: Sequence[VolumeRecord]
    to_remove: Sequence[VolumeRecord]
    doubtful: Sequence[str]  # homes with files that an earlier release has written for this volume, or for another
    sharing: Mapping[PathVolume, Sharing]  # with the other bound volumes


def plan_placement(stored: MountRequest, traces: EarlierTraces, age: ListAge) -> PlacementPlan:
    """Returns the plan for a request with the records as they are stored. Raises OutdatedListError."""
    request = without_emptied_homes(with_earlier_records(stored, traces))
    placement = place_volume(with_possible_records(request, traces))
    homes = {record.home for record in placement.records}
    replaced = {(record.name, record.home) for record in placement.replaced}
    to_write = [record for record in placement.records if record not in stored.records]
    to_remove = [record for record in records_of(stored.volume, stored.records) if record.home not in homes]
    for record in stored.records:
        if record.path == stored.volume.path and (record.name, record.home) in replaced:
            to_remove.append(record)

    # A list that lacks a volume proves its deletion only if it is newer than the volume's record.
    may_be_living = any(record not in age.earlier_records for record in left_behind(stored))
    depends_on_list = to_write or to_remove or placement.diverged or placement.unclaimed
    if depends_on_list and (may_be_living or not age.is_current):
        raise OutdatedListError(stored.records)
    return PlacementPlan(
        placement=placement,
        is_first=not usable_records(request),
        to_write=to_write,
        to_remove=to_remove,
        doubtful=doubtful_homes(stored, traces, placement.records),
        sharing={other: sharing_with(other, placement.home, request.records) for other in bound_others(request)},
    )
