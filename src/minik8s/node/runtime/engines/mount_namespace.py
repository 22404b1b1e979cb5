"""The file system of a container in the engine `process`: the host's files, with the pod's volumes mounted over them.

`prepare_rootfs` creates the directory `rootfs` with the same entries as the host's root directory, and a table of
mounts for it. The commands in namespace.py apply the mounts in the container's mount namespace and make `rootfs` its
root. If the mount point of a volume does not exist on the host, its parent directory is created in `rootfs` as well,
and all entries of the host's directory are mounted in it. So the host's files never change, and files that programs
create in such directories are deleted with the container.

The same is done with /etc for the files of name lookup, although the host has them. Linux removes a mount when the host
replaces its mount point, as it does with resolv.conf in each new network. Root's containers keep the host's /etc, as
they may replace files in it, and name_lookup_mounts.py restores their mounts.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from minik8s.kit.machine.mount_flags import RESTRICTIONS
from minik8s.node.runtime.engines import name_lookup_files
from minik8s.node.runtime.engines.container_paths import ContainerPaths
from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.engines.readonly_volumes import check_can_create
from minik8s.node.runtime.errors import invalid_argument

TABLE = "mounts"  # in the container's directory, in the format of fstab(5); relative targets start there
RECURSIVE = "recursive"
"""A directory beside it, with a table of its own. Recursively read-only volumes are first mounted there, by number,
and made read-only. So the pod's other volumes within them stay writable."""
HOSTNAME = "hostname"  # in the same directory, if the pod has a hostname
RESOLV_CONF = name_lookup_files.RESOLV_CONF
_HOST_ETC = ".host-etc"  # in the root directory, so that relative links in it lead to the same files as from /etc
SPARE_MOUNTS = ".name-lookup"  # in the root directory, where the host cannot remove them
PROC = Path("/proc")

# The machine's consoles, which are half of the entries in /dev. They are left out, as each container with a termination
# log would have to mount them one by one.
_CONSOLE = re.compile(r"/dev/(tty|vcs[au]?)[0-9]+")


class BindMount(msgspec.Struct, frozen=True):
    """A file or directory of the host, and its path in the container."""

    source: Path
    path: Path  # as specified by the pod
    target: Path  # with the host's symbolic links resolved: /var/run is /run on most hosts
    is_readonly: bool = False
    restrictions: Sequence[str] = ()  # such as nosuid
    is_recursive: bool = False  # whether the mounts within it are read-only, too


def prepare_rootfs(bundle: EngineContainerSpec, *, has_proc: bool) -> None:
    """Creates `rootfs` and the table of mounts. With `has_proc`, /proc shows only the container's processes.

    Raises OSError, CriCallError.
    """
    root = bundle.home / "rootfs"
    name_lookup_files.write(bundle.home, bundle.sandbox.dns_config)
    if bundle.sandbox.hostname:
        (bundle.home / HOSTNAME).write_text(bundle.sandbox.hostname + "\n")
    mounts = _sorted_bind_mounts(bundle)
    if any(mount.target == Path("/") for mount in mounts):
        raise invalid_argument('mount path "/" is the container\'s root')
    mount_points = _plan_mount_points(bundle, mounts)
    host_mounts = _mirror_host_root(root, mount_points)

    lines = [_fstab_line(root, root, "bind")]
    # First mount the entry that contains `rootfs` itself. Later it would contain, and so duplicate, all other mounts.
    above_root = {root, *root.parents}
    for source in sorted(host_mounts, key=lambda source: source not in above_root):
        if has_proc and source == PROC:
            lines += _proc_mount_lines(bundle, host_mounts[source])
        else:
            # There are hundreds of these, and `mount` looks up each directory in the path of a target.
            relative_target = str(host_mounts[source]).removeprefix(f"{bundle.home}/")
            lines.append(_fstab_line(source, relative_target, "rbind,nofail"))
    for number, mount in enumerate(mounts):
        source = _prepare_recursive_mount(bundle.home, mount.source, number) if mount.is_recursive else mount.source
        lines.append(_fstab_line(source, Path(f"{root}{mount.target}"), _mount_options(mount)))
    if name_lookup_files.shares_machine_etc():
        lines += _prepare_spare_mounts(bundle.home, mounts)
    (bundle.home / TABLE).write_bytes(b"".join(lines))


def _plan_mount_points(bundle: EngineContainerSpec, mounts: Sequence[BindMount]) -> dict[Path, bool]:
    """Returns the mount points that `rootfs` needs, with whether each is a directory.

    Creates those within volumes, and missing sources of mounts.
    """
    mount_points: dict[Path, bool] = {}
    for mount, outer_mounts in _with_outer_mounts(mounts):
        if not mount.source.exists():
            mount.source.mkdir(parents=True)  # as in containerd
        _add_mount_point(bundle, mount.path, outer_mounts, mount_points, is_directory=mount.source.is_dir())
    cwd = Path("/", bundle.config.working_dir)
    if _host_path_in_mounts(cwd, mounts) or not os.access(cwd, os.F_OK):
        _add_mount_point(bundle, cwd, mounts, mount_points, is_directory=True)
    return mount_points


