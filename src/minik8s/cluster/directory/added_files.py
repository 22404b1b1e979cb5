"""Saves the user's files in two folders of a cluster from its deletion: static pods' manifests, and files in `pki`.

The folders are renamed, which needs no space on the disk. The next cluster in the directory then starts without them.
"""

import itertools
import os
from pathlib import Path

from minik8s.cluster.directory.certificate_names import is_own_pki_file
from minik8s.cluster.directory.ownership import list_entries


def set_added_files_aside(entry: Path) -> str:
    """Move the user's files out of an entry of a cluster's directory. Returns where they are now, as a sentence; "" if
    there are none. Raises OSError."""
    is_pki = entry.name == "pki"
    if entry.is_symlink() or not (is_pki or entry.name.startswith("kubelet-node-")):
        return ""
    folder = entry if is_pki else entry / "manifests"
    names = [] if folder.is_symlink() or os.path.ismount(folder) or os.path.ismount(entry) else list_entries(folder)
    own = set(filter(is_own_pki_file, names)) if is_pki else set()
    added = [name for name in names if name not in own]
    if not added:
        return ""
    for name in own:
        (folder / name).unlink()
    places = (entry.with_name(f"{folder.name}.kept-{number}") for number in itertools.count(1))
    place = folder.rename(next(place for place in places if not os.path.lexists(place)))
    return f"kept your files of {folder} in {place}: {', '.join(added)}"
