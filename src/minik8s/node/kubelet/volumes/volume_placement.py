"""The rule that decides which directory holds the files of a PersistentVolume with a hostPath. Pure.

Without root, each node of a machine has a directory that stands for its `/` (node_files.py). A volume's *home* is the
directory that has its files: that of a node, or one that was created for the volume. The rule keeps three promises,
which tests/sim/volumes/test_short_histories.py checks:

1. A volume stays with its files. Its record decides, also if it is created again with its name and path.
   As in Kubernetes, a volume that has always been tied to one host has other files if it is created for another.
   One that has no files left starts anew if it is created for one host.
2. Two volumes share files only if they ask for it, or if the other one was last mounted on this node, and has
   not been tied to another host since.
3. While nothing moves or is deleted, each other volume has the directory of its node, as in Kubernetes.

A path within another one counts as the same path. No file is ever moved. shared_host_paths.py reads the directories,
and writes the records. earlier_placements.py supplies the records that earlier releases have not written.
"""

from collections.abc import Iterable, Sequence
from enum import Enum, auto
from itertools import count
from pathlib import Path

import msgspec
from msgspec.structs import replace

OWN_HOME_PREFIX = "volume_"
"""Begins the name of a home that was created for a volume. The name of a node has no underscore."""

_NAME_CHARS_MAX = 100  # of a volume in the name of its home


class PathVolume(msgspec.Struct, frozen=True, kw_only=True):
    """A PersistentVolume whose files are at a path of the nodes."""

    name: str
    uid: str
    path: Path
    created_s: float = 0
    claim_uid: str = ""
    is_released: bool = False  # Its claim is deleted, and it gets no other one by itself.
    allows_several_nodes: bool = False  # by its access modes
    is_for_one_node: bool = True  # Its claim asks for one node, or may do so as far as is known.
    only_node: str = ""  # if its nodeAffinity names one host
    is_per_node: bool = False  # It has a nodeAffinity that can match several nodes.

    @property
    def has_affinity(self) -> bool:
        """Whether it has a nodeAffinity."""
        return bool(self.only_node) or self.is_per_node


class VolumeRecord(msgspec.Struct, frozen=True, kw_only=True):
    """Says that a volume has files in a home. It outlasts the volume, until another one takes these files over."""

    name: str
    uid: str
    path: Path
    home: str
    node: str = ""  # on which these files were last mounted; "": unknown
    claim_uid: str = ""  # of that mount
    is_for_one_node: bool = True  # of that claim
    is_per_node: bool = False  # The files are only for `node`, as the volume had such an affinity from the start.
    only_node: str = ""  # the one host that the volume's affinity has named at each mount of these files

    def belongs_to(self, volume: PathVolume) -> bool:
        """Returns whether it is the record of a volume, or of a deleted one with the same name and path."""
        return self.name == volume.name and self.path == volume.path

    def is_for_host_of(self, volume: PathVolume) -> bool:
        """Returns False if its volume has left these files on one host, and was created again for another."""
        return not volume.only_node or self.only_node in ("", volume.only_node)


class HostPathCopy(msgspec.Struct, frozen=True, kw_only=True):
    """What one home has at the path of a volume."""

    home: str
    has_files: bool = False
    changed_at_ns: int | None = None  # None: it does not exist
    was_used: bool = False  # A pod has had it, so it should exist.
    is_mounted_elsewhere: bool = False  # by a pod on another node than that of the request

    @property
    def exists(self) -> bool:
        """Whether the home has the path."""
        return self.changed_at_ns is not None

    @property
    def has_vanished(self) -> bool:
        """Whether it can be on a disk that is missing."""
        return self.was_used and not self.exists


class MountRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A pod that needs a volume, and what the machine and the API have at its path."""

    volume: PathVolume
    node: str  # of the pod
    copies: Sequence[HostPathCopy]  # one for each home that the machine has, in the order of their names
    records: Sequence[VolumeRecord] = ()  # those with an overlapping path
    others: Sequence[PathVolume] = ()  # the other volumes with an overlapping path
    mounted_from: str = ""  # the home that the pod has had so far
    is_mount: bool = True  # False for the refresh of a running pod, and for the pod that empties the volume


class Placement(msgspec.Struct, frozen=True, kw_only=True):
    """The home that a pod gets."""

    home: str
    records: Sequence[VolumeRecord]  # all that the volume has from now on
    taken_over: Sequence[VolumeRecord] = ()  # of deleted or released volumes, whose files the volume gets
    replaced: Sequence[VolumeRecord] = ()  # of such volumes with the very same path; they lose their files
    diverged: Sequence[str] = ()  # homes with further files of the volume, which the pod does not see
    of_other_nodes: Sequence[str] = ()  # homes of a volume with files per node, when a further node mounts it
    unclaimed: Sequence[str] = ()  # homes with files of no volume, while the pod's copy is empty


class Sharing(Enum):
    """Whether two volumes with the same path have the same files."""

    SHARED = auto()
    APART = auto()
    UNDECIDED = auto()  # No pod has mounted the other volume yet.


def place_volume(request: MountRequest) -> Placement:
    """Returns the home for a pod, and the records of its volume."""
    if usable := usable_records(request):
        return _confirm_home(request, usable)

    volume = request.volume
    home = _first_home(request)
    record = VolumeRecord(
        name=volume.name,
        uid=volume.uid,
        path=volume.path,
        home=home,
        node=request.node,
        is_per_node=volume.is_per_node,
        only_node=volume.only_node,
    )
    earlier = records_of(volume, request.records)
    left = [record for record in left_behind(request) if record.home == home]
    return Placement(
        home=home,
        records=[_with_claim(record, volume) for record in (*earlier, record)],
        taken_over=left if home in _homes_with_files(request) else [],
        replaced=[record for record in left if record.path == volume.path],
        of_other_nodes=[record.home for record in earlier],
        unclaimed=_unclaimed_homes(request, home),
    )


def without_emptied_homes(request: MountRequest) -> MountRequest:
    """Leaves out the records of a volume that was emptied, deleted, and created again for one host.

    They have no files to keep, and could only make it share a directory with a volume on another host.
    """
    if not request.volume.only_node or request.mounted_from:
        return request
    emptied = [copy.home for copy in request.copies if copy.exists and not copy.has_files]
    former = [record for record in records_of(request.volume, request.records) if record.uid != request.volume.uid]
    void = [record for record in former if record.home in emptied]
    return replace(request, records=[record for record in request.records if record not in void])


def usable_records(request: MountRequest) -> list[VolumeRecord]:
    """Returns the records of the volume that apply on the pod's node. Without one, it is the volume's first mount."""
    records = records_of(request.volume, request.records)
    if _keeps_files_per_node(request):
        return [record for record in records if record.node == request.node]
    return [record for record in records if record.is_for_host_of(request.volume)]


def records_of(volume: PathVolume, records: Iterable[VolumeRecord]) -> list[VolumeRecord]:
    """Returns the records of one volume."""
    return [record for record in records if record.belongs_to(volume)]


def left_behind(request: MountRequest) -> list[VolumeRecord]:
    """Returns the records of deleted and released volumes."""
    living = [request.volume, *(other for other in request.others if not other.is_released)]
    return [record for record in request.records if not any(map(record.belongs_to, living))]


def bound_others(request: MountRequest) -> list[PathVolume]:
    """Returns the other volumes that have a claim, with what their records say of that claim."""
    bound = [other for other in request.others if other.claim_uid and not other.is_released]
    return [_with_recorded_claim(other, request.records) for other in bound]


def rivals(request: MountRequest) -> list[PathVolume]:
    """Returns the other bound volumes that must not get this one's files from another node."""
    return [other for other in bound_others(request) if not _share_on_all_nodes(request.volume, other)]


def ask_to_share(volume: PathVolume, other: PathVolume) -> bool:
    """Returns whether the access modes of two volumes with the same path say that they are meant to share files."""
    if volume.is_for_one_node and other.is_for_one_node:
        return False
    return volume.allows_several_nodes and other.allows_several_nodes


def sharing_with(other: PathVolume, home: str, records: Iterable[VolumeRecord]) -> Sharing:
    """Returns whether another volume has its files in a home."""
    homes = [record.home for record in records_of(other, records) if record.is_for_host_of(other)]
    if not homes:
        return Sharing.UNDECIDED
    return Sharing.SHARED if home in homes else Sharing.APART


def choose_copy(copies: Sequence[HostPathCopy], preferred: str) -> HostPathCopy:
    """Returns the copy for a pod, if each of these can be the volume's. `preferred` is the home of the pod's node."""
    preferred_first = sorted(copies, key=lambda copy: copy.home != preferred)
    if with_files := [copy for copy in preferred_first if copy.has_files]:
        return with_files[0]
    if vanished := [copy for copy in copies if copy.has_vanished]:
        return vanished[0]  # The rules of its node decide whether the path is created again.
    # A volume stays where it is when its pods delete their last file.
    return max(preferred_first, key=lambda copy: copy.changed_at_ns or 0)


