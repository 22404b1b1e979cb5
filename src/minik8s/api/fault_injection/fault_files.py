"""Files that carry injected API faults to the API servers of a machine, and report which requests were hit.

`minik8s fault api` and the test fixtures write a file for each fault into a directory that the API servers read. The
process that writes it keeps it locked (`file_locks`), so the fault ends with that process. Beside it is the list of
matching requests, which all API servers share, so that a fault with `times=2` hits two requests in total.
"""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

import msgspec

from minik8s.api.fault_injection.faults import Fault
from minik8s.api.fault_injection.request_filter import RequestSummary, summarize_request
from minik8s.api.request import Request
from minik8s.kit.process.file_locks import is_locked, publish_locked_file

_SUFFIX = ".json"
_REQUESTS_SUFFIX = ".requests"


@dataclass(slots=True, eq=False)
class FaultFile:
    """The file of an injected API fault. Decides whether the fault hits a request, and records the requests."""

    path: Path
    fault: Fault
    matched: int = 0  # the number of matching requests so far, of all API servers
    hits: list[RequestSummary] = field(default_factory=list)  # those of them that the fault has affected
    _read_bytes: int = 0  # number of bytes read from the list of requests

    def matches(self, request: Request, user: str, impersonator: str = "") -> bool:
        """Whether the fault can hit this request."""
        return any(self.fault.matches(request, name) for name in {user, impersonator or user})

    def record_and_decide_injection(self, request: Request, user: str, impersonator: str = "") -> bool:
        """Whether the fault hits this request. The request is recorded; without a record it is not hit.

        An impersonated request belongs to both users: a program does not escape its faults by acting as another user.
        """
        if not self.matches(request, user, impersonator):
            return False
        with contextlib.suppress(OSError), self.requests.open("r+b", buffering=0) as log:
            fcntl.flock(log, fcntl.LOCK_EX)
            if not os.fstat(log.fileno()).st_nlink:
                return False  # The fault has ended meanwhile, and its hits are already reported.
            self._read_new_hits(log)
            is_affected = self.fault.should_affect_next_request(self.matched, len(self.hits))
            log.write(msgspec.json.encode(summarize_request(request, user) if is_affected else None) + b"\n")
            return is_affected
        return False

    def read_affected_requests(self) -> list[RequestSummary]:
        """Returns the requests that were hit so far, or all of them once the fault has ended."""
        with contextlib.suppress(FileNotFoundError), self.requests.open("rb") as log:
            fcntl.flock(log, fcntl.LOCK_SH)
            self._read_new_hits(log)
        return self.hits

    def close(self) -> None:
        """Ends the fault: no request is hit after this, and `read_affected_requests` then returns the complete list."""
        with contextlib.suppress(FileNotFoundError), self.requests.open("rb") as log:
            fcntl.flock(log, fcntl.LOCK_EX)
            self._read_new_hits(log)
            self.requests.unlink()

    @property
    def requests(self) -> Path:
        """The file with one line for each matching request: its summary if it was hit, and else `null`."""
        return self.path.with_suffix(_REQUESTS_SUFFIX)

    def _read_new_hits(self, log: BinaryIO) -> None:
        log.seek(self._read_bytes)
        lines = log.read()
        self._read_bytes += len(lines)
        requests = [msgspec.json.decode(line, type=RequestSummary | None) for line in lines.splitlines()]
        self.matched += len(requests)
        self.hits += filter(None, requests)


class ActiveFaultsDirectory:
    """The directory with the active API faults of a machine."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._entries: dict[str, FaultFile] = {}

    def read_active_faults(self) -> list[FaultFile]:
        """Returns the faults that have not ended. A fault is the same object in each result."""
        entries = {}
        for name in self._fault_file_names():
            if entry := self._entries.get(name) or _load_fault_file(self._path / name):
                entries[name] = entry
        self._entries = entries
        return [entry for entry in self._entries.values() if is_locked(entry.path)]

    def _fault_file_names(self) -> list[str]:
        try:
            return sorted(path.name for path in self._path.iterdir() if path.suffix == _SUFFIX)
        except FileNotFoundError:
            return []


def _load_fault_file(path: Path) -> FaultFile | None:
    """Reads a fault; None if it has ended meanwhile."""
    with contextlib.suppress(FileNotFoundError):
        return FaultFile(path, msgspec.json.decode(path.read_bytes(), type=Fault))
    return None


@contextlib.contextmanager
def activate_fault(fault: Fault, folder: Path, name: str) -> Iterator[FaultFile]:
    """Keeps a fault active within the `with` block, or until this process ends.

    Raises ValueError if an API server could not read the fault.
    """
    text = msgspec.json.encode(fault)
    msgspec.json.decode(text, type=Fault)  # It raises the error that an API server would get.
    folder.mkdir(mode=0o700, exist_ok=True)
    _delete_stale_requests(folder)
    fault_file = FaultFile(folder / f"{name}{_SUFFIX}", fault)
    fault_file.requests.touch(mode=0o600)
    try:
        with publish_locked_file(fault_file.path, text):
            yield fault_file
    finally:
        fault_file.close()


def _delete_stale_requests(folder: Path) -> None:
    """Deletes the lists of requests that killed processes have left."""
    for path in folder.glob(f"*{_SUFFIX}"):
        if not is_locked(path):
            path.with_suffix(_REQUESTS_SUFFIX).unlink(missing_ok=True)
