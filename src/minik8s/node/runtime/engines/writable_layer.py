"""Finds the writable layer of a container whose root directory is no overlay."""

from pathlib import Path

from minik8s.kit.linux.tree_usage import MeasuredTree


def files_changed_after(marker: Path, directory: Path) -> list[MeasuredTree]:
    """Selects the files in a directory that changed after the file `marker` was written; none if it does not exist."""
    try:
        return [MeasuredTree(directory, marker.lstat().st_ctime_ns)]
    except OSError:
        return []
