"""The files that tell the processes of a cluster which connections are cut or delayed, and which disks are slow.

`minik8s fault` writes a file for each fault into a directory, and keeps it locked, so the fault ends with that process.
Each component has a named pipe there. A byte in it makes the component read the files (`injected_faults`).
"""

import contextlib
import fcntl
import os
import sys
import termios
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

import msgspec

from minik8s.kit.net.delayed_connection import CUT
from minik8s.kit.process.file_locks import is_locked, publish_locked_file

Address = tuple[str, int]
_PIPE_SUFFIX = ".pipe"


class AffectedConnections(msgspec.Struct, frozen=True, kw_only=True):
    """The connections that the components `sources` open to `destinations`, and which of their data a fault hits."""

    sources: frozenset[str]
    destinations: frozenset[Address]
    hits_sent: bool
    hits_received: bool


class InjectedFault(msgspec.Struct, frozen=True, kw_only=True):
    """A fault of the connections or of the disk of the components `targets`."""

    kind: str  # cut, delay, reset, slow-disk or damage
    targets: frozenset[str]
    connections: tuple[AffectedConnections, ...] = ()
    delay_s: float = 0.0

    @property
    def appliers(self) -> frozenset[str]:
        """The components whose processes apply the fault."""
        return self.targets.union(*(connections.sources for connections in self.connections))

    def connections_to(self, address: Address, names: Collection[str]) -> list[AffectedConnections]:
        """Returns the affected connections that the components `names` open to an address."""
        return [
            affected
            for affected in self.connections
            if address in affected.destinations and affected.sources.intersection(names)
        ]


def connection_delays(faults: Iterable[InjectedFault], names: Collection[str], address: Address) -> tuple[float, float]:
    """Returns the delays of what the components `names` send to an address, and of what they receive from it."""
    sent_s = 0.0
    received_s = 0.0
    for fault in faults:
        affected = fault.connections_to(address, names)
        delay_s = CUT if fault.kind == "cut" else fault.delay_s
        if any(connections.hits_sent for connections in affected):
            sent_s += delay_s
        if any(connections.hits_received for connections in affected):
            received_s += delay_s
    return sent_s, received_s


def is_reset(faults: Iterable[InjectedFault], names: Collection[str], address: Address) -> bool:
    """Whether the connections of the components `names` to an address break, and new ones are refused."""
    return any(fault.kind == "reset" and fault.connections_to(address, names) for fault in faults)


def disk_delay_s(faults: Iterable[InjectedFault], names: Collection[str]) -> float:
    """Returns how much longer each write to the disk takes for the components `names`."""
    return sum(fault.delay_s for fault in faults if fault.kind == "slow-disk" and not fault.targets.isdisjoint(names))


def read_injected_faults(directory: Path) -> list[InjectedFault]:
    """Returns the faults that last now."""
    faults = []
    for path in directory.glob("*.json"):
        with contextlib.suppress(OSError, msgspec.DecodeError):  # The fault has ended meanwhile.
            if is_locked(path):
                faults.append(msgspec.json.decode(path.read_bytes(), type=InjectedFault))
    return faults


@contextlib.contextmanager
def publish_fault(directory: Path, name: str, fault: InjectedFault, notified: Collection[str]) -> Iterator[None]:
    """Keeps a fault in the directory during the block. Notifies components of its start and end. Raises OSError."""
    try:
        with publish_locked_file(directory / f"{name}.json", msgspec.json.encode(fault)):
            _notify(directory, notified)
            yield
    finally:
        _notify(directory, notified)


def open_notification_pipe(directory: Path, name: str) -> int:
    """Returns the descriptor from which a component reads its notifications. Raises OSError."""
    directory.mkdir(mode=0o700, exist_ok=True)
    path = directory / f"{name}{_PIPE_SUFFIX}"
    with contextlib.suppress(FileExistsError):
        os.mkfifo(path, 0o600)
    return os.open(path, os.O_RDWR | os.O_NONBLOCK)  # Without a writer of its own, the pipe would always be readable.


def remove_unused_pipes(directory: Path) -> None:
    """Removes the pipes of stopped components. A program that copies the cluster's files would fail at a pipe."""
    with contextlib.suppress(OSError):
        for path in directory.glob(f"*{_PIPE_SUFFIX}"):
            if path.is_fifo() and _unread_bytes(directory, path.stem) is None:
                path.unlink()


def listening_names(directory: Path) -> list[str]:
    """Returns the components and test clients whose processes apply faults now."""
    names = (path.name.removesuffix(_PIPE_SUFFIX) for path in directory.glob(f"*{_PIPE_SUFFIX}"))
    return sorted(name for name in names if _unread_bytes(directory, name) is not None)


def has_unread_notification(directory: Path, name: str) -> bool:
    """Whether the process of a component runs, and has not yet applied the last change."""
    return bool(_unread_bytes(directory, name))


def _notify(directory: Path, names: Iterable[str]) -> None:
    for name in names:
        # A component without a process reads the files when it starts. One with a full pipe is notified already.
        with contextlib.suppress(OSError), _open_for_writing(directory, name) as pipe:
            os.write(pipe, b"\n")


def _unread_bytes(directory: Path, name: str) -> int | None:
    """Returns how many notifications wait in the pipe of a component; None if no process reads it."""
    with contextlib.suppress(OSError), _open_for_writing(directory, name) as pipe:
        return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)
    return None


@contextlib.contextmanager
def _open_for_writing(directory: Path, name: str) -> Iterator[int]:
    """Raises OSError if no process reads the pipe."""
    pipe = os.open(directory / f"{name}{_PIPE_SUFFIX}", os.O_WRONLY | os.O_NONBLOCK)
    try:
        yield pipe
    finally:
        os.close(pipe)
