"""Records which hostPaths pods have used, so that node_files.py can tell a new path from a disk that has vanished.

    ROOT/host-paths/since        when the records began
    ROOT/host-paths/incomplete   pods ran before that: the cluster was upgraded or restored
    ROOT/host-paths/USE-HASH     an empty file for each use of a path

All methods block.
"""

import hashlib
import math
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from minik8s.kit.linux import durable_files
from minik8s.node.kubelet.peer_roots import peer_roots

DIRECTORY = "host-paths"

PathUse = Literal["machine", "node", "hidden"]
"""What a pod got for a hostPath: the machine's path ("machine"), the node's own one ("node"), or the machine's although
the node has one, too ("hidden")."""


class HostPathRecords(msgspec.Struct, frozen=True):
    """The records of the kubelet with this root directory."""

    root: Path

    def begin(self, now_s: float) -> None:
        """Starts the records, unless they exist. Call it before the kubelet creates its directory `pods`."""
        directory = self.root / DIRECTORY
        with suppress(OSError):  # A kubelet also starts on a full disk. Every volume then counts as older.
            if (self.root / "pods").exists() and not (directory / "since").exists():
                self.mark_incomplete()
            directory.mkdir(exist_ok=True, mode=0o700)
            if not (directory / "since").exists():
                durable_files.replace_file(directory / "since", b"%d" % now_s)

    def mark_incomplete(self) -> None:
        """Records that pods may have used paths which have no record. Raises OSError."""
        for directory in (self.root, self.root / DIRECTORY):
            directory.mkdir(exist_ok=True, mode=0o700)
        durable_files.replace_file(self.root / DIRECTORY / "incomplete", b"")

    def are_incomplete(self) -> bool:
        """Returns whether pods may have used paths of this machine which have no record."""
        return any(file.exists() for file in self._files_of_machine("incomplete"))

    def since_s(self) -> float:
        """Returns the time from which each use on this machine is recorded; infinity if there are no records."""
        times = [math.inf]
        for file in self._files_of_machine("since"):
            with suppress(OSError, ValueError):
                times.append(int(file.read_text()))
        return min(times)

    def add(self, use: PathUse, paths: Iterable[Path]) -> None:
        """Records a use of these paths."""
        files = [self.file_of(use, path) for path in paths]
        if new_files := [file for file in files if not file.exists()]:
            with suppress(OSError):  # A full disk must not keep a pod from a volume on another one.
                for file in new_files:
                    file.touch()
                durable_files.sync_path(self.root / DIRECTORY)

    def has(self, use: PathUse, path: Path) -> bool:
        """Returns whether a use is recorded. For the machine's paths, the records of all its nodes count."""
        name = _file_name(use, path)
        files = self._files_of_machine(name) if use == "machine" else [self.root / DIRECTORY / name]
        return any(file.exists() for file in files)

    def file_of(self, use: PathUse, path: Path) -> Path:
        """Returns the file that records a use on this node."""
        return self.root / DIRECTORY / _file_name(use, path)

    def _files_of_machine(self, name: str) -> list[Path]:
        return [root / DIRECTORY / name for root in (self.root, *peer_roots(self.root))]


def _file_name(use: PathUse, path: Path) -> str:
    return f"{use}-{hashlib.sha256(bytes(path)).hexdigest()}"
