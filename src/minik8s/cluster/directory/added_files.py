"""Keeps the user's files in two folders of a cluster: static pods' manifests, and files in `pki`.

A deletion renames the folders, which needs no space on the disk. The next cluster in the directory then starts without
them. Backups contain only the manifests, as `pki` may have the key that encrypts the backup's Secrets.
"""

import itertools
import os
import re
from pathlib import Path

from minik8s.cluster.directory.certificate_names import is_own_pki_file
from minik8s.cluster.directory.ownership import list_entries

_FOLDER = re.compile(r"pki/|kubelet-node-[0-9]+/manifests/")


def is_added_file_name(name: str) -> bool:
    """Whether a path, relative to a cluster's directory, is in one of the two folders and does not lead out of it."""
    return bool(_FOLDER.match(name)) and "\0" not in name and {"", ".", ".."}.isdisjoint(name.split("/"))


def list_manifests(directory: Path) -> list[str]:
    """Return the manifests that kubelets read, relative to a cluster's directory.

    A link to a file counts as that file. Raises OSError.
    """
    paths = []
    for entry in list_entries(directory):
        folder = directory / entry / "manifests"
        if _FOLDER.fullmatch(f"{entry}/manifests/"):
            paths += [folder / name for name in list_entries(folder) if not name.startswith(".")]
    return [str(path.relative_to(directory)) for path in paths if path.is_file()]


def set_added_files_aside(entry: Path) -> str:
    """Move the user's files out of an entry of a cluster's directory. Returns where they are now, as a sentence; "" if
    there are none. Raises OSError."""
    is_pki = entry.name == "pki"
    if entry.is_symlink() or not (is_pki or entry.name.startswith("kubelet-node-")):
        return ""
    folder = entry if is_pki else entry / "manifests"
    if folder.is_symlink() or os.path.ismount(folder) or os.path.ismount(entry):
        return ""
    names = list_entries(folder)
    generated = {name for name in names if is_pki and is_own_pki_file(name)}
    added = [name for name in names if name not in generated]
    if not added:
        return ""

    for name in generated:
        (folder / name).unlink()
    candidates = (entry.with_name(f"{folder.name}.kept-{number}") for number in itertools.count(1))
    target = next(path for path in candidates if not os.path.lexists(path))
    folder.rename(target)
    return f"kept your files of {folder} in {target}: {', '.join(added)}"