def _confirm_home(request: MountRequest, usable: Sequence[VolumeRecord]) -> Placement:
    """Places a volume by its records. It has several if nodes have had files of their own for it."""
    homes = [record.home for record in usable]
    copies = [copy for copy in request.copies if copy.home in homes]
    of_node = next((record.home for record in usable if record.is_per_node and record.node == request.node), "")
    in_use = [copy for copy in copies if copy.home == request.mounted_from and copy.has_files]
    chosen = choose_copy(in_use or copies, of_node or request.node)

    given_up = [copy.home for copy in copies if copy != chosen and not copy.exists]  # The user has renamed them.
    # A volume that was created again without its affinity follows its only files from now on.
    has_files_per_node = request.volume.is_per_node or len(usable) > 1
    records = []
    for record in records_of(request.volume, request.records):
        if record.home == chosen.home and (request.is_mount or not record.node):
            record = replace(record, node=request.node, is_per_node=has_files_per_node and record.home == of_node)
            if not request.volume.only_node:
                record = replace(record, only_node="")
        if record.home not in given_up:
            records.append(_with_claim(record, request.volume))
    return Placement(
        home=chosen.home,
        records=records,
        diverged=[copy.home for copy in copies if copy.has_files and copy != chosen],
        unclaimed=_unclaimed_homes(request, chosen.home),
    )


def _first_home(request: MountRequest) -> str:
    """Returns the first home that the volume wants, and that has no files of a volume which it must not share."""
    wanted = []
    barred = {record.home for record in records_of(request.volume, request.records)}  # those for its other nodes
    # A short visit on this node, as of a backup job, must not lead a new volume to a database that runs on another.
    mounted_elsewhere = {copy.home for copy in request.copies if copy.is_mounted_elsewhere}
    host = request.volume.only_node or request.node
    for other in request.others:
        for record in () if other.is_released else records_of(other, request.records):
            is_asked = _share_on_all_nodes(request.volume, _with_recorded_claim(other, [record]))
            is_here = record.node == request.node and record.home not in mounted_elsewhere
            is_leaving = other.only_node not in ("", host) and record.is_for_host_of(other)
            if is_asked or (is_here and not is_leaving):
                wanted.append(record.home)
            else:
                barred.add(record.home)
    wanted += _homes_left_behind(request)
    wanted += _homes_with_unrecorded_files(request)
    wanted.append(request.node)
    return next((home for home in wanted if home not in barred), "") or _new_home(request)


def _homes_left_behind(request: MountRequest) -> list[str]:
    """Returns the homes in which deleted and released volumes have left files, those of the pod's node first."""
    with_data = [copy.home for copy in request.copies if copy.has_files or copy.has_vanished]
    records = [record for record in left_behind(request) if record.home in with_data]
    if request.volume.has_affinity:
        records = [record for record in records if record.node == request.node]
    records.sort(key=lambda record: (record.node != request.node, record.home != request.node))
    return [record.home for record in records]


def _homes_with_unrecorded_files(request: MountRequest) -> list[str]:
    """Returns the home in which a pod's own hostPath has prepared files for the only volume at this path, if any."""
    copies = [copy for copy in request.copies if copy.has_files or copy.has_vanished]
    if not copies or request.volume.has_affinity or rivals(request):
        return []
    return [choose_copy(copies, request.node).home]


def _new_home(request: MountRequest) -> str:
    """Returns a home for the volume alone. It can be one that a refused mount has left without the path."""
    homes = {copy.home for copy in request.copies if copy.exists} | {record.home for record in request.records}
    names = (f"{OWN_HOME_PREFIX}{request.volume.name[:_NAME_CHARS_MAX]}_{number}" for number in count(1))
    return next(name for name in names if name not in homes)


def _unclaimed_homes(request: MountRequest, home: str) -> list[str]:
    with_files = _homes_with_files(request)
    if home in with_files or _keeps_files_per_node(request):
        return []
    left = left_behind(request)
    claimed = {record.home for record in request.records if record not in left}
    return [other for other in with_files if other not in claimed]


def _homes_with_files(request: MountRequest) -> list[str]:
    return [copy.home for copy in request.copies if copy.has_files]


def _keeps_files_per_node(request: MountRequest) -> bool:
    records = records_of(request.volume, request.records)
    return request.volume.is_per_node and all(record.is_per_node for record in records)


def _share_on_all_nodes(volume: PathVolume, other: PathVolume) -> bool:
    return ask_to_share(volume, other) and not volume.has_affinity and not other.has_affinity


def _with_claim(record: VolumeRecord, volume: PathVolume) -> VolumeRecord:
    return replace(record, uid=volume.uid, claim_uid=volume.claim_uid, is_for_one_node=volume.is_for_one_node)


def _with_recorded_claim(volume: PathVolume, records: Iterable[VolumeRecord]) -> PathVolume:
    """A kubelet may not read the claims of other nodes' pods, so a mount records what its claim asks for."""
    for record in records_of(volume, records):
        if record.claim_uid and record.claim_uid == volume.claim_uid:
            return replace(volume, is_for_one_node=record.is_for_one_node)
    return volume
