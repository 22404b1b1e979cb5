"""Finds the other pods of a machine that can write to the files of a pod's claims, for holder_wait.py.

A pod's directory has a link to the files of each claim (claim_volumes.py), whichever release has started the pod. So no
record can be missing or outdated. A kubelet locks that directory while it starts a container, and the kernel ends the
lock with the kubelet. A pod can write unless its directory has a mark that says otherwise. All functions block.
"""

import fcntl
import os
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from minik8s.kit.linux.node_mounts import overlap
from minik8s.kit.process.file_locks import is_locked
from minik8s.node.kubelet.peer_roots import peer_roots
from minik8s.node.kubelet.volumes.claim_volumes import LINKS, claim_link

_READ_ONLY_MARKS = "read-only-claims"  # in a pod's directory: an empty file for each volume that it only reads


class VolumeUser(msgspec.Struct, frozen=True, kw_only=True):
    """Another pod for which the files of a volume are set up. It need not have a container."""

    uid: str
    node: str  # "": the node of the pod that asks
    volume: str  # the name of the volume in the pod that asks
    is_starting: bool  # Its kubelet is starting a container.


def find_volume_users(home: Path, volumes: Collection[str]) -> list[VolumeUser]:
    """Returns the other writers of these volumes of the pod with the directory `home`. Raises OSError."""
    own_files = {volume: _files_behind(claim_link(home, volume), home) for volume in volumes}
    own_root = home.parent.parent
    users = []
    for root in (own_root, *sorted(peer_roots(own_root))):
        node = "" if root == own_root else root.name.removeprefix("kubelet-")
        for other_home in sorted(root.glob("pods/*")):
            other_files = _files_of_pod(other_home) if other_home != home else []
            shared = [name for name, files in own_files.items() if any(overlap(files, other) for other in other_files)]
            if shared:
                is_starting = is_locked(other_home, exclusively=True)
                users.append(VolumeUser(uid=other_home.name, node=node, volume=shared[0], is_starting=is_starting))
    return users


def pods_on_other_nodes(root: Path, place: Path) -> list[tuple[str, str]]:
    """Returns the node and UID of each pod for which a kubelet's peer has set up a claim at, in or around a place."""
    files = Path(os.path.realpath(place))
    return [
        (peer.name.removeprefix("kubelet-"), home.name)
        for peer in peer_roots(root)
        for home in peer.glob("pods/*")
        if any(overlap(files, other) for other in _files_of_pod(home, with_read_only=True))
    ]


def claims_with_files(root: Path, place: Path) -> list[tuple[str, str]]:
    """Returns the pod's UID and the volume's name for each claim of a kubelet at, in or around a place."""
    files = Path(os.path.realpath(place))
    links = [link for link in root.glob(f"pods/*/{LINKS}/*") if overlap(files, Path(os.path.realpath(link)))]
    return [(link.relative_to(root / "pods").parts[0], link.name) for link in links]


def record_access(home: Path, volume: str, *, is_read_only: bool) -> None:
    """Records whether the pod with the directory `home` only reads one of its volumes. Raises OSError."""
    mark = home / _READ_ONLY_MARKS / volume
    if not is_read_only:
        mark.unlink(missing_ok=True)
    elif not mark.exists():
        with suppress(OSError):  # On a full disk, it counts as a writer.
            mark.parent.mkdir(parents=True, exist_ok=True)
            mark.touch()


@contextmanager
def announcing_start(home: Path) -> Iterator[None]:
    """Makes the pod with the directory `home` count as starting. Raises BlockingIOError while a kubelet checks that."""
    descriptor = os.open(home, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


def _files_of_pod(home: Path, *, with_read_only: bool = False) -> list[Path]:
    files = []
    with suppress(FileNotFoundError, NotADirectoryError):  # The pod has no claims, or its kubelet is removing it.
        for link in (home / LINKS).iterdir():
            if link.is_symlink() and (with_read_only or not (home / _READ_ONLY_MARKS / link.name).exists()):
                files.append(_files_behind(link, home))
    return files


def _files_behind(link: Path, home: Path) -> Path:
    """Returns a path that is the same for all pods with these files.

    A disk or a share is mounted within each pod's directory, under the name of its PersistentVolume.
    """
    target = link.readlink()
    return target.relative_to(home) if target.is_relative_to(home) else Path(os.path.realpath(target))
