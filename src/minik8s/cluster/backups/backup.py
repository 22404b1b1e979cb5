"""Saves a running cluster in one file, reads the summary of backups, and selects old backups to delete.

    about, record, keys, store[, volumes, disks] ─▶ FILE.part ─▶ verified completely ─▶ FILE

So FILE is always complete. Its mode is 0600, as it gives full access to the cluster.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from importlib import metadata
from pathlib import Path
from typing import BinaryIO

import msgspec

from minik8s.cluster.backups import contents, volumes
from minik8s.cluster.backups.archive import ArchiveError, ArchiveWriter
from minik8s.cluster.backups.contents import BackupMetadata
from minik8s.cluster.clients import store_members
from minik8s.cluster.directory.certificates import AUTHORITIES, ClusterCertificates
from minik8s.cluster.directory.cluster import RECORD, Cluster, ClusterError
from minik8s.kit.time.clock import SystemClock, rfc3339

SUFFIX = ".backup"

Check = Callable[[BinaryIO], tuple[int, int]]
"""Reads a backup of the store, and returns its revision and its number of keys. Raises ValueError if it is damaged."""


class BackupSummary(msgspec.Struct, frozen=True, kw_only=True):
    """The summary of a backup, as `minik8s backup` prints it."""

    cluster: str
    made: str
    revision: int
    keys: int
    has_volumes: bool
    size_bytes: int

    def __str__(self) -> str:
        more = ", volumes" if self.has_volumes else ""
        size = f"{self.size_bytes / 1e6:.1f} MB"
        return f"cluster {self.cluster} as of {self.made}: revision {self.revision}, {self.keys} keys{more}, {size}"


def save_backup(
    cluster: Cluster, directory: Path, file: Path, check: Check, *, passphrase: str = "", has_volumes: bool = False
) -> BackupSummary:
    """Save a cluster. Raises ClusterError, ArchiveError, StoreCallError, VolumesError, and then creates no file."""
    if cluster.store:
        raise ClusterError(f"cluster {cluster.name} uses an external store: back it up with the tools of that store")
    part = file.with_name(f"{file.name}.part")
    try:
        part.unlink(missing_ok=True)
        with os.fdopen(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as target:
            writer = ArchiveWriter(target, passphrase)
            for name, pieces in _backup_archive_entries(cluster, directory, has_volumes=has_volumes):
                writer.add_entry(name, pieces)
            writer.write_end_marker()
            target.flush()
            os.fsync(target.fileno())
        summary = verify_backup(part, check, passphrase)
        part.replace(file)
    except OSError as error:
        raise ClusterError(f"cannot write {file}: {error.strerror or error}") from error
    finally:
        part.unlink(missing_ok=True)
    return summary


def verify_backup(file: Path, check: Check, passphrase: str = "") -> BackupSummary:
    """Read and check a whole backup. Raises ArchiveError, OSError."""
    results: dict[str, tuple[int, int]] = {}
    with file.open("rb") as source:
        read = contents.read_backup_contents(source, passphrase)
        for name, part in read.parts:
            try:
                results[name] = check(part) if name == contents.STORE else (0, 0)
            except ValueError as error:
                raise ArchiveError(f"the store in the backup cannot be read: {error}") from error
        size_bytes = os.fstat(source.fileno()).st_size
    revision, keys = results[contents.STORE]
    return BackupSummary(
        cluster=read.cluster.name,
        made=read.about.made,
        revision=revision,
        keys=keys,
        has_volumes=contents.VOLUMES in results,
        size_bytes=size_bytes,
    )


def backup_file_name(cluster: str, now_s: float) -> str:
    """Return the name of a backup in a directory with several. Names of later ones sort after it."""
    return f"{cluster}-{datetime.fromtimestamp(now_s, UTC):%Y%m%dT%H%M%SZ}{SUFFIX}"


def backups_to_delete(names: Iterable[str], cluster: str, keep: int) -> list[str]:
    """Return the names of backups to delete, so that the newest `keep` remain. Ignores other files."""
    pattern = re.compile(re.escape(cluster) + r"-\d{8}T\d{6}Z" + re.escape(SUFFIX))
    return sorted(name for name in names if pattern.fullmatch(name))[:-keep]


def _backup_archive_entries(
    cluster: Cluster, directory: Path, *, has_volumes: bool
) -> Iterator[tuple[str, Iterable[bytes]]]:
    now = datetime.fromtimestamp(SystemClock().now_s(), UTC)
    about = BackupMetadata(made=rfc3339(now.timestamp()), release=metadata.version("minik8s"))
    yield contents.ABOUT, [msgspec.json.encode(about)]
    yield RECORD, [msgspec.json.encode(cluster)]
    pki = directory / "pki"
    for name in AUTHORITIES:
        yield f"{contents.KEYS}{name}", [(pki / name).read_bytes()]
    identity = ClusterCertificates(cluster, pki).store_client_identity()
    urls = [*cluster.store_urls, *(place.client for place in cluster.others.values())]
    yield contents.STORE, store_members.stream_snapshot(store_members.up_to_date_member_url(urls, identity), identity)
    if has_volumes:
        yield contents.VOLUMES, volumes.stream_volume_archive(directory / "volumes")
        if (directory / "disks").exists():
            yield contents.DISKS, volumes.stream_volume_archive(directory / "disks", are_disks=True)
