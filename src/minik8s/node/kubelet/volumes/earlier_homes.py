"""Finds the files of a PersistentVolume that releases 0.8.0 to 0.10.0 have placed. Their records are only read.

    VOLUMES/host-paths-HOME/.volumes/HASH.json         a volume whose files are in this folder, whatever its pod's node
    VOLUMES/host-paths-NODE/.persistent-volumes/HASH   of release 0.8.0: all volumes with a path are in this folder
    CLUSTER/kubelet-NODE/host-paths/placements         when the records of the first kind began

HOME is a node, or was created for one volume. All functions block.
"""

import hashlib
import math
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import PersistentVolume
from minik8s.api.volumes.host_path_ties import HOST_KEYS, UNRECORDED
from minik8s.api.volumes.volume_matching import get_annotation
from minik8s.kit.linux.node_mounts import overlap
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes.node_files import FOLDER_PREFIX, NodeFiles, has_files

FORMAT = 2


class VolumeRecord(msgspec.Struct, frozen=True, kw_only=True):
    """Says that a volume has files in a folder. It outlasts the volume. Release 0.9.0 wrote the first four fields."""

    format: int
    name: str = ""
    uid: str = ""
    path: str = ""
    node: str = ""  # of its last mount
    is_per_node: bool = False  # The files are only for `node`, as the volume's nodeAffinity allowed several nodes.
    only_node: str = ""  # the one host that the volume's nodeAffinity has always named
    recorded_since_s: int | None = None


class VolumeIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """What the records are compared with."""

    name: str
    uid: str = ""
    only_node: str = ""  # if its nodeAffinity names one host
    is_per_node: bool = False  # It has any other nodeAffinity.
    is_unrecorded: bool = False  # It may have been mounted before there were records.

    @classmethod
    def of(cls, volume: PersistentVolume) -> VolumeIdentity:
        """Returns the identity of a volume of the API."""
        only_node = _only_node(volume) if volume.spec.hostPath else ""
        return cls(
            name=volume.metadata.name,
            uid=volume.metadata.uid,
            only_node=only_node,
            is_per_node=volume.spec.nodeAffinity is not None and not only_node,
            is_unrecorded=bool(get_annotation(volume, UNRECORDED)),
        )


def files_of_volume(own: NodeFiles, volume: VolumeIdentity, path: Path, in_use: Path | None = None) -> NodeFiles:
    """Returns the files among which a volume's path is: `own`, unless an earlier release has placed it elsewhere.

    `in_use` is the directory that the pod has had so far. Raises ContainerConfigError or OSError.
    """
    path = Path(os.path.realpath(path))
    folders = [own.directory, *own.other_directories()]
    records = read_records(folders)
    homes = _recorded_homes(records, volume, path, _home_name(own.directory))
    if not homes and volume.is_unrecorded and not (volume.only_node or volume.is_per_node):
        homes = marked_folders(folders, path)
    if not homes:
        if not volume.is_unrecorded:
            _check_has_no_other_volume(records, own.directory, volume, path)
        return own

    def preference(folder: Path) -> tuple[bool, bool, bool]:
        place = folder / path.relative_to("/")
        return has_files(place), place == in_use, folder == own.directory

    folder = max(homes, key=preference)
    if folder == own.directory:
        return own
    return msgspec.structs.replace(own, root=own.root.with_name(f"kubelet-{_home_name(folder)}"), directory=folder)


def read_records(folders: Iterable[Path]) -> dict[Path, VolumeRecord]:
    """Returns the records in these folders by their files. Raises ContainerConfigError or OSError."""
    records = {}
    for folder in folders:
        for file in sorted(folder.glob(".volumes/*.json")):
            with suppress(FileNotFoundError, msgspec.DecodeError):  # These releases have ignored such a file, too.
                records[file] = record = msgspec.json.decode(file.read_bytes(), type=VolumeRecord)
                if record.format > FORMAT:
                    raise ContainerConfigError(
                        f"{file} has the format {record.format}: install the release that wrote it"
                    )
    return records


def folder_of(record_file: Path) -> Path:
    """Returns the folder whose files a record is about."""
    return record_file.parent.parent


def marked_folders(folders: Sequence[Path], path: Path) -> list[Path]:
    """Returns the folders among which release 0.8.0 has chosen: those with a mark for a real path, or one around it."""
    for marked_path in (path, *path.parents):
        mark = f".persistent-volumes/{hashlib.sha256(bytes(marked_path)).hexdigest()}"
        if marked := [folder for folder in folders if (folder / mark).exists()]:
            return marked
    return []


def recorded_since_s(cluster_directory: Path, records: Iterable[VolumeRecord]) -> float:
    """Returns the time after which no volume was mounted without a record; infinity if there is none."""
    times = [math.inf, *(record.recorded_since_s for record in records if record.recorded_since_s is not None)]
    for file in cluster_directory.glob("kubelet-node-*/host-paths/placements"):
        with suppress(OSError, ValueError):
            times.append(int(file.read_text()))
    return min(times)


def _recorded_homes(records: dict[Path, VolumeRecord], volume: VolumeIdentity, path: Path, node: str) -> list[Path]:
    """Returns the folders that have files of a volume for a pod on this node."""
    own = {file: record for file, record in records.items() if (record.name, Path(record.path)) == (volume.name, path)}
    if not own and volume.uid:  # A volume's path is immutable, so a link on its way has changed.
        own = {file: record for file, record in records.items() if record.uid == volume.uid}
    if any(record.uid == volume.uid for record in own.values()):
        # Release 0.9.0 has kept the record of a deleted volume whose name has since got other files.
        own = {file: record for file, record in own.items() if record.node or record.uid == volume.uid}
    if volume.is_per_node and all(record.is_per_node or not record.node for record in own.values()):
        return [folder_of(file) for file, record in own.items() if (record.node or _home_name(folder_of(file))) == node]
    usable = [
        file for file, record in own.items() if not volume.only_node or record.only_node in ("", volume.only_node)
    ]
    of_node = [file for file in usable if own[file].is_per_node and own[file].node == node]
    return [folder_of(file) for file in of_node or usable]


def _check_has_no_other_volume(
    records: dict[Path, VolumeRecord], folder: Path, volume: VolumeIdentity, path: Path
) -> None:
    """The pods of a recorded volume can run on any node, so they do not expect to share it with this node's."""
    for file, record in records.items():
        if folder_of(file) == folder and record.name != volume.name and overlap(path, Path(record.path)):
            raise ContainerConfigError(
                f'an earlier release has given "{record.path}" on this node to the volume "{record.name}". Choose '
                f"another path. Or, if that volume is deleted and this one shall have its files, delete {file}"
            )


def _home_name(folder: Path) -> str:
    return folder.name.removeprefix(FOLDER_PREFIX)


def _only_node(volume: PersistentVolume) -> str:
    """Returns the host that each term of a volume's nodeAffinity names; "" if it has none, or can match several."""
    affinity = volume.spec.nodeAffinity
    hosts = set()
    for term in affinity.required.nodeSelectorTerms if affinity and affinity.required else ():
        host = ""
        for requirement in [*(term.matchExpressions or []), *(term.matchFields or [])]:
            values = requirement.values or []
            if requirement.key in HOST_KEYS and requirement.operator == "In" and len(values) == 1:
                host = values[0]
        hosts.add(host)
    return hosts.pop() if len(hosts) == 1 else ""
