"""Records which PersistentVolumes have their files in a home, for shared_host_paths.py.

    VOLUMES/host-paths-HOME/.volumes/HASH              a volume with its path and its last mount, as JSON
    VOLUMES/host-paths-NODE/.persistent-volumes/HASH   an empty file of release 0.8.0: some volume may have used a path

The records are beside the files, so that they are part of backups, and outlast the node. A record also outlasts its
volume, so that a volume which is created again finds its files. All functions block.
"""

import hashlib
import math
import os
from collections.abc import Iterable
from pathlib import Path

import msgspec

from minik8s.kit.linux import durable_files
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes.volume_placement import OWN_HOME_PREFIX, PathVolume, VolumeRecord

FORMAT = 2
"""Only a home that was created for a volume needs it. Release 0.9.0 would take that for the directory of a node."""

_FORMAT_OF_NODES = 1
_RECORDS = ".volumes"
_MARKS = ".persistent-volumes"


class _StoredRecord(msgspec.Struct, kw_only=True):
    """Release 0.9.0 writes the first four fields, and ignores the others."""

    format: int
    name: str = ""
    uid: str = ""
    path: str = ""
    node: str = ""
    claim_uid: str = ""
    is_for_one_node: bool = True
    is_per_node: bool = False
    only_node: str = ""
    recorded_since_s: int | None = None  # A backup has no other note of when the cluster's records began.


def read_records(directory: Path, home: str, among: Iterable[PathVolume] | None = None) -> dict[VolumeRecord, float]:
    """Returns the records in the directory of a home. Raises ContainerConfigError or OSError.

    Each comes with the time at which the records of its cluster began, or infinity. With `among`, it reads only the
    records with the names and paths of these volumes.
    """
    if among is None:
        files = sorted((directory / _RECORDS).glob("*.json"))
    else:
        files = [_record_file(directory, volume) for volume in among]
    records = {}
    for file in files:
        try:
            stored = msgspec.json.decode(file.read_bytes(), type=_StoredRecord)
        except (FileNotFoundError, msgspec.DecodeError):
            continue  # Its volume is then placed as if it were mounted for the first time.
        if stored.format > FORMAT:
            raise ContainerConfigError(f"{file} has the format {stored.format}: install the release that wrote it")
        record = VolumeRecord(
            name=stored.name,
            uid=stored.uid,
            path=Path(stored.path),
            home=home,
            node=stored.node,
            claim_uid=stored.claim_uid,
            is_for_one_node=stored.is_for_one_node,
            is_per_node=stored.is_per_node,
            only_node=stored.only_node,
        )
        records[record] = math.inf if stored.recorded_since_s is None else stored.recorded_since_s
    return records


def write_record(directory: Path, record: VolumeRecord, recorded_since_s: float) -> None:
    """Records that a volume has files in the directory of a home. Raises OSError."""
    stored = _StoredRecord(
        format=FORMAT if record.home.startswith(OWN_HOME_PREFIX) else _FORMAT_OF_NODES,
        name=record.name,
        uid=record.uid,
        path=str(record.path),
        node=record.node,
        claim_uid=record.claim_uid,
        is_for_one_node=record.is_for_one_node,
        is_per_node=record.is_per_node,
        only_node=record.only_node,
        recorded_since_s=None if math.isinf(recorded_since_s) else int(recorded_since_s),
    )
    (directory / _RECORDS).mkdir(exist_ok=True)
    durable_files.replace_file(_record_file(directory, record), msgspec.json.encode(stored))
    durable_files.sync_path(directory)


def remove_record(directory: Path, record: VolumeRecord) -> None:
    """Records that a volume has no files in the directory of a home. Raises OSError."""
    _record_file(directory, record).unlink(missing_ok=True)
    durable_files.sync_path(directory / _RECORDS)


def is_marked(directory: Path, path: Path) -> bool:
    """Returns whether release 0.8.0 has marked a path in a node's directory."""
    return (directory / _MARKS / hashlib.sha256(os.fsencode(path)).hexdigest()).exists()


def _record_file(directory: Path, volume: PathVolume | VolumeRecord) -> Path:
    digest = hashlib.sha256(os.fsencode(f"{volume.name}:{volume.path}")).hexdigest()
    return directory / _RECORDS / f"{digest}.json"
