"""The record of the faults that were injected into a cluster, in a file of its directory. Timelines show them.

Each fault has a line when it begins, and another one when it has ended. The file is limited, so it loses old faults.
"""

import contextlib
import os
from collections.abc import Iterable, Iterator
from math import inf
from pathlib import Path

import msgspec

from minik8s.cluster.processes.process_identity import Process, find_process
from minik8s.kit.data import ids
from minik8s.kit.time.clock import MachineClock

_BYTES_MAX = 1024 * 1024
_ID_CHARACTERS = 10


class LoggedFault(msgspec.Struct, omit_defaults=True):
    """A fault of one kind that affected components. Times are seconds since the epoch, of this machine."""

    id: str
    at_s: float
    text: str = ""  # empty in an entry that only records `moved_s`
    component: str = ""
    until_s: float | None = None  # when the components were healthy again; None while it lasts
    writes_after_s: float | None = None  # how long no write succeeded
    moved_s: float = 0.0  # how far the cluster's time was moved forward at that time
    no_writes_for_s: float | None = None  # how long writes were tried, if none of them succeeded
    holder: Process | None = None  # the program that keeps it up, while it lasts
    kind: str = ""  # cut, delay or slow-disk. Other faults have none, as the supervisor's log shows their effect.

    def hold(self) -> None:
        """Note that it lasts until this process ends it."""
        self.holder = find_process(os.getpid())

    def end(self) -> None:
        """Note that it has ended now."""
        self.holder = None
        self.until_s = MachineClock().now_s()

    def is_abandoned(self) -> bool:
        """Whether its program has ended without recording the fault's end."""
        return self.holder is not None and not self.holder.is_alive()


def fault_log_path(directory: Path) -> Path:
    """Return the file with the faults of the cluster in `directory`."""
    return directory / "logs" / "faults.jsonl"


def _older_log_path(path: Path) -> Path:
    """Return where a full log is moved, in place of the one before it."""
    return path.with_suffix(".jsonl.1")


def new_fault(text: str, component: str = "", *, moved_s: float = 0.0) -> LoggedFault:
    """Return a fault that begins now. Without a text, it only records that the cluster's time was moved."""
    return LoggedFault(
        id=ids.random_name_suffix(ids.system_random(), _ID_CHARACTERS),
        at_s=MachineClock().now_s(),
        text=text,
        component=component,
        moved_s=moved_s,
    )


def append_fault(directory: Path, fault: LoggedFault) -> None:
    """Add the present state of a fault. A full disk does not prevent the fault."""
    path = fault_log_path(directory)
    with contextlib.suppress(OSError):
        if path.exists() and path.stat().st_size > _BYTES_MAX:
            path.replace(_older_log_path(path))
        with path.open("ab") as log:
            log.write(msgspec.json.encode(fault) + b"\n")


@contextlib.contextmanager
def record_fault(directory: Path, text: str, component: str = "") -> Iterator[LoggedFault]:
    """Record a fault that lasts as long as the block."""
    fault = new_fault(text, component)
    fault.hold()
    append_fault(directory, fault)
    try:
        yield fault
    finally:
        fault.end()
        append_fault(directory, fault)


class FaultOverlap(msgspec.Struct, frozen=True):
    """The other faults that have a part in what was measured during one."""

    together: tuple[str, ...] = ()  # the texts of those that lasted before writes went on
    next_text: str = ""  # of the first one that began later
    next_after_s: float = inf  # from the beginning of the measured fault to that of the next one


def find_overlap(fault: LoggedFault, faults: Iterable[LoggedFault]) -> FaultOverlap:
    """Return how the faults of a log, in the order of their times, overlap with the measurement of one of them."""
    measured_s = inf if fault.writes_after_s is None else fault.at_s + fault.writes_after_s
    together: list[str] = []
    for other in faults:
        if other.id == fault.id or not other.text:
            continue
        if other.at_s > measured_s:
            return FaultOverlap(tuple(together), other.text, other.at_s - fault.at_s)
        if other.holder or (other.until_s or other.at_s) > fault.at_s:
            together.append(other.text)
    return FaultOverlap(tuple(together))


def read_faults(directory: Path) -> list[LoggedFault]:
    """Return the faults of a cluster in the order of their times."""
    faults: dict[str, LoggedFault] = {}
    path = fault_log_path(directory)
    for file in (_older_log_path(path), path):
        with contextlib.suppress(FileNotFoundError), file.open("rb") as log:
            for line in log:
                with contextlib.suppress(msgspec.DecodeError):  # a line that was not written completely
                    fault = msgspec.json.decode(line, type=LoggedFault)
                    faults[fault.id] = fault  # The last line of a fault counts.
    for fault in faults.values():
        if fault.is_abandoned():
            fault.holder = None
    return sorted(faults.values(), key=lambda fault: fault.at_s)
