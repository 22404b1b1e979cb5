"""Decides where a hostPath is: on the machine, or among the files that the node has for itself.

The directories of the kubelet, such as /var/log/pods, are always the node's. For a node of a cluster, node_isolation.py
decides the rest. A kubelet that is started by hand or by `join` is the machine's node, but may run without root, while
charts expect that it can create any path. For it, the first rule that applies decides:

1. A path that exists on the machine is the machine's.
2. A path that exists among the node's files is the node's.
3. A path that may be on a disk which has vanished is refused.
4. A new path is created on the machine if the user may do that, and otherwise among the node's files.

All functions block.
"""

import hashlib
import os
import shlex
import stat
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec

from minik8s.kit.linux import durable_files
from minik8s.kit.linux.node_mounts import NodeMount, normalized_path
from minik8s.node.kubelet.logs import log_links
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes import host_path_records, owned_paths
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation, is_usual_directory, usual_directories_for
from minik8s.node.kubelet.volumes.plugin_paths import path_on_node

FOLDER_PREFIX = f"{host_path_records.DIRECTORY}-"
"""With the name of a node, its `directory` among the cluster's volumes."""

_ROOT = Path("/")
_CREATING_TYPES = ("", "DirectoryOrCreate", "FileOrCreate")
_MACHINE_ID = Path("/etc/machine-id")
_DOCKER_LOGS = Path("/var/lib/docker/containers")
# They are older than any node. A pod that mounts their parent can create a directory in their place.
_SYSTEM_LINKS = ("/bin", "/lib", "/lib64", "/sbin", "/var/lock", "/var/run")
_REMOVABLE_MEDIA = ("/media", "/run/media")  # Their mount points vanish with the disks.
# With an empty directory in their place, a driver would start, and silently miss its devices or volumes.
_PODS = Path("/var/lib/kubelet/pods")
_MACHINE_ONLY_PATHS = ("/dev", "/proc", "/sys", str(_PODS))


class HostPathUse(msgspec.Struct, frozen=True, kw_only=True):
    """A hostPath of a pod or of a PersistentVolume, and what the API knows of its past."""

    path: str
    type: str = ""
    volume_created_s: float | None = None  # of the PersistentVolume; None: the hostPath is in the pod itself
    was_mounted: bool = False  # A container of the pod has already run with it.

    @property
    def normalized_path(self) -> Path:
        """The absolute path without `.` and `..`."""
        return normalized_path(self.path)

    @property
    def must_last(self) -> bool:
        """Whether the path is created only once. Other volumes ask for a new directory whenever theirs is missing."""
        return self.volume_created_s is not None and not self.type


