"""Provides the files of the image `any`: the programs and libraries of this machine, mounted read-only.

The container's root directory is its own, with a small layer of accounts and links. What it gets of the machine is
listed here, and everything else is absent. That includes most of /usr/local, where people keep projects and settings.
"""

import os
import pwd
import stat
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux import kernel
from minik8s.kit.linux.search_paths import path_with_system_programs, unusual_system_directories
from minik8s.kit.rootless.shadowed_files import is_link_on_machine
from minik8s.node.runtime.images.build import ACCOUNTS
from minik8s.node.runtime.images.image import Image, ImageConfig
from minik8s.node.runtime.images.system_image import SYSTEM_IMAGE_ID
from minik8s.wire.cri.api_pb2 import Mount

_PROGRAM_FOLDERS = ("bin", "sbin", "lib", "lib32", "lib64", "libexec")
# The directories around these files often have private keys, too.
_CA_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # the only one of Fedora 44
)
_PUBLIC_SETTINGS = ("alternatives", "ld.so.cache", "mime.types", "os-release", "protocols", "services", "terminfo")
SHARED_PATHS = (
    *(Path("/", name) for name in _PROGRAM_FOLDERS),
    *(Path("/usr", name) for name in (*_PROGRAM_FOLDERS, "include", "share")),
    *(Path("/usr/local", name) for name in _PROGRAM_FOLDERS),
    *(Path("/etc", name) for name in _PUBLIC_SETTINGS),
    *map(Path, unusual_system_directories()),
)


def create_system_image(
    home: Path, volumes: Sequence[Mount], private: Sequence[Path], *, has_recursive_readonly: bool
) -> tuple[Image, list[Mount]]:
    """Creates the layer in a container's directory. Returns the image, and the mounts that it needs. Raises OSError.

    The directories `private` are left out, as homes are, even if they are within a shared one.
    """
    layer = home / "system"
    _write_own_files(layer)
    # runc cannot create a mount point in a read-only directory, so the paths of volumes are left out, too.
    mount_points = {_mount_point(volume) for volume in volumes}
    hidden = mount_points | _within_shared_paths([*private, *_home_directories()])
    if not has_recursive_readonly:  # These would stay writable.
        for shared in SHARED_PATHS:
            hidden.update(kernel.mounts_below(shared))

    ca_bundles = [path for path in map(Path, _CA_BUNDLES) if path.is_file()]
    mounts = []
    for path in select_paths([*SHARED_PATHS, *ca_bundles], hidden):
        if is_link_on_machine(path) and path not in ca_bundles:
            link = layer / path.relative_to("/")
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(path.readlink())
        else:
            mount = Mount(container_path=str(path), host_path=str(path), readonly=True)
            mount.recursive_read_only = has_recursive_readonly
            mounts.append(mount)

    env = [f"PATH={path_with_system_programs()}"]
    if ca_bundles:
        env.append(f"SSL_CERT_FILE={ca_bundles[0]}")
    config = ImageConfig(cmd=("sh",), env=tuple(env))
    image = Image(SYSTEM_IMAGE_ID, repo_tags=(), repo_digests=(), size_bytes=0, config=config, layers=(layer,))
    return image, mounts


def select_paths(paths: Sequence[Path], hidden: Collection[Path]) -> Iterator[Path]:
    """Yields those of `paths` that every user may read. A directory with a hidden path is replaced by its entries."""
    for path in paths:
        if not _is_public(path) or any(path.is_relative_to(hidden_path) for hidden_path in hidden):
            continue
        if path.is_dir() and not path.is_symlink() and any(hidden_path.is_relative_to(path) for hidden_path in hidden):
            yield from select_paths(sorted(path.iterdir()), hidden)
        else:
            yield path


def _is_public(path: Path) -> bool:
    return os.path.lexists(path) and bool(path.lstat().st_mode & stat.S_IROTH)


def _mount_point(volume: Mount) -> Path:
    """Returns where a volume ends up, as a link such as /bin is in the container, too."""
    path = Path("/", volume.container_path)
    if any(path.parent.is_relative_to(shared) for shared in SHARED_PATHS):
        return Path(os.path.realpath(path.parent), path.name)
    return path


def _home_directories() -> list[Path]:
    homes = [Path(account.pw_dir) for account in pwd.getpwall()]
    with suppress(RuntimeError):
        homes.append(Path.home())
    return homes


def _within_shared_paths(paths: Sequence[Path]) -> set[Path]:
    """Returns the existing paths below a shared one. So it ignores system accounts with a home such as / or /bin."""
    real_paths = {Path(os.path.realpath(path)) for path in filter(os.path.exists, paths)}
    return {path for path in real_paths if set(path.parents).intersection(SHARED_PATHS)}


def _write_own_files(layer: Path) -> None:
    for name, mode in {"etc": 0o755, "root": 0o700, "run": 0o755, "tmp": 0o1777, "var/tmp": 0o1777}.items():
        (layer / name).mkdir(parents=True)
        (layer / name).chmod(mode)
    (layer / "var/run").symlink_to("../run")
    for name, content in ACCOUNTS.items():
        (layer / name).write_bytes(content)
    # Without this file, older versions of glibc ask DNS before they read /etc/hosts.
    (layer / "etc/nsswitch.conf").write_text("hosts: files dns\n")
