"""Reads from /proc at which TCP addresses a container's network listens, for the container's verbose status.

This needs neither root nor a program in the image, and is the same for each engine that runs programs. In a network of
the pod's own, all listeners count. In the network of the node, only those of the container's processes do.
"""

import os
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.kit.linux.proc_files import find_living_thread, read_process_stat, read_tcp_sockets
from minik8s.node.runtime.engines.container_processes import list_container_processes
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity


def read_listeners(home: Path) -> list[Document] | None:
    """Returns `ip`, `port` and `isOwn` of each listener; None if they are not known. Takes milliseconds.

    `isOwn` is true if a process of the container in the directory `home` is seen to have the socket.
    """
    program = read_process_identity(home / "pid")
    if program is None or not program.is_alive():
        return None
    pids = _container_pids(home, program)
    container_files, are_files_complete = _open_files(pids)
    pid_in_pod_network = _first_in_another_network(pids)
    if not pid_in_pod_network and not are_files_complete:
        return None  # In the node's network, only the open files tell which listeners are the container's.
    try:
        sockets = list(_listening_sockets(pid_in_pod_network or program.pid))
    except OSError:  # The process has ended.
        return None

    listeners: list[Document] = []
    for ip, port, file in sockets:
        is_own = file in container_files
        if pid_in_pod_network or is_own:
            listeners.append({"ip": ip, "port": port, "isOwn": is_own})
    return listeners


def _container_pids(home: Path, program: ProcessIdentity) -> list[int]:
    """Returns the program, its descendants, and the other processes that belong to its container."""
    pids = _with_descendants(program.pid)
    members = list_container_processes({str(home): program})
    return pids + [member.pid for member in members if member.pid not in pids]


def _first_in_another_network(pids: list[int]) -> int | None:
    """Returns the first of these processes that is not in the network of the runtime."""
    runtime_network = _network_of(os.getpid())
    for pid in pids:
        network = _network_of(pid)
        if network and network != runtime_network:
            return pid
    return None


def _with_descendants(root_pid: int) -> list[int]:
    children = defaultdict(list)
    for entry in os.scandir("/proc"):
        if entry.name.isdigit():
            with suppress(OSError, IndexError):
                parent_pid = read_process_stat(entry.name).parent_pid
                children[parent_pid].append(int(entry.name))
    pids = [root_pid]
    for pid in pids:  # The list grows during the loop.
        pids.extend(children.pop(pid, ()))
    return pids


def _network_of(pid: int) -> int | None:
    """Identifies a network by the inode of its table, because only a process's owner may read /proc/PID/ns."""
    try:
        return Path(f"/proc/{find_living_thread(pid)}/net/tcp").stat().st_ino
    except OSError:  # The process has ended.
        return None


def _open_files(pids: list[int]) -> tuple[set[str], bool]:
    """Returns the names of the files that the processes have open, and whether all could be read."""
    files = set()
    is_complete = True
    for pid in pids:
        try:
            for link in Path(f"/proc/{find_living_thread(pid)}/fd").iterdir():
                with suppress(FileNotFoundError):
                    files.add(str(link.readlink()))
        except PermissionError:
            is_complete = False
        except OSError:  # The process has ended.
            continue
    return files, is_complete


def _listening_sockets(pid: int) -> Iterator[tuple[str, int, str]]:
    """Yields the address, port and file name of each listener in the network of a process. Raises OSError."""
    tables = ("tcp", "tcp6") if Path("/proc/net/tcp6").exists() else ("tcp",)
    for table in tables:
        for socket in read_tcp_sockets(Path(f"/proc/{find_living_thread(pid)}/net/{table}")):
            if socket.is_listening:
                yield _address_text(socket.ip), socket.port, f"socket:[{socket.inode}]"


def _address_text(ip: IPv4Address | IPv6Address) -> str:
    """Returns an address such as ::ffff:10.0.0.1 in the notation of IPv4."""
    return str(ip.ipv4_mapped or ip) if isinstance(ip, IPv6Address) else str(ip)
