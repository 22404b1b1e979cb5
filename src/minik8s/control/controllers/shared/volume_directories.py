"""The directories behind local volumes: one for each PersistentVolume, below a common root. Used by `local_volumes`."""

import asyncio
from pathlib import Path
from typing import Protocol

from minik8s.kit.linux import durable_files, file_trees
from minik8s.kit.linux.default_acls import drop_default_acl
from minik8s.kit.rootless.files_of_other_users import delete_tree_of_any_owner


class VolumeDirectories(Protocol):
    """The interface for creating and deleting the directories of local volumes, by PersistentVolume name."""

    def path(self, name: str) -> str:
        """Returns the path of a volume's directory, whether or not it exists."""

    async def create(self, name: str) -> None:
        """Creates a volume's directory. An existing one stays as it is. Raises OSError."""

    async def remove(self, name: str) -> None:
        """Deletes a volume's directory with its content. Succeeds if there is none. Raises OSError."""


class LocalVolumeDirectories:
    """Directories on this machine, below a root that only their owner may enter."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def path(self, name: str) -> str:
        # The API allows no slashes and no leading dot in names, so the path stays below the root.
        assert name and "/" not in name and not name.startswith("."), name
        return str(self._root / name)

    async def create(self, name: str) -> None:
        await asyncio.to_thread(self._create_directory, Path(self.path(name)))

    async def remove(self, name: str) -> None:
        await asyncio.to_thread(self._delete_directory, Path(self.path(name)))

    def _delete_directory(self, path: Path) -> None:
        if delete_tree_of_any_owner(path):
            file_trees.delete_tree_or_raise(path)
        if self._root.exists():  # After a power failure it would be back, without a PersistentVolume.
            durable_files.sync_path(self._root)

    def _create_directory(self, path: Path) -> None:
        self._root.mkdir(mode=0o700, parents=True, exist_ok=True)
        drop_default_acl(self._root)
        path.mkdir(exist_ok=True)
        path.chmod(0o777)  # Containers may run as any user.
        for directory in (path, self._root, self._root.parent):  # before a PersistentVolume promises it
            durable_files.sync_path(directory)
