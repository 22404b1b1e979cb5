"""Finds the files of a PersistentVolume with a hostPath among the nodes of a machine, as placement_plan.py decides.

The files stay in the volume's home, and all nodes mount them from there. All functions block.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from minik8s.node.kubelet.peer_roots import peer_roots
from minik8s.node.kubelet.volumes import placement_records
from minik8s.node.kubelet.volumes.earlier_placements import EarlierTraces
from minik8s.node.kubelet.volumes.host_path_records import DIRECTORY, HostPathRecords
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.path_locks import locking_path
from minik8s.node.kubelet.volumes.placement_plan import ListAge, PlacementPlan, plan_placement
from minik8s.node.kubelet.volumes.volume_holders import files_on_other_nodes
from minik8s.node.kubelet.volumes.volume_placement import (
    OWN_HOME_PREFIX,
    HostPathCopy,
    MountRequest,
    PathVolume,
    Sharing,
    VolumeRecord,
)
from minik8s.node.kubelet.volumes.volumes_by_path import VolumesByPath, with_real_path

_FOLDER_PREFIX = f"{DIRECTORY}-"
_ROOT_PREFIX = "kubelet-"


class HostPathPlace(msgspec.Struct, frozen=True, kw_only=True):
    """Where a pod gets a hostPath."""

    path: Path
    node: NodeFiles  # whose rules have decided
    is_own_home: bool = False  # The directory was created for a volume, and belongs to no node.
    other_copies: Sequence[Path] = ()  # with further files of the same volume, which the pod does not see
    unclaimed_copies: Sequence[Path] = ()  # with files of no bound volume, while the pod's copy is empty
    copies_of_other_nodes: Sequence[Path] = ()  # of a volume that has files per node
    doubtful_copies: Sequence[Path] = ()  # with files of this volume or of another, from an earlier release
    former_copy: Path | None = None  # the empty one that the pod has had instead, since before an upgrade
    other_volumes: Mapping[PathVolume, Sharing] = {}  # the bound volumes with the same path
    taken_over: Sequence[PathVolume] = ()  # the deleted and released volumes whose files it has just got


class MountingPod(msgspec.Struct, frozen=True, kw_only=True):
    """The pod that asks for a volume."""

    link: Path | None = None  # in its directory; leads to the place that it has had so far
    is_refresh: bool = False
    empty_directory: Path | None = None  # of a pod that empties the volume: what it gets if the volume has no files


def locate_shared(
    own: NodeFiles,
    use: HostPathUse,
    volume: PathVolume,
    listed: VolumesByPath | None,
    pod: MountingPod,
    age: ListAge,
    warn: Callable[[str], None],
) -> HostPathPlace:
    """Returns the place of a volume's hostPath for a pod of the node `own`.

    `listed` are the cluster's volumes; None if the kubelet may not list them. Raises OutdatedListError and
    PathLockedError, after which the caller tries again, and ContainerConfigError or OSError.
    """
    path = use.normalized_path
    if own.kubelet_path(path, use):
        return HostPathPlace(path=own.locate(use, warn), node=own)

    volume = with_real_path(volume)
    if own.is_on_machine(path):
        _warn_of_hidden_files(own, use, volume, warn)
        return replace(place_on_machine(own, volume, listed), path=own.locate(use, warn))

    request, traces = _read_request(own, path, volume, listed, pod, age)
    plan = plan_placement(request, traces, age)
    if plan.is_first and pod.empty_directory:  # It must not empty the files that a first mount would take over.
        pod.empty_directory.mkdir(parents=True, exist_ok=True)
        return HostPathPlace(path=pod.empty_directory, node=own)
    if plan.to_write or plan.to_remove:
        with locking_path(own.root, volume.path):
            request, traces = _read_request(own, path, volume, listed, pod, age)
            request = _with_mounts_of_other_nodes(request, own)
            plan = plan_placement(request, traces, age)
            place = _locate_in_home(own, use, request, plan, warn)
            # The caller refuses a path that is missing, so the volume has no files there to stay with.
            if place.path.is_relative_to(place.node.directory) and place.path.exists():
                _change_records(own, plan, traces)
    else:
        place = _locate_in_home(own, use, request, plan, warn)
    if not place.path.is_relative_to(place.node.directory):
        return replace(place_on_machine(own, volume, listed), path=place.path)
    return replace(place, other_volumes={}) if listed is None else place


def place_on_machine(own: NodeFiles, volume: PathVolume, listed: VolumesByPath | None) -> HostPathPlace:
    """Returns the place of a volume whose path is the machine's. All volumes there share their files."""
    volume = with_real_path(volume)
    other_volumes = {}
    for other in _overlapping(own, volume, listed):
        is_bound = other.claim_uid and not other.is_released
        if is_bound and (volume.path.is_relative_to(other.path) or own.is_on_machine(other.path)):
            other_volumes[other] = Sharing.SHARED
    return HostPathPlace(path=volume.path, node=own, other_volumes=other_volumes)


