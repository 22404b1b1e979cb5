"""Gives a program of this machine the paths and ports of its pod, so that several can run at the same time.

The program sees the files of the machine, with the pod's volumes mounted over them. Its network has only loopback, on
which the API server, and pods and Services that really run, have their usual addresses. Users other than root need user
namespaces for this.
"""

import functools
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from minik8s.cluster.directory.cluster import Cluster
from minik8s.kit.linux.proc_files import read_tcp_sockets
from minik8s.kit.process.python_command import PYTHON
from minik8s.tools.install import enter_sandbox, hide_files
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.mirrored_files import mirror_host_directory


@dataclass(frozen=True)
class ProgramSandbox:
    """The place in which a program runs, and how to reach it."""

    ports: Mapping[int, int]
    """The program's ports, each with the port of the machine's loopback address that leads to it."""
    prefix: Sequence[str] = ()
    """Precedes a command that is to run in the sandbox."""
    process: str = "self"
    """The name in /proc of a process in its network."""

    def listening_ports(self) -> set[int]:
        """Return the TCP ports on which something listens in the sandbox's network."""
        ports: set[int] = set()
        for name in ("tcp", "tcp6"):
            with suppress(FileNotFoundError, ProcessLookupError):  # The machine may have no IPv6.
                sockets = read_tcp_sockets(Path("/proc", self.process, "net", name))
                ports |= {socket.port for socket in sockets if socket.is_listening}
        return ports


@contextmanager
def open_sandbox(
    root: Path,
    volumes: Mapping[Path, Path],
    *,
    hostname: str,
    ports: Sequence[int],
    api: tuple[str, int],
    has_network: bool,
    read_only: Collection[Path] = (),
    api_ports: Sequence[int] = (),
    relayed_networks: Sequence[str] = (),
) -> Iterator[ProgramSandbox]:
    """Keep a sandbox for the block, with the new directory `root` as its root. Raises InstallError.

    `volumes`: paths in the sandbox, each with the file or directory that is mounted there. Without `has_network`, the
    sandbox shares the network of the machine. `api_ports`: further ports at which the API server answers in it.
    `relayed_networks`: the first address of each network /16 of the machine's loopback that it reaches by TCP.
    """
    mounts = sorted((path.resolve(), source) for path, source in volumes.items())
    spec = {
        "frame": [[str(source), str(target)] for source, target in _prepare_root_mounts(root, mounts)],
        "volumes": [[str(source), f"{root}{path}"] for path, source in mounts],
        "read_only": [f"{root}{path.resolve()}" for path in read_only if path in volumes],
        "hostname": hostname[:63],
        "ports": [*ports],
        "api": api,
        "api_ports": [*api_ports],
        "has_network": has_network,
        "relayed_networks": [*relayed_networks],
    }
    command = [*PYTHON, "-m", "minik8s.tools.install.sandbox_process"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, start_new_session=True) as process:
        assert process.stdin and process.stdout and process.stderr
        try:
            print(json.dumps(spec), file=process.stdin, flush=True)
            if not (response := process.stdout.readline()):
                last_error_line = process.stderr.read().strip().rpartition("\n")[2]
                raise InstallError(last_error_line or "the sandbox has ended")
            prefix = [sys.executable, "-IS", enter_sandbox.__file__, str(process.pid), str(root)]
            yield ProgramSandbox(dict(zip(ports, json.loads(response), strict=True)), prefix, str(process.pid))
        finally:
            process.kill()


def pod_and_service_networks(cluster: Cluster) -> list[str]:
    """Return the `relayed_networks` for a program that works with a cluster. Simulated pods answer nothing."""
    numbers = range(cluster.network, cluster.network + cluster.pod_networks + 1) if cluster.engine == "process" else ()
    return [f"127.{number}.0.0" for number in numbers]


def prefix_hiding(files: Sequence[Path]) -> list[str]:
    """Return the words that keep a command without a sandbox from reading these files, as far as the kernel can."""
    return [sys.executable, "-IS", hide_files.__file__, *map(str, files), "--"] if files else []


@functools.cache
def why_no_sandbox() -> str:
    """Return why this user cannot create sandboxes; empty if it works."""
    with tempfile.TemporaryDirectory(prefix="minik8s-") as directory:
        root = Path(directory, "root").resolve()
        try:
            with open_sandbox(root, {}, hostname="probe", ports=(), api=("127.0.0.1", 6443), has_network=True) as probe:
                command = [*probe.prefix, sys.executable, "-ISc", ""]
                result = subprocess.run(command, capture_output=True, text=True, check=False)
                return result.stderr.strip() if result.returncode else ""
        except InstallError as error:
            return str(error)


def _prepare_root_mounts(root: Path, mounts: Sequence[tuple[Path, Path]]) -> list[tuple[Path, Path]]:
    """Create the mount points, and return the mounts that fill `root` with the files of the machine."""
    mount_points: dict[Path, bool] = {}  # path → whether it is a directory
    for number, (path, source) in enumerate(mounts):
        enclosing = [(outer, outer_source) for outer, outer_source in mounts[:number] if path.is_relative_to(outer)]
        if not enclosing:
            mount_points[path] = source.is_dir()
            continue

        # A mount point inside another volume is created in the source of that volume.
        outer_path, outer_source = enclosing[-1]
        mount_point = outer_source / path.relative_to(outer_path)
        if not os.path.lexists(mount_point):
            mount_point.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                mount_point.mkdir()
            else:
                mount_point.touch()
    mirrored = mirror_host_directory(Path("/"), root, mount_points)
    # The entry that contains `root` comes first. Later it would contain, and so duplicate, all other mounts.
    return sorted(mirrored, key=lambda pair: not root.is_relative_to(pair[0]))
