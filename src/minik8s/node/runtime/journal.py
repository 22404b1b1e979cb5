"""Stores the state of a runtime whose containers have no files of their own (engine `fake`) in one file.

ROOT/journal has a JSON entry for each change. Writing one takes microseconds, and needs no thread. It is read once, and
rewritten without outdated entries when there are many of them. Incomplete entries, as after a full disk, are skipped.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import ParamSpec, TypeVar

import msgspec

from minik8s.node.runtime.state import ContainerRecord, NetworkRecord, SandboxRecord, State

OUTDATED_MAX = 1000
"""How many more entries than records the file may have."""

P = ParamSpec("P")
T = TypeVar("T")


class _Entry(msgspec.Struct, omit_defaults=True):
    """A change: the new state of one record, or the id of one that was removed."""

    sandbox: SandboxRecord | None = None
    container: ContainerRecord | None = None
    network: NetworkRecord | None = None
    gone: str = ""


class RuntimeJournal(State):
    """Stores the state of a runtime with the engine `fake` in one file, ROOT/journal.

    Files of `State` from an earlier version are taken over.
    """

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self._path = root / "journal"
        self._fd = -1
        self._count = 0  # of entries in the file
        self._live: dict[str, _Entry] = {}  # the newest entry of each record by id; "": of the network

    def save_sandbox(self, record: SandboxRecord) -> None:
        self._write(record.id, _Entry(sandbox=record))

    def save_container(self, record: ContainerRecord) -> None:
        self._write(record.id, _Entry(container=record))

    def save_network(self, record: NetworkRecord) -> None:
        self._write("", _Entry(network=record))

    def drop_sandbox(self, sandbox_id: str) -> None:
        self._drop(sandbox_id)

    def drop_container(self, container_id: str) -> None:
        self._drop(container_id)

    def sandboxes(self) -> list[SandboxRecord]:
        return [entry.sandbox for entry in self._entries() if entry.sandbox]

    def containers(self) -> list[ContainerRecord]:
        return [entry.container for entry in self._entries() if entry.container]

    def network(self) -> NetworkRecord:
        return next((entry.network for entry in self._entries() if entry.network), NetworkRecord())

    async def run_blocking(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls the function at once: nothing blocks here."""
        return function(*args, **kwargs)

    def _entries(self) -> list[_Entry]:
        self._open()
        return list(self._live.values())

    def _open(self) -> None:
        """Reads the file, and rewrites it without outdated entries."""
        if self._fd >= 0:
            return
        if not self._path.exists():
            self._live = {record.id: _Entry(sandbox=record) for record in super().sandboxes()}
            self._live |= {record.id: _Entry(container=record) for record in super().containers()}
            self._live[""] = _Entry(network=super().network())
        else:
            for line in self._path.read_bytes().splitlines():
                try:
                    entry = msgspec.json.decode(line, type=_Entry)
                except (msgspec.DecodeError, msgspec.ValidationError):
                    continue
                record = entry.sandbox or entry.container
                if entry.gone:
                    self._live.pop(entry.gone, None)
                else:
                    self._live[record.id if record else ""] = entry
        self._rewrite()

    def _rewrite(self) -> None:
        self.root.mkdir(parents=True, exist_ok=True, mode=0o700)
        scratch = self._path.with_suffix(".new")
        fd = os.open(scratch, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND | os.O_CLOEXEC, 0o600)
        try:
            _write_all(fd, b"\n".join(map(_encoded, self._live.values())))
        except OSError:
            os.close(fd)
            raise
        scratch.replace(self._path)
        if self._fd >= 0:
            os.close(self._fd)
        self._fd, self._count = fd, len(self._live)

    def _write(self, name: str, entry: _Entry) -> None:
        """Store an entry under the id of its record. Raises OSError."""
        self._open()
        self._live[name] = entry
        self._append(_encoded(entry))

    def _drop(self, name: str) -> None:
        self._open()
        if self._live.pop(name, None):
            self._append(_encoded(_Entry(gone=name)))

    def _append(self, entry: bytes) -> None:
        # The line break comes first, so that an entry after an incomplete one is complete.
        _write_all(self._fd, b"\n" + entry)
        self._count += 1
        if self._count > len(self._live) * 2 + OUTDATED_MAX:
            self._rewrite()


def _encoded(entry: _Entry) -> bytes:
    return msgspec.json.encode(entry)


def _write_all(fd: int, content: bytes) -> None:
    """Writes everything. On a full disk, a single write can store a part without an error. Raises OSError."""
    while content:
        content = content[os.write(fd, content) :]