def _warn_of_hidden_files(own: NodeFiles, use: HostPathUse, volume: PathVolume, warn: Callable[[str], None]) -> None:
    """Warns of the files in other homes that the machine's path hides."""
    path = use.normalized_path
    for home, files in _homes_of_machine(own).items():
        if files == own or not os.path.lexists(files.own_path(path)):
            continue
        is_recorded = bool(placement_records.read_records(files.directory, home, [volume]))
        if home.startswith(OWN_HOME_PREFIX):
            if is_recorded:
                warn(f'The hostPath "{path}" exists on the machine, and hides the files in {files.own_path(path)}')
        elif is_recorded or not volume.has_affinity:
            files.locate(use, warn)  # It records that its files are hidden, and warns of that.


def _read_request(
    own: NodeFiles, path: Path, volume: PathVolume, listed: VolumesByPath | None, pod: MountingPod, age: ListAge
) -> tuple[MountRequest, EarlierTraces]:
    homes = _homes_of_machine(own)
    others = _overlapping(own, volume, listed)
    # An old list only confirms a recorded home, for which the records of deleted volumes do not matter.
    among = None if age.is_current else [volume, *others]
    records: dict[VolumeRecord, float] = {}
    copies = []
    for home, files in homes.items():
        for record, since_s in placement_records.read_records(files.directory, home, among).items():
            if record.path.is_relative_to(volume.path) or volume.path.is_relative_to(record.path):
                records[record] = since_s
        has_files, changed_at_ns = _read_content(files.own_path(path))
        was_used = HostPathRecords(files.root).has("node", path)
        copies.append(HostPathCopy(home=home, has_files=has_files, changed_at_ns=changed_at_ns, was_used=was_used))
    if listed is None:  # Each recorded volume may still exist.
        others = [_recorded_volume(record) for record in records if not record.belongs_to(volume)]

    mounted = pod.link.readlink() if pod.link and pod.link.is_symlink() else None
    request = MountRequest(
        volume=volume,
        node=_name_of(own),
        copies=copies,
        records=list(records),
        others=others,
        mounted_from=next((home for home, files in homes.items() if files.own_path(path) == mounted), ""),
        is_mount=not pod.is_refresh and pod.empty_directory is None,
    )
    recorded_since_s = min([HostPathRecords(own.root).placements_since_s(), *records.values()])
    paths = {volume.path, *(other.path for other in others if other.created_s <= recorded_since_s)}
    marked_homes = {marked: _marked_nodes(homes, marked) for marked in paths}
    return request, EarlierTraces(recorded_since_s=recorded_since_s, marked_homes=marked_homes)


def _with_mounts_of_other_nodes(request: MountRequest, own: NodeFiles) -> MountRequest:
    mounted = files_on_other_nodes(own.root)
    copies = []
    for copy in request.copies:
        home = _files_of(own, copy.home)
        place = Path(os.path.realpath(home.own_path(request.volume.path)))
        # A path of the machine around the cluster's directory, such as `/`, is no volume of that home.
        directory = home.directory.resolve()
        in_home = [files for files in mounted if files.is_relative_to(directory)]
        is_mounted = any(place.is_relative_to(files) or files.is_relative_to(place) for files in in_home)
        copies.append(replace(copy, is_mounted_elsewhere=is_mounted))
    return replace(request, copies=copies)


def _locate_in_home(
    own: NodeFiles, use: HostPathUse, request: MountRequest, plan: PlacementPlan, warn: Callable[[str], None]
) -> HostPathPlace:
    path = use.normalized_path
    placement = plan.placement
    files = _files_of(own, placement.home)
    is_own_home = placement.home.startswith(OWN_HOME_PREFIX)
    if is_own_home:
        _create_in_own_home(files, use, own, is_first=plan.is_first)
    elif not request.volume.has_affinity:
        files = _node_without_disk(_homes_of_machine(own), path) or files

    def places(homes: Sequence[str]) -> list[Path]:
        return [_files_of(own, home).own_path(path) for home in homes]

    has_moved = request.mounted_from not in ("", placement.home)
    taken_over = []
    for record in placement.taken_over:
        released = next(filter(record.belongs_to, request.others), None)
        taken_over.append(released or _recorded_volume(record))
    return HostPathPlace(
        path=files.locate(use, warn),
        node=files,
        is_own_home=is_own_home,
        other_copies=places(placement.diverged),
        unclaimed_copies=places(placement.unclaimed),
        copies_of_other_nodes=places(placement.of_other_nodes),
        doubtful_copies=places(plan.doubtful),
        former_copy=places([request.mounted_from])[0] if has_moved else None,
        other_volumes=plan.sharing,
        taken_over=taken_over,
    )