def _mirror_host_root(root: Path, mount_points: Mapping[Path, bool]) -> dict[Path, Path]:
    """Fills `root` with the entries of the host's root directory, and returns the target of each source to mount."""
    host_mounts = dict(mirror_host_directory(Path("/"), root, mount_points))
    if RESOLV_CONF in host_mounts:
        # A mount would keep today's file, but a link follows the host into another network.
        link = host_mounts.pop(RESOLV_CONF)
        link.unlink()
        link.symlink_to(Path("/", _HOST_ETC, RESOLV_CONF.name))
        (root / _HOST_ETC).mkdir(exist_ok=True)
        host_mounts[RESOLV_CONF.parent] = root / _HOST_ETC
    return host_mounts


def uses_mount_namespace(home: Path) -> bool:
    """Returns whether the container in this directory was created for a mount namespace."""
    return (home / TABLE).exists()


def container_paths(bundle: EngineContainerSpec) -> ContainerPaths:
    """Returns the working directory and paths of the container's programs."""
    mounts = _sorted_bind_mounts(bundle)

    def outside(path: Path) -> Path:
        real = _resolve(path)
        in_rootfs = Path(f"{bundle.home}/rootfs{real}")
        return _host_path_in_mounts(path, mounts) or (real if os.access(real, os.F_OK) else in_rootfs)

    return ContainerPaths(Path("/", bundle.config.working_dir), {"HOME": "/"}, outside)


def mirror_host_directory(source: Path, place: Path, rooms: Mapping[Path, bool]) -> Iterator[tuple[Path, Path]]:
    """Fills `place` with the entries of the host's directory `source`, if it exists.

    Yields the mounts: source and target.

    `rooms` are the mount points below `source`, with whether each is a directory.
    """
    place.mkdir(exist_ok=True)
    mount_points_by_entry: dict[str, dict[Path, bool]] = {}
    for mount_point, is_directory in rooms.items():
        name = mount_point.relative_to(source).parts[0]
        mount_points_by_entry.setdefault(name, {})[mount_point] = is_directory

    entries: dict[str, os.DirEntry[str]] = {}
    if os.access(source, os.R_OK | os.X_OK) and source.is_dir():
        place.chmod(source.stat().st_mode & 0o1777 | 0o700)  # the host's mode, but the owner can always fill it
        entries = {entry.name: entry for entry in os.scandir(source) if not _CONSOLE.fullmatch(entry.path)}

    for name in entries.keys() | mount_points_by_entry.keys():
        original = source / name
        mirror = place / name
        entry = entries.get(name, original)  # A listed entry knows its type without a system call.
        mount_points = mount_points_by_entry.get(name, {})
        if len(mount_points) == 1 and original in mount_points:  # A volume takes the place of this entry.
            _create_mount_point(mirror, is_directory=mount_points[original])
        elif name in entries and entry.is_symlink():
            mirror.symlink_to(original.readlink())
        elif not all(map(_can_mount_on_host_entry, mount_points)):  # A mount point must be created within it.
            mount_points.pop(original, None)
            yield from mirror_host_directory(original, mirror, mount_points)
        elif os.access(entry, os.F_OK):  # The host's entry is mounted as it is.
            if entry.is_dir():
                mirror.mkdir(exist_ok=True)
            else:
                mirror.touch()
            yield original, mirror


def _prepare_spare_mounts(home: Path, mounts: Sequence[BindMount]) -> Iterator[bytes]:
    """Yields a second mount for each file of name lookup that must outlast the host's."""
    for mount in mounts:
        if mount.path not in name_lookup_files.PATHS:
            continue
        if not name_lookup_files.is_copy_of_machine_settings(home, mount.source):
            target = home / "rootfs" / SPARE_MOUNTS / mount.path.name
            _create_mount_point(target, is_directory=mount.source.is_dir())
            yield _fstab_line(mount.source, target, _mount_options(mount))


def _needs_own_entry(path: Path) -> bool:
    return path in name_lookup_files.PATHS and not name_lookup_files.shares_machine_etc()


def _can_mount_on_host_entry(mount_point: Path) -> bool:
    return not _needs_own_entry(mount_point) and os.access(mount_point, os.F_OK)


def _resolve(path: Path) -> Path:
    """Follows the host's symbolic links. An entry of the container's own takes the place of the link itself."""
    return path.parent.resolve() / path.name if _needs_own_entry(path) else path.resolve()


def _prepare_recursive_mount(home: Path, source: Path, number: int) -> Path:
    """Returns the path at which the container finds `source` recursively read-only."""
    target = home / RECURSIVE / str(number)
    _create_mount_point(target, is_directory=source.is_dir())
    with (home / RECURSIVE / TABLE).open("ab") as table:
        table.write(_fstab_line(source, target, "rbind,rprivate"))
    return target