class NodeFiles(msgspec.Struct, frozen=True):
    """The files of the node whose kubelet has the directory `root`. `directory` stands for the node's `/`."""

    root: Path
    directory: Path
    isolation: NodeIsolation | None = None  # None: the node has every path that the machine has

    def locate(self, use: HostPathUse, warn: Callable[[str], None]) -> Path:
        """Returns where a hostPath is; the caller checks its type. Raises ContainerConfigError or OSError."""
        path = use.normalized_path
        if kubelet_path := self.kubelet_path(path, use):
            return kubelet_path
        if self.isolation:
            return self._locate_isolated(self.isolation, use, warn)
        missing = _first_missing(path)
        if missing is None:  # rule 1
            return self._use_existing_machine_path(path, warn)

        records = HostPathRecords(self.root)
        node_path = self.own_path(path)
        if node_path.exists() and not records.has("hidden", path):  # rule 2
            records.add("node", [_ROOT, path])
            return node_path

        if use.type not in _CREATING_TYPES:
            return path  # The caller reports that it is missing.
        if os.access(missing.parent, os.W_OK | os.X_OK):  # rules 3 and 4
            return self._create_on_machine(use, path, missing)
        return self._create_on_node(use, path, missing)

    def is_on_machine(self, path: Path) -> bool:
        """Returns whether a path is the machine's already. One that the user may not reach is not."""
        if self.isolation:
            return self.isolation.machine_path(self.follow_into_mount(path)) is not None
        return os.access(path, os.F_OK)

    def follow_into_mount(self, path: Path) -> Path:
        """Returns the path within a mount to which links lead a path of the node, or else `path`. Raises OSError.

        A volume stays with the files that a node has there from before the link or the mount.
        """
        if not (self.isolation and self.isolation.paths.mounts) or self.isolation.machine_path(path):
            return path
        mount_points = self._mount_points(self.isolation)
        place = _ROOT / self.own_path(path).relative_to(self.directory)
        in_mount = self._mounted_path(place, mount_points)
        if in_mount is None:
            return path
        if any(_has_own_files(folder, place, mount_points) for folder in (self.directory, *self.other_directories())):
            return path
        return in_mount

    def mount_point(self, path: Path) -> Path:
        """Returns the path of a mount without the links that lead to it. Raises OSError."""
        return _ROOT / self.own_path(path.parent).relative_to(self.directory) / path.name

    def own_path(self, path: Path) -> Path:
        """Returns where the node would keep a path. The machine's links apply, so /var/run and /run are the same.

        But a link that may be new does not hide what the node already has in its place. Raises OSError.
        """
        return self._follow_links(path)[0]

    def copy_links(self, path: Path) -> None:
        """Copies the machine's links on a path, if the node has that path. Raises OSError."""
        node_path, machine_links = self._follow_links(path)
        if machine_links and owned_paths.exists(node_path):
            self._make_links(machine_links)

    def other_directories(self) -> list[Path]:
        """Returns the `directory` of the machine's other nodes, also of former ones."""
        return sorted(set(self.directory.parent.glob(f"{FOLDER_PREFIX}*")) - {self.directory})

    def create_directory(self, path: Path) -> Path:
        """Creates a directory among the node's files, and returns its place. Raises ContainerConfigError or OSError."""
        records = HostPathRecords(self.root)
        node_path = self.own_path(path)
        if records.has("node", _ROOT) and not self.directory.exists():  # They can be on a disk of their own, too.
            raise _vanished(self.directory, self.directory)
        if not stat.S_ISDIR(owned_paths.file_mode(node_path)):
            for private in (self.directory.parent, self.directory):
                private.mkdir(exist_ok=True, mode=0o700)
            durable_files.sync_path(self.directory.parent)
            owned_paths.make_directory(node_path)
        records.add("node", [_ROOT])
        return node_path

    def create_mount_point(self, isolation: NodeIsolation, path: Path) -> bool:
        """Creates the place of a mount in the directory around it. Returns False if pods cannot write there either.

        Raises ContainerConfigError or OSError.
        """
        outer = isolation.machine_path(path.parent)
        place = (outer or self.own_path(path.parent)) / path.name
        source = isolation.machine_path(path)
        mode = owned_paths.file_mode(source) if source else stat.S_IFDIR
        if not mode or owned_paths.exists(place):  # `locate` reports a missing source.
            return True
        if outer is None:
            if self._leaves_node(place):
                return False
            self.create_directory(path.parent)
        elif isolation.is_read_only(path.parent) or not isolation.paths.mount_around(path.parent):
            return False
        owned_paths.make_directory(place if stat.S_ISDIR(mode) else place.parent)
        if not stat.S_ISDIR(mode):
            place.touch()
        return True

    def kubelet_path(self, path: Path, use: HostPathUse) -> Path | None:
        """Returns the place of a path that drivers and log collectors expect on every node; None for other paths."""
        if use.volume_created_s is None and (mapped := path_on_node(str(path), self.root)) != path:
            return mapped
        for upstream, name in log_links.DIRECTORIES.items():
            if path.is_relative_to(upstream):
                return self.root / name / path.relative_to(upstream)

        stand_in = self.root / host_path_records.DIRECTORY / path.name
        if path == _MACHINE_ID and not path.exists():
            if not stand_in.exists():
                machine_id = hashlib.sha256(bytes(stand_in)).hexdigest()[:32]
                durable_files.replace_file(stand_in, f"{machine_id}\n".encode())
            return stand_in
        # If Docker is installed, only root can look into its directory. No pod has its log there.
        if path == _DOCKER_LOGS and use.type in _CREATING_TYPES and not os.access(path, os.F_OK):
            stand_in.mkdir(exist_ok=True)
            return stand_in
        return None

    def _locate_isolated(self, isolation: NodeIsolation, use: HostPathUse, warn: Callable[[str], None]) -> Path:
        path = use.normalized_path
        advised = isolation.paths.advised_mount(str(path))
        machine_path = isolation.machine_path(path)
        is_served = machine_path and (advised.is_read_only or not isolation.is_read_only(path))
        if str(path) in isolation.paths.withheld and not is_served:
            raise _withheld(advised)
        if machine_path:
            if isolation.paths.mount_around(path):
                self._prepare_in_mount(isolation, use, machine_path, warn)
            return machine_path
        if (in_mount := self.follow_into_mount(path)) != path:
            machine_path = self._locate_isolated(isolation, msgspec.structs.replace(use, path=str(in_mount)), warn)
            if owned_paths.exists(machine_path) or use.type.endswith("OrCreate"):
                self._create_usual_directories(path)
                self._make_links(self._follow_links(path)[1], leads_into_mount=True)
            return machine_path
        if path.is_relative_to(_PODS) or path == _PODS.parent:
            raise ContainerConfigError(f'the node has no "{path}": the directory of its kubelet is {self.root}')

        node_path, machine_links = self._follow_links(path)
        if self._leaves_node(node_path):
            raise ContainerConfigError(f'hostPath "{path}" leads through a link that leaves the files of the node')
        self._create_usual_directories(path)
        if not owned_paths.exists(node_path):
            self._create_isolated(use, node_path)
        self._make_links(machine_links)
        return node_path  # The caller reports it if it is missing.

    def _mount_points(self, isolation: NodeIsolation) -> dict[Path, Path]:
        """Returns the paths of the mounts and of the node's own parts in them, by their `mount_point`."""
        paths = [*(mount.node_path for mount in isolation.paths.mounts), *isolation.paths.own]
        return {self.mount_point(path): path for path in map(normalized_path, paths)}

    def _mounted_path(self, place: Path, mount_points: dict[Path, Path]) -> Path | None:
        """Returns a path without links as the mount around it spells it; None if it is the node's own."""
        around = next((directory for directory in (place, *place.parents) if directory in mount_points), None)
        if around and self.isolation and self.isolation.paths.mount_around(mount_points[around]):
            return mount_points[around] / place.relative_to(around)
        return None

    def _hides_files(self, isolation: NodeIsolation, path: Path) -> bool:
        place = _ROOT / self.own_path(path).relative_to(self.directory)
        return _has_own_files(self.directory, place, self._mount_points(isolation))

    def _make_links(self, machine_links: dict[Path, Path], *, leads_into_mount: bool = False) -> None:
        """With its own copies, the node keeps a path if a link changes. It does not have a target in a mount."""
        mount_points = self._mount_points(self.isolation) if self.isolation else {}
        for link, target in reversed(machine_links.items()):  # An inner one may create an outer one's target.
            if self._mounted_path(_ROOT / link.relative_to(self.directory), mount_points):
                continue  # A copy would count as a file that the node has in the place of the mount.
            if (leads_into_mount or owned_paths.exists(target)) and not self._leaves_node(link):
                self.create_directory(_ROOT)
                owned_paths.make_link(link, target)

    def _follow_links(self, path: Path) -> tuple[Path, dict[Path, Path]]:
        """Returns the `own_path`, and the targets of the machine's links on its way, all within `directory`."""
        on_node, machine_links = self.directory, {}
        for name in Path(os.path.normpath(path)).parts[1:]:
            on_node /= name
            place = _ROOT / on_node.relative_to(self.directory)
            is_of_system = str(place) in _SYSTEM_LINKS
            if place.is_symlink() and (is_of_system or not (on_node.is_symlink() or owned_paths.exists(on_node))):
                target = self.directory / place.resolve().relative_to(_ROOT)
                if not is_of_system and target != on_node:
                    machine_links[on_node] = target
                on_node = target
            if on_node.is_symlink() and not self._leaves_node(on_node):
                on_node = self.directory / owned_paths.real_path(on_node).relative_to(self.directory.resolve())
        return on_node, machine_links

    def _create_isolated(self, use: HostPathUse, node_path: Path) -> None:
        """Creates a missing path of the node, if its type asks for that. Raises ContainerConfigError or OSError."""
        path = use.normalized_path
        if use.type in _CREATING_TYPES and self._is_lost_by_restore(use):
            raise ContainerConfigError(
                f'no node has "{path}", and its volume is older than the restore or upgrade of this cluster. Restore a '
                f"backup that has the files, or start with an empty directory: mkdir -p {shlex.quote(str(node_path))}"
            )
        if use.type in ("", "DirectoryOrCreate") or (self.isolation and self.isolation.paths.has_mount_within(path)):
            self.create_directory(path)
        elif use.type == "FileOrCreate" and stat.S_ISDIR(owned_paths.file_mode(node_path.parent)):
            node_path.touch()

    def _prepare_in_mount(
        self, isolation: NodeIsolation, use: HostPathUse, machine_path: Path, warn: Callable[[str], None]
    ) -> None:
        """Creates a path that must last, unless it may be on a disk that is missing. Raises ContainerConfigError."""
        path = use.normalized_path
        records = HostPathRecords(self.root)
        missing = _first_missing(machine_path)
        if missing is None:
            records.add("machine", [machine_path, *machine_path.parents])
            if not is_usual_directory(path) and self._hides_files(isolation, path):
                warn(f'The hostPath "{path}" is mounted from the machine, and hides the files in {self.own_path(path)}')
        elif any(Path(mount.machine_path).is_relative_to(missing) for mount in isolation.paths.mounts):
            raise _vanished(path, machine_path)
        elif has_files(self.own_path(path)):
            raise ContainerConfigError(
                f'hostPath "{path}" is missing in a mount, which hides the files in {self.own_path(path)}. To use '
                f"them, start the cluster with --unmount {shlex.quote(str(path))}"
            )
        elif isolation.is_read_only(path):
            raise ContainerConfigError(f'hostPath "{path}" does not exist, and is within a read-only mount')
        else:
            self._create_on_machine(use, machine_path, missing)
            if not use.type:  # The runtime would, but not in a directory that a container has taken.
                owned_paths.make_directory(machine_path)

    def _is_lost_by_restore(self, use: HostPathUse) -> bool:
        """Returns whether a volume may have had files that a backup has not brought to this machine."""
        records = HostPathRecords(self.root)
        if use.volume_created_s is None or not records.are_incomplete() or use.volume_created_s >= records.since_s():
            return False
        place = self.own_path(use.normalized_path).relative_to(self.directory)
        return not any(os.path.lexists(directory / place) for directory in self.other_directories())

    def _leaves_node(self, node_path: Path) -> bool:
        return not owned_paths.real_path(node_path).is_relative_to(self.directory.resolve())

    def _create_usual_directories(self, path: Path) -> None:
        for directory, mode in usual_directories_for(path).items():
            node_path = self.own_path(directory)
            if not os.path.lexists(node_path) and not self._leaves_node(node_path):
                self.create_directory(directory).chmod(mode)
        if path == _ROOT:  # Other steps create it for its owner alone. The cluster's directory keeps other users out.
            self.directory.chmod(0o755)

    def _use_existing_machine_path(self, path: Path, warn: Callable[[str], None]) -> Path:
        records = HostPathRecords(self.root)
        node_path = self.own_path(path)
        if os.path.lexists(node_path):
            records.add("hidden", [path])
            if records.has("node", path):
                warn(
                    f'The hostPath "{path}" exists on the machine, and hides the files that the node has in {node_path}'
                )
        records.add("machine", [path, *path.parents])
        return path

    def _create_on_machine(self, use: HostPathUse, path: Path, missing: Path) -> Path:
        """Creates a path that must last. Other paths are created when their type is checked, or by the runtime."""
        if use.must_last:
            if self._may_have_vanished(use, missing):
                raise _vanished(path, path)
            owned_paths.make_directory(path)
        HostPathRecords(self.root).add("machine", [path, *path.parents])
        return path

    def _create_on_node(self, use: HostPathUse, path: Path, missing: Path) -> Path:
        """Creates a path among the node's files and returns its place, or returns `path` if it is not created."""
        records = HostPathRecords(self.root)
        node_path = self.own_path(path)
        if any(path.is_relative_to(kept) or Path(kept).parent == path for kept in _MACHINE_ONLY_PATHS):
            return path
        if records.has("hidden", path):
            way_back = f"delete {records.file_of('hidden', path)} to return to the earlier files in {node_path}, "
            raise _vanished(path, path, way_back)
        if records.has("node", path):
            if use.must_last:
                raise _vanished(node_path, node_path)
        elif self._may_have_vanished(use, missing):
            if use.was_mounted:  # The pod's successor does not know that.
                records.add("machine", [path, *path.parents])
            raise _vanished(path, node_path)

        if use.type != "FileOrCreate":
            self.create_directory(path)
        elif missing == path or node_path.parent.exists():
            (self.create_directory(path.parent) / path.name).touch()
        else:
            return path  # As upstream, the directory of a file is not created.
        records.add("node", [path])
        return node_path

    def _may_have_vanished(self, use: HostPathUse, missing: Path) -> bool:
        """Returns whether a path may have had data. `missing` is its first part that the machine lacks."""
        records = HostPathRecords(self.root)
        if use.was_mounted or records.has("machine", missing):
            return True
        if os.path.islink(missing) or _is_missing_medium(missing):  # noqa: PTH114 (Path's raises if it is closed)
            return True
        if use.volume_created_s is not None:
            return use.volume_created_s < records.since_s()
        # Earlier pods may have used it, and a disk that is not mounted leaves an empty directory.
        return records.are_incomplete() and not any(missing.parent.iterdir())


