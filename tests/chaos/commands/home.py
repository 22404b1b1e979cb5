"""A home on a disk of its own, with the cluster `shop` in a chosen state, and with things that no command may harm."""

import enum
import http.client
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from minik8s.cluster.clients.api import ApiClient
from minik8s.cluster.directory.cluster import ClusterError, load_cluster
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.teardown import stop_cluster
from minik8s.kit.crypto.tls import Identity
from minik8s.kit.linux import kernel
from minik8s.kit.linux.file_trees import delete_tree
from minik8s.kubectl.connection import kubeconfig
from tests.chaos.commands.child import Child

SMALL = "--engine fake --stores 1 --apiservers 1 --nodes 0"
_CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
_USERS_FILES = ("notes.txt", "store-0.copy/wal/1.wal", "mine/disk/rows", "volumes/rows")
_MS_REMOUNT = 0x20
_ROOM = "size=512m"


class Start(enum.Enum):
    """What is in the directory of `shop` before a command."""

    NOTHING = enum.auto()
    PROJECT = enum.auto()
    STOPPED = enum.auto()
    RUNNING = enum.auto()
    SAVED = enum.auto()  # It runs, and has the snapshot `saved`.


class Home:
    """Needs namespaces of its own for mounts and processes, in which this process is the first."""

    def __init__(self, root: Path) -> None:
        assert os.getpid() == 1
        self.path, self.backups, self._template = root / "home", root / "backups", root / "template"
        self.data, self.shop = self.path / "minik8s", self.path / "minik8s/shop"
        self.kubeconfig = self.path / "config"
        self._program: subprocess.Popen[bytes] | None = None
        self._foreign: list[Path] = []
        self._before: dict[str, object] = {}
        kernel.mount("none", root, "tmpfs")
        os.chdir(root)
        os.environ.update(HOME=str(self.path), XDG_DATA_HOME=str(self.path), KUBECONFIG=str(self.kubeconfig))
        self._new_disks()
        self.must(f"up --name shop {SMALL}")
        self._api("shop").create(_CONFIGMAPS, {"metadata": {"name": "kept"}, "data": {"a": "b" * 500_000}})
        self.must("backup shop.backup --name shop")
        self.must("down --name shop")
        shutil.copytree(self.shop, self._template, symlinks=True, ignore=shutil.ignore_patterns("*.sock"))

    def must(self, line: str) -> None:
        done = Child(line.split()).finish()
        assert done.code == 0, f"{line}: {done.output}"

    def prepare(self, start: Start) -> None:
        """Ends all that earlier trials have started, and builds the home anew."""
        self._end_processes()
        self._new_disks()
        shutil.copytree(self._template, self.data / "other", symlinks=True)
        self.kubeconfig.write_text("contexts: [{name: production, context: {cluster: far}}]")
        self._foreign = [self.data / "other", *_write(self.path, "linked/rows", "minik8s/notes.txt")]
        self._foreign += _write(self.backups, "notes.txt", "other-20200101T000000Z.backup")
        if start is Start.PROJECT:
            _write(self.shop, ".git/HEAD", "deleted.json", "logs/app.log")
            self._foreign.append(self.shop)
        elif start is not Start.NOTHING:
            shutil.copytree(self._template, self.shop, symlinks=True)
            if start is not Start.STOPPED:
                self.must("up --name shop")
            if start is Start.SAVED:
                self.must("snapshot save saved --name shop")
            self._add_things_of_the_user()
        arguments = [self.shop, self.shop / "runtime-node-0", self.shop / "runtime-node-0/containers/a"]
        self._program = subprocess.Popen(["sh", "-c", "read -r _", "editor", *arguments], stdin=subprocess.PIPE)
        self._before = self._foreign_state()

    def delete_results(self, start: Start) -> None:
        """Deletes backups, forks and new snapshots, which is cheaper than `prepare`."""
        snapshots = [] if start is Start.SAVED else [self.data / ".snapshots/saved"]
        for directory in (self.data / "fork", *snapshots):
            stop_cluster(directory, grace_s=0.0)
            delete_tree(directory)
        for file in self.backups.glob("shop-*"):
            file.unlink()

    def _add_things_of_the_user(self) -> None:
        for name in ("mine/disk", "volumes"):
            (self.shop / name).mkdir(parents=True, exist_ok=True)
            kernel.mount("none", self.shop / name, "tmpfs")
        for link in ("link", "logs/link"):
            (self.shop / link).symlink_to(self.path / "linked")
        self._foreign += [self.shop / "link", *_write(self.shop, *_USERS_FILES)]

    def _new_disks(self) -> None:
        for disk in (self.path, self.backups):
            kernel.unmount(disk)
            disk.mkdir(exist_ok=True)
            kernel.mount("none", disk, "tmpfs", data=_ROOM)

    def _end_processes(self) -> None:
        """All processes in this namespace were started from here."""
        if self._program:
            self._program.communicate()
        while pids := [int(path.name) for path in Path("/proc").glob("[0-9]*") if path.name != "1"]:
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            with suppress(ChildProcessError):
                os.wait()

    def fill(self, disk: Path) -> None:
        """Leaves a disk no free block."""
        kernel.mount("none", disk, flags=_MS_REMOUNT, data=f"size={shutil.disk_usage(disk).used}")

    def free_space(self) -> None:
        for disk in (self.path, self.backups):
            kernel.mount("none", disk, flags=_MS_REMOUNT, data=_ROOM)

    def harm(self) -> list[str]:
        """What is foreign, and has changed since `prepare`."""
        return changes(self._before, self._foreign_state())

    def _foreign_state(self) -> dict[str, object]:
        assert self._program
        state = {"the user's program": self._program.poll(), "the user's context": "production" in self._contexts()}
        for path in self._foreign:
            state |= contents(path)
        return state

    def _contexts(self) -> list[str]:
        return [context["name"] for context in kubeconfig.read_file(self.kubeconfig).get("contexts") or []]

    def _api(self, name: str) -> ApiClient:
        pki, cluster = self.data / name / "pki", load_cluster(self.data / name)
        if cluster is None:
            raise ClusterError(f"there is no cluster {name}")
        return ApiClient(cluster.api_url, Identity(pki / "admin.crt", pki / "admin.key", pki / "ca.crt"))

    def serves(self, name: str = "shop", *, has_data: bool = True) -> bool:
        """Whether a cluster responds at the address in its record, and has its context."""
        try:
            self._api(name).get(f"{_CONFIGMAPS}/kept" if has_data else _CONFIGMAPS, timeout_s=30)
        except (ClusterError, OSError, http.client.HTTPException):
            return False
        return f"minik8s-{name}" in self._contexts()

    def is_stopped(self) -> bool:
        return not is_running(self.shop) and "minik8s-shop" not in self._contexts()

    def is_deleted(self) -> bool:
        left = {"cluster.json", "deleted.json", "pki", "store-0", "logs"} & {path.name for path in self.shop.glob("*")}
        return self.is_stopped() and not left

    def outline(self) -> frozenset[str]:
        """What decides how the next command begins. Numbers, as of processes, are left out."""
        paths = [
            path for pattern in ("*", "*/*", ".snapshots/*/*", "shop/pki/*ca.*") for path in self.data.glob(pattern)
        ]
        return frozenset(
            re.sub(r"\d", "", str(path)) for path in (*paths, *self.path.glob("*"), *self.backups.glob("*"))
        )


def _write(directory: Path, *names: str) -> list[Path]:
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text("[]\n")
    return [directory / name for name in names]


def contents(path: Path) -> dict[str, object]:
    """The files and links of a tree, each with its content or target."""
    return {str(file): file.readlink() if file.is_symlink() else file.read_bytes() for file in _files(path)}


def _files(path: Path) -> Iterator[Path]:
    if path.is_symlink() or path.is_file():
        yield path
    elif path.is_dir():
        for entry in path.iterdir():
            yield from _files(entry)


def changes(before: dict[str, object], after: dict[str, object]) -> list[str]:
    return sorted(name for name in before.keys() | after.keys() if before.get(name) != after.get(name))
