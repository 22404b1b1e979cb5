"""Follows or shortens the time in which the runtimes of a stopping cluster wait for their containers."""

from collections.abc import Callable
from pathlib import Path

from minik8s.cluster.processes.process_identity import Process, wait_for_exit
from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime.shutdown_files import ShutdownFiles

_NOTES_CHECK_S = 0.2


def skip_grace_periods(directory: Path) -> None:
    """Let the running runtimes of a cluster give containers only two seconds when they stop."""
    for files in _shutdown_files(directory):
        files.hurry()


def wait_and_report(
    directory: Path, processes: list[Process], timeout_s: float, report: Callable[[str], None]
) -> list[Process]:
    """Wait until the processes have ended, and report the containers that delay them. Returns those that still run."""
    clock = SystemClock()
    deadline_s = clock.monotonic_s() + timeout_s
    reported_counts = dict.fromkeys(_shutdown_files(directory), 0)
    running = [process for process in processes if process.is_alive()]
    while running and clock.monotonic_s() < deadline_s:
        running = wait_for_exit(running, _NOTES_CHECK_S)
        for files, count in reported_counts.items():
            notes = files.read_notes()
            for note in notes[count:]:
                report(note)
            reported_counts[files] = len(notes)
    return running


def forget_notes(directory: Path) -> None:
    """Delete the notes of the previous stop. The runtime of a removed node would never delete its own."""
    for files in _shutdown_files(directory):
        files.reset()


def _shutdown_files(directory: Path) -> list[ShutdownFiles]:
    return [ShutdownFiles(lock.parent) for lock in sorted(directory.glob("runtime-node*/lock"))]