def has_files(path: Path, *, ignored: Collection[str] = ()) -> bool:
    """Returns whether a path is a file or directory with content, besides these entries. A mount point has none."""
    try:
        if path.is_file():
            return path.stat().st_size > 0
        with os.scandir(path) as entries:
            return any(entry.name not in ignored for entry in entries)
    except OSError:  # It is missing, of another type, or private.
        return os.path.lexists(path)


def _has_own_files(directory: Path, path: Path, mount_points: Collection[Path]) -> bool:
    """Returns whether the node with this directory has more at a path than the ways to the mounts within it."""
    inner = {point.relative_to(path).parts[0] for point in mount_points if path in point.parents}
    return has_files(directory / path.relative_to(_ROOT), ignored=inner)


def _first_missing(path: Path) -> Path | None:
    """Returns the outermost part of a path that does not exist. Raises OSError if the user cannot know that."""
    for part in (*reversed(path.parents), path):
        try:
            part.stat()
        except FileNotFoundError:
            return part
    return None


def _is_missing_medium(missing: Path) -> bool:
    """Returns whether a path is where removable disks appear, and not on one that is mounted."""
    for media in _REMOVABLE_MEDIA:
        if missing.is_relative_to(media):
            return not any(parent.is_mount() for parent in missing.parents if parent.is_relative_to(media))
    return False


def _withheld(mount: NodeMount) -> ContainerConfigError:
    return ContainerConfigError(
        f'pods of an earlier release have had "{mount.node_path}" of the machine, and no --mount gives it to the '
        f"nodes. Start the cluster with --mount {shlex.quote(str(mount))}, or with --unmount "
        f"{shlex.quote(mount.node_path)} for a directory of the node"
    )


def _vanished(path: Path, replacement: Path, other_way: str = "") -> ContainerConfigError:
    """Returns the error of rule 3. `replacement` is the directory that the user can create to start afresh."""
    return ContainerConfigError(
        f'hostPath "{path}" does not exist, and is not created, because it may be on a disk that is missing. Bring it '
        f"back, {other_way}or start with an empty directory: mkdir -p {shlex.quote(str(replacement))}"
    )
