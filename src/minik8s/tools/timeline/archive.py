"""Keeps the versions of objects in files of the cluster's directory, after the store has compacted them.

`minik8s up` starts a periodic task that adds all versions since the last time. Files are complete or missing. When they
exceed the limit, the oldest are deleted. Only the owner of the cluster can read them, as they contain Secrets.
"""

import contextlib
import gzip
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import msgspec

from minik8s.cluster.clients.revisions import ObjectVersion, ObjectVersionRange
from minik8s.kit.linux.durable_files import write_private_file

FORMAT = 1  # of the files. Those of other formats are left alone.
# For example, 00000000000000000120-00000000000000000450-00000000000000000000.1.jsonl.gz
_FILE_NAME = re.compile(rf"(?P<after>\d{{20}})-(?P<last>\d{{20}})-(?P<oldest>\d{{20}})\.{FORMAT}\.jsonl\.gz")
_COMPRESSION_LEVEL = 6  # Higher levels take much longer, and save little.
_EXTENDED_BYTES_MAX = 1024 * 1024  # Larger files are not extended, but followed by another one.


class _ArchiveFile(NamedTuple):
    """A file of the archive. Its name contains the range of its revisions, as in ObjectVersionRange."""

    after: int
    last: int
    oldest: int
    path: Path
    size: int


class _ArchiveLine(msgspec.Struct, rename="camel", omit_defaults=True):
    """A version of an object in a file."""

    key: str
    revision: int
    at_ms: float
    value: msgspec.Raw = msgspec.Raw(b"null")
    is_new: bool = False


class ArchivedVersions(msgspec.Struct):
    """Versions of objects, and the times of their revisions."""

    revisions: ObjectVersionRange
    times_ms: dict[int, float]


def archive_directory(directory: Path) -> Path:
    """Return the folder with the old versions of a cluster's objects."""
    return directory / "history"


def last_revision(directory: Path) -> int:
    """Return the last revision that the archive contains, or 0."""
    return max((file.last for file in _archive_files(directory)), default=0)


def add_versions(directory: Path, archived: ArchivedVersions, bytes_max: int) -> None:
    """Add versions to the archive, and delete the oldest ones over the limit. Raises OSError."""
    revisions = archived.revisions
    files = _archive_files(directory)
    archive_directory(directory).mkdir(mode=0o700, exist_ok=True)
    lines = b"".join(_encode_version(version, archived.times_ms[version.revision]) for version in revisions.versions)
    content = gzip.compress(lines, _COMPRESSION_LEVEL) if lines else b""

    if files and _can_extend(files[-1], revisions):
        _extend_file(files[-1], content, last=revisions.last)
    else:
        name = _file_name(after=revisions.after, last=revisions.last, oldest=revisions.oldest)
        write_private_file(archive_directory(directory) / name, content)
    _delete_oldest_files(directory, bytes_max)


def _can_extend(file: _ArchiveFile, revisions: ObjectVersionRange) -> bool:
    """Whether the revisions follow those of a small file without a gap."""
    return not revisions.oldest and file.last == revisions.after and file.size < _EXTENDED_BYTES_MAX


def _extend_file(file: _ArchiveFile, content: bytes, *, last: int) -> None:
    """Replace a file by one that also has `content`. Two gzip streams in a row are a valid gzip file."""
    path = file.path.with_name(_file_name(after=file.after, last=last, oldest=file.oldest))
    write_private_file(path, file.path.read_bytes() + content)
    if path != file.path:
        file.path.unlink()


def _delete_oldest_files(directory: Path, bytes_max: int) -> None:
    files = _archive_files(directory)
    while files and sum(file.size for file in files) > bytes_max:
        files.pop(0).path.unlink()


def _file_name(*, after: int, last: int, oldest: int) -> str:
    return f"{after:020}-{last:020}-{oldest:020}.{FORMAT}.jsonl.gz"


def clear(directory: Path) -> None:
    """Delete all old versions. Raises OSError."""
    for file in _archive_files(directory):
        file.path.unlink(missing_ok=True)


def read(directory: Path) -> Iterator[ArchivedVersions]:
    """Yield the content of each file, in the order of their revisions. Raises OSError."""
    for file in _archive_files(directory):
        with contextlib.suppress(FileNotFoundError):  # It may be deleted meanwhile.
            content = gzip.decompress(file.path.read_bytes())
            lines = [msgspec.json.decode(line, type=_ArchiveLine) for line in content.splitlines()]
            versions = [ObjectVersion(line.key, line.revision, _stored_value(line), line.is_new) for line in lines]
            times_ms = {line.revision: line.at_ms for line in lines}
            yield ArchivedVersions(ObjectVersionRange(versions, file.after, file.last, file.oldest), times_ms)


def join_versions(earlier: Iterable[ObjectVersion], later: ObjectVersionRange) -> list[ObjectVersion]:
    """Return earlier versions with later ones. What happened between them is described by its result. Pure."""
    start = later.oldest or later.after  # `oldest` is 0 unless the store has compacted revisions of the range.
    kept = [version for version in earlier if version.revision <= start]
    if not later.oldest or not kept:
        return [*kept, *later.versions]

    # The store has compacted the revisions up to `start`, so only the state at that revision is known.
    archived_revisions = _revisions_of_existing_objects(kept)
    at_start = {version.key: version for version in later.versions if version.revision <= start}
    last_revisions = {version.key: version.revision for version in kept}
    changed = [
        msgspec.structs.replace(version, follows_gap=True)
        if version.revision > last_revisions.get(key, 0)
        else ObjectVersion(key, start, version.value, follows_gap=True)  # A restore has brought it back.
        for key, version in at_start.items()
        if archived_revisions.get(key) != version.revision
    ]
    deleted = [ObjectVersion(key, start, b"") for key in archived_revisions if key not in at_start]

    until_start = sorted([*kept, *changed, *deleted], key=lambda version: version.revision)
    after_start = [version for version in later.versions if version.revision > start]
    return until_start + after_start


def _revisions_of_existing_objects(versions: Iterable[ObjectVersion]) -> dict[str, int]:
    """Return the last revision of each key whose last version is not a deletion."""
    revisions: dict[str, int] = {}
    for version in versions:
        if version.value:
            revisions[version.key] = version.revision
        else:
            revisions.pop(version.key, None)
    return revisions


def _stored_value(line: _ArchiveLine) -> bytes:
    """Return the value as the store has it. A deletion is empty there, and null in a file."""
    value = bytes(line.value)
    return b"" if value == b"null" else value


def _encode_version(version: ObjectVersion, at_ms: float) -> bytes:
    value = msgspec.Raw(version.value or b"null")
    return msgspec.json.encode(_ArchiveLine(version.key, version.revision, at_ms, value, version.is_new)) + b"\n"


def _archive_files(directory: Path) -> list[_ArchiveFile]:
    """Return the files in the order of their revisions."""
    files = []
    for path in archive_directory(directory).glob("*.gz"):
        if match := _FILE_NAME.fullmatch(path.name):
            files.append(
                _ArchiveFile(
                    after=int(match["after"]),
                    last=int(match["last"]),
                    oldest=int(match["oldest"]),
                    path=path,
                    size=path.stat().st_size,
                )
            )
    return sorted(files)
