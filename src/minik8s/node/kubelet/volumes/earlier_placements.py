"""Supplies the records that earlier releases have not written, so that each pod keeps the files that it has. Pure.

- Release 0.7.0 gave a pod the directory of its node, and recorded nothing.
- Release 0.8.0 gave all volumes with one path the same directory, and marked that path in it.
- Release 0.9.0 recorded a volume's home, but not its node, and kept the records of files that had changed hands.

placement_plan.py passes each request through here, and volume_placement.py then decides by the records alone.
"""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from minik8s.node.kubelet.volumes.volume_placement import (
    OWN_HOME_PREFIX,
    HostPathCopy,
    MountRequest,
    PathVolume,
    VolumeRecord,
    bound_others,
    choose_copy,
    records_of,
    rivals,
    usable_records,
)


class EarlierTraces(msgspec.Struct, frozen=True, kw_only=True):
    """What the machine knows of the time before its records."""

    recorded_since_s: float = -1  # A volume that is not younger may have been mounted without a record.
    marked_homes: Mapping[Path, Collection[str]] = {}  # by release 0.8.0, for the paths of the request's volumes


def with_earlier_records(request: MountRequest, traces: EarlierTraces) -> MountRequest:
    """Returns a request that has records for the files which earlier releases have given to its volumes."""
    volume = request.volume
    records = [_completed(record, request) for record in request.records if not _is_outdated(record, request)]
    request = replace(request, records=records)

    homes = [] if usable_records(request) else _first_homes(request, traces)
    in_use = next((copy for copy in request.copies if copy.home == request.mounted_from), None)
    if in_use and (in_use.has_files or not (homes or usable_records(request))):
        homes.append(in_use.home)  # The pod runs since before an upgrade, or a full disk has lost the record.
    recorded_homes = {record.home for record in records_of(volume, records)}
    node = request.node if volume.is_per_node else ""
    first_records = [_record(volume, home, node=node) for home in sorted(set(homes) - recorded_homes)]
    return replace(request, records=[*records, *first_records])


def with_possible_records(request: MountRequest, traces: EarlierTraces) -> MountRequest:
    """Returns a request with a record for each home in which another volume may have unrecorded files.

    They keep a new volume away from these files, and are never written.
    """
    with_files = [copy.home for copy in request.copies if copy.has_files]
    recorded = [record.home for record in request.records if not record.home.startswith(OWN_HOME_PREFIX)]
    records = list(request.records)
    for other in bound_others(request):
        if other.created_s > traces.recorded_since_s or records_of(other, request.records):
            continue
        marked = traces.marked_homes.get(other.path, ())
        if not marked and other not in rivals(request):
            continue  # Its record would lead this volume to files that can be anybody's.
        # The copies do not show the files of a volume around this one, so it may be in any home that this one wants.
        unseen = [] if other.path.is_relative_to(request.volume.path) else recorded
        for home in marked or sorted({*with_files, *unseen}):
            may_have_moved = marked and len(request.copies) > 1
            records.append(_record(other, home, node="" if may_have_moved else home))
    return replace(request, records=records)


def doubtful_homes(request: MountRequest, traces: EarlierTraces, records: Sequence[VolumeRecord]) -> list[str]:
    """Returns the homes with files of this volume or of another, if a volume gets its first `records` without them."""
    volume = request.volume
    is_first = volume.created_s <= traces.recorded_since_s and not records_of(volume, request.records)
    homes = {record.home for record in records}
    left_out = [copy.home for copy in request.copies if is_first and copy.has_files and copy.home not in homes]
    if volume.has_affinity:  # It may have got that after release 0.8.0 has moved it.
        return [home for home in left_out if home in traces.marked_homes.get(volume.path, ())]
    return left_out if bound_others(request) else []


def _first_homes(request: MountRequest, traces: EarlierTraces) -> list[str]:
    """Returns the homes that a volume without a record has had; none if it is to be placed as a new one."""
    volume = request.volume
    used = [copy for copy in request.copies if copy.exists or copy.has_vanished]
    own = [copy for copy in used if copy.home == request.node]
    marked = [copy for copy in used if copy.home in traces.marked_homes.get(volume.path, ())]
    if volume.created_s > traces.recorded_since_s:
        is_only_volume = not (request.records or bound_others(request) or volume.has_affinity)
        return _chosen(marked, request) if is_only_volume else []  # It takes over what a deleted volume has left.
    if volume.has_affinity:
        own = own or [copy for copy in used if copy.home == volume.only_node]  # The pod is older than the affinity.
        is_affinity_new = volume.only_node and not own and not bound_others(request)
        return _chosen(marked if is_affinity_new else own, request)
    if rivals(request):
        return _chosen(marked or [copy for copy in own if copy.has_files], request)
    return [copy.home for copy in marked or used]  # Even an empty one may be in use, by a pod from before the upgrade.


def _chosen(copies: Sequence[HostPathCopy], request: MountRequest) -> list[str]:
    in_use = [copy for copy in copies if copy.home == request.mounted_from and copy.has_files]
    return [choose_copy(in_use or copies, request.node).home] if copies else []


def _is_outdated(record: VolumeRecord, request: MountRequest) -> bool:
    """Returns whether release 0.9.0 has since given other files to a record's name, or its files to another volume."""
    uids = {volume.uid for volume in (request.volume, *request.others)}
    if record.node or record.claim_uid or record.uid in uids:
        return False
    successors = [other for other in request.records if other.uid in uids and other.path == record.path]
    return any(other.name == record.name or other.home == record.home for other in successors)


def _completed(record: VolumeRecord, request: MountRequest) -> VolumeRecord:
    """Returns a record of release 0.9.0 with its node, if that can only be one."""
    if record.node or record.claim_uid:
        return record
    owner = next((volume for volume in (request.volume, *request.others) if record.belongs_to(volume)), None)
    if owner and owner.is_per_node:
        return replace(record, node=record.home, is_per_node=True)
    has_stayed = len(request.copies) == 1 or (owner and owner.only_node == record.home)
    return replace(record, node=record.home) if has_stayed else record


def _record(volume: PathVolume, home: str, *, node: str) -> VolumeRecord:
    return VolumeRecord(
        name=volume.name, uid=volume.uid, path=volume.path, home=home, node=node, is_per_node=volume.is_per_node
    )