def _create_in_own_home(home: NodeFiles, use: HostPathUse, node: NodeFiles, *, is_first: bool) -> None:
    """Creates a volume's path in a home that belongs to no node, if the pod's node would create it, or has it."""
    path = use.normalized_path
    type_ = use.type
    if is_first and type_ in ("", "Directory", "File"):
        has_type = node.own_path(path).is_file() if type_ == "File" else node.own_path(path).is_dir()
        if has_type or not type_:
            type_ = f"{type_ or 'Directory'}OrCreate"
    if not home.own_path(path).resolve().is_relative_to(home.directory.resolve()):
        return  # A pod has put a link there.
    if type_ == "DirectoryOrCreate":
        home.create_directory(path)
    elif type_ == "FileOrCreate" and not home.own_path(path).exists():
        (home.create_directory(path.parent) / path.name).touch()


def _change_records(own: NodeFiles, plan: PlacementPlan, traces: EarlierTraces) -> None:
    try:
        for record in plan.to_write:
            placement_records.write_record(_files_of(own, record.home).directory, record, traces.recorded_since_s)
        for record in plan.to_remove:
            placement_records.remove_record(_files_of(own, record.home).directory, record)
    except OSError:
        # On a full disk, a pod must still be able to delete its files. But a new volume would not find them again.
        if plan.is_first:
            raise


def _recorded_volume(record: VolumeRecord) -> PathVolume:
    """Returns what a record says of its volume."""
    return PathVolume(name=record.name, uid=record.uid, path=record.path, claim_uid=record.claim_uid)


def _overlapping(own: NodeFiles, volume: PathVolume, listed: VolumesByPath | None) -> list[PathVolume]:
    """Returns the other volumes that can have the same files. One on the machine around a node's path cannot."""
    overlapping = listed.overlapping(volume) if listed else []
    if own.is_on_machine(volume.path):
        return overlapping
    return [other for other in overlapping if not own.is_on_machine(other.path)]


def _name_of(node: NodeFiles) -> str:
    return node.directory.name.removeprefix(_FOLDER_PREFIX)


def _files_of(own: NodeFiles, home: str) -> NodeFiles:
    """Returns the files of a home. One that was created for a volume is like a node whose kubelet is gone."""
    if home == _name_of(own):
        return own
    directory = own.directory.with_name(_FOLDER_PREFIX + home)
    return replace(own, root=own.root.with_name(_ROOT_PREFIX + home), directory=directory)


def _homes_of_machine(own: NodeFiles) -> dict[str, NodeFiles]:
    """Returns the homes in the order of their names, also those of nodes that the cluster no longer has."""
    names = {_name_of(own)}
    if own.directory.name.startswith(_FOLDER_PREFIX):
        folders = own.directory.parent.glob(f"{_FOLDER_PREFIX}*")
        names.update(folder.name.removeprefix(_FOLDER_PREFIX) for folder in folders)
        names.update(root.name.removeprefix(_ROOT_PREFIX) for root in peer_roots(own.root))
    return {name: _files_of(own, name) for name in sorted(names)}


def _node_without_disk(nodes: Mapping[str, NodeFiles], path: Path) -> NodeFiles | None:
    """Returns a node that knows of files on a disk which is missing. No other copy may stand in for them."""
    for node in nodes.values():
        records = HostPathRecords(node.root)
        has_lost_folder = records.has("node", path) and not node.directory.exists()
        if has_lost_folder or records.has("hidden", path):
            return node
    return None


def _marked_nodes(nodes: Mapping[str, NodeFiles], path: Path) -> list[str]:
    """Returns the nodes among which release 0.8.0 has chosen: those with a mark for the path, or for one around it."""
    for marked_path in (path, *path.parents):
        if marked := [name for name, node in nodes.items() if placement_records.is_marked(node.directory, marked_path)]:
            return marked
    return []


def _read_content(path: Path) -> tuple[bool, int | None]:
    """Returns whether there are files at a path, and when it has changed; None if it does not exist."""
    try:
        status = path.stat()
    except (FileNotFoundError, NotADirectoryError, PermissionError):  # It may be in another volume's private directory.
        return False, None
    try:
        with os.scandir(path) as entries:
            return any(entries), status.st_mtime_ns
    except NotADirectoryError:
        return status.st_size > 0 or not path.is_file(), status.st_mtime_ns
    except PermissionError:  # A database has made its directory private.
        return True, status.st_mtime_ns