def _sorted_bind_mounts(bundle: EngineContainerSpec) -> list[BindMount]:
    """Returns the mounts of the container, outer ones first."""
    mounts: dict[Path, BindMount] = {}
    for mount in bundle.config.mounts:
        path = Path(os.path.normpath(Path("/", mount.container_path)))
        mounts[path] = BindMount(
            source=Path(mount.host_path),
            path=path,
            target=_resolve(path),
            is_readonly=mount.readonly,
            restrictions=bundle.edits.mount_options.get(str(path), ()),
            is_recursive=mount.recursive_read_only,
        )
    lookup_files = [RESOLV_CONF]
    # A volume at /etc hides the host's nsswitch.conf, and may be read-only.
    if RESOLV_CONF.parent not in mounts and name_lookup_files.NSSWITCH_CONF.exists():
        lookup_files.append(name_lookup_files.NSSWITCH_CONF)
    for path in lookup_files:
        if (bundle.home / path.name).exists():
            mounts.setdefault(path, BindMount(bundle.home / path.name, path, _resolve(path)))
    return sorted(mounts.values(), key=lambda mount: mount.target)


def _host_path_in_mounts(path: Path, mounts: Sequence[BindMount]) -> Path | None:
    """Returns the host's path for a path within one of the container's mounts; None if it is in none."""
    within = _find_in_mounts(path, mounts)
    if within is None:
        return None
    _, host_path = within
    return host_path


def _find_in_mounts(path: Path, mounts: Sequence[BindMount]) -> tuple[BindMount, Path] | None:
    """Returns the innermost mount that contains a path, and the host's path for it."""
    normalized = Path(os.path.normpath(path))
    real = _resolve(path)
    for mount in reversed(mounts):  # They are sorted with the outer ones first.
        for candidate, mount_path in ((normalized, mount.path), (real, mount.target)):
            if candidate.is_relative_to(mount_path):
                return mount, mount.source / candidate.relative_to(mount_path)
    return None


def _with_outer_mounts(mounts: Sequence[BindMount]) -> Iterator[tuple[BindMount, list[BindMount]]]:
    """Yields each mount with the earlier ones that may contain it. A pod can have too many to compare all pairs."""
    numbers_at: dict[Path, list[int]] = {}
    for number, mount in enumerate(mounts):
        outer: set[int] = set()
        for path in {mount.path, mount.target, *mount.path.parents, *mount.target.parents}:
            outer.update(numbers_at.get(path, ()))
        yield mount, [mounts[outer_number] for outer_number in sorted(outer)]
        for path in {mount.path, mount.target}:
            numbers_at.setdefault(path, []).append(number)


def _add_mount_point(
    bundle: EngineContainerSpec,
    path: Path,
    mounts: Sequence[BindMount],
    mount_points: dict[Path, bool],
    *,
    is_directory: bool,
) -> None:
    """Adds a mount point to `mount_points`, or creates it in the mount that contains it, as runc does."""
    if within := _find_in_mounts(path, mounts):
        outer, host_path = within
        check_can_create(bundle, path, host_path, is_readonly=outer.is_readonly)
        _create_mount_point(host_path, is_directory=is_directory)
    else:
        mount_points[_resolve(path)] = is_directory


def _create_mount_point(path: Path, *, is_directory: bool) -> None:
    if path.exists():
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    if is_directory:
        path.mkdir()
    else:
        path.touch()


def _mount_options(mount: BindMount) -> str:
    if not mount.is_readonly and not mount.restrictions:
        return "rbind,rprivate"
    source_flags = os.statvfs(mount.source).f_flag
    access = "ro" if mount.is_readonly or source_flags & os.ST_RDONLY else "rw"
    restrictions = [name for name, flag in RESTRICTIONS.items() if source_flags & flag or name in mount.restrictions]
    return ",".join(["rbind,rprivate", access, *restrictions])


def _proc_mount_lines(bundle: EngineContainerSpec, target: Path) -> Iterator[bytes]:
    """Yields the mounts for /proc.

    The paths that CRI marks as read-only could change the machine or end all its processes.
    """
    safe = "nosuid,nodev,noexec"
    yield _fstab_line(PROC, target, safe, kind="proc")
    security = bundle.config.linux.security_context
    if security.privileged:
        return
    for path in map(Path, security.readonly_paths):
        if path.is_relative_to(PROC) and path.exists():
            inside = target / path.relative_to(PROC)
            yield _fstab_line(inside, inside, f"bind,ro,{safe}")


def _fstab_line(source: Path, target: Path | str, options: str, *, kind: str = "none") -> bytes:
    return b"%s %s %s %s 0 0\n" % (_fstab_field(source), _fstab_field(target), kind.encode(), options.encode())


def _fstab_field(path: Path | str) -> bytes:
    r"""Escapes white space and backslashes in octal: `/my files` becomes `/my\040files`."""
    return re.sub(rb"[\s\\]", lambda match: b"\\%03o" % ord(match[0]), os.fsencode(path))
