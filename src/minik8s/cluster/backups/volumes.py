"""Saves the volumes of a cluster in a tar archive, and restores them.

A process with the rights of the cluster's root does this, as containers create files of other users. In the archive
that root is user 0. Pods may write meanwhile: a file that shrinks is filled with zeros, and a deleted file is omitted.
Disks are copied at one moment, as their file systems would otherwise be damaged.
"""

import os
import subprocess
import sys
import tarfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any, Protocol, cast

from minik8s.cluster.backups import sparse_tar
from minik8s.kit.process.python_command import PYTHON
from minik8s.kit.rootless import probe_user_namespaces, run_as_namespace_root
from minik8s.node.disks import volume_store

_LINE = "import pathlib, sys; from minik8s.cluster.backups import volumes; volumes.{}(pathlib.Path(sys.argv[1]))"

Still = Callable[[Path], AbstractContextManager[Path]]
"""Returns a path to read instead of a file that others may change."""


class VolumesError(Exception):
    """Volumes cannot be saved or restored. The message contains the reason."""


class TarSource(Protocol):
    """The interface of a file from which a tar archive is read."""

    def read(self, count: int = -1) -> bytes:
        """Read bytes, as from a file."""


def stream_volume_archive(root: Path, *, are_disks: bool = False) -> Iterator[bytes]:
    """Yield a tar archive of everything below `root`. Raises VolumesError, OSError."""
    with _start_tar_process(
        "pack_disks" if are_disks else "pack", root, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        assert process.stdout and process.stderr
        while piece := process.stdout.read(sparse_tar.PIECE_BYTES):
            yield piece
        _check_exit_code(process.stderr.read(), process.wait(), root)


def restore_volumes(source: TarSource, root: Path) -> None:
    """Restore volumes from a tar archive. Raises VolumesError, OSError."""
    root.mkdir(mode=0o700, parents=True)
    with _start_tar_process("extract", root, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdin and process.stderr
        try:
            while piece := source.read(sparse_tar.PIECE_BYTES):
                process.stdin.write(piece)
            process.stdin.close()
        except BrokenPipeError:
            pass  # The process reports the reason.
        _check_exit_code(process.stderr.read(), process.wait(), root)


def pack(root: Path, still: Still = nullcontext) -> None:
    """Write a tar archive of `root` to standard output."""
    how: dict[str, Any] = {
        "format": tarfile.PAX_FORMAT,
        "tarinfo": sparse_tar.SparseFile,
        "copybufsize": sparse_tar.PIECE_BYTES,
    }
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|", **how) as archive:
        _add_path_to_archive(archive, root, root, still)


def pack_disks(root: Path) -> None:
    """Write a tar archive of volumes of the driver `disks` to standard output."""
    pack(root, volume_store.consistent_disk_copy)


def extract(root: Path) -> None:
    """Extract a tar archive from standard input."""
    with tarfile.open(fileobj=sys.stdin.buffer, mode="r|") as archive:
        # Newer versions of Python would change modes and owners. Older ones have no such filters.
        archive.extraction_filter = lambda member, path: member
        archive.extractall(root, _safe_archive_members(archive, root.resolve()), numeric_owner=True)  # noqa: S202


def _start_tar_process(what: str, root: Path, **options: Any) -> "subprocess.Popen[bytes]":
    line = [*PYTHON, "-c", _LINE.format(what), str(root)]
    has_users = os.getuid() != 0 and not probe_user_namespaces.unavailable_reason()
    return run_as_namespace_root.start(line, **options) if has_users else subprocess.Popen(line, **options)


def _check_exit_code(stderr: bytes, code: int, root: Path) -> None:
    if code:
        last = stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise VolumesError(f"the volumes in {root}: {last or f'exit code {code}'}")


def _add_path_to_archive(archive: tarfile.TarFile, path: Path, root: Path, still: Still) -> None:
    """Add a file, or a directory with its content, with its path below `root` as name."""
    try:
        member = archive.gettarinfo(str(path), arcname=str(path.relative_to(root)))
        if member is None:
            return  # a socket
        if os.getuid():  # Without root there is only one user.
            member.uid = member.gid = 0
        if member.isreg():
            with still(path) as source, source.open("rb") as file:
                member.size = os.fstat(file.fileno()).st_size  # A disk may have grown meanwhile.
                sparse_tar.add_sparse_file(archive, cast(sparse_tar.SparseFile, member), file)
        elif path != root:
            archive.addfile(member)
        inner = sorted(path.iterdir()) if member.isdir() else []
    except FileNotFoundError:
        return
    for child in inner:
        _add_path_to_archive(archive, child, root, still)


def _safe_archive_members(archive: tarfile.TarFile, root: Path) -> Iterator[tarfile.TarInfo]:
    """Yield the members that are below `root`, with links resolved. Devices are omitted, except whiteouts of overlay
    file systems."""
    for member in archive:
        names = [member.name, member.linkname] if member.islnk() else [member.name]
        # A symbolic link in the last part is replaced, not followed. Links in the directories above are followed.
        if not all((root / name).parent.resolve().is_relative_to(root) and Path(name).name != ".." for name in names):
            raise tarfile.ExtractError(f"{member.name!r} would be extracted outside of the volumes")
        # Images that a pod unpacked into its volume contain devices. Device 0:0 marks a deleted file.
        is_mark = member.ischr() and member.devmajor == member.devminor == 0
        if is_mark or not member.isdev() or member.isfifo():
            yield member
