"""Reads the objects of a stopped cluster from the files of its store members, for the decision about a change."""

import json
import shutil
import tempfile
from pathlib import Path
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.encoding import store_values
from minik8s.api.kind import Kind
from minik8s.cluster.directory.cluster import Cluster
from minik8s.store.backups.restore_member_data import read_most_complete_member

_STORED_AS = frozendict(nodes="minions")


class StoppedStore:
    """The keys of the member with the most complete log."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        """Raises StartError if no member has intact data, and OSError."""
        # Opening a log locks and repairs it, which only its member may do.
        with tempfile.TemporaryDirectory(prefix="minik8s-store-") as temporary:
            names = [name for name in cluster.store_names if (directory / name).is_dir()]
            for name in names:
                for part in ("wal", "snap"):
                    if (directory / name / part).is_dir():
                        shutil.copytree(directory / name / part, Path(temporary, name, part))
            _, state = read_most_complete_member({name: Path(temporary, name) for name in names})
        self._keys = state.machine.space.mvcc

    def list_kind(self, kind: Kind[Any]) -> list[Document]:
        """Return all objects of a built-in kind. Raises ValueError if they are encrypted."""
        folder = f"/registry/{_STORED_AS.get(kind.plural, kind.plural)}".encode()
        records, _ = self._keys.range(folder + b"/", folder + b"0")  # "0" follows "/".
        return [json.loads(store_values.decompress(record.value)) for record in records]
