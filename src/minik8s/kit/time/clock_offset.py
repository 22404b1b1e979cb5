"""Stores how far a cluster's time is ahead of the machine's, in a directory that all processes of the cluster read.

The file `moved` contains the offset in seconds. Each process writes the offset that it uses to a file named after its
PID, and reads `moved` again on SIGUSR1.
"""

import os
import signal
from collections.abc import Callable, Mapping
from pathlib import Path

SIGNAL = signal.SIGUSR1


def read_offset(folder: Path) -> float:
    """Returns the offset in seconds; 0 if it was never set."""
    try:
        return float((folder / "moved").read_text())
    except FileNotFoundError:
        return 0.0


def write_offset(folder: Path, moved_s: float) -> None:
    """Sets the offset in seconds."""
    _write_atomically(folder, "moved", moved_s)


def apply_stored_offset(folder: Path, move: Callable[[float], None]) -> None:
    """Applies the stored offset to this process with `move`, and records that."""
    moved_s = read_offset(folder)
    move(moved_s)
    _write_atomically(folder, str(os.getpid()), moved_s)


def offsets_by_pid(folder: Path) -> Mapping[int, float]:
    """Returns the offset that each process uses, by PID. Includes processes that have ended."""
    return {int(path.name): float(path.read_text()) for path in folder.glob("[1-9]*") if path.name.isdigit()}


def _write_atomically(folder: Path, name: str, value: float) -> None:
    folder.mkdir(mode=0o700, exist_ok=True)
    hidden = folder / f".{name}"
    hidden.write_text(repr(value))
    hidden.rename(folder / name)
