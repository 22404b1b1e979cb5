"""Remembers which cluster the user has started last. Destructive commands without --name take no other one."""

from contextlib import suppress
from pathlib import Path

_FILE = ".minik8s-latest"


def record_latest_start(directory: Path) -> None:
    """Record that a command of the user has started the cluster in `directory`."""
    with suppress(OSError):  # Without the record, the user has to give the name.
        (directory.parent / _FILE).write_text(f"{directory.name}\n")


def forget_other_start(directory: Path) -> None:
    """Call this before a start. If that fails, a deletion that follows it must not take another cluster."""
    if latest_started_name(directory.parent) != directory.name:
        forget_latest_start(directory.parent)


def forget_latest_start(data_directory: Path, name: str | None = None) -> None:
    """Forget the cluster that was started last; with a `name`, only if it is that one."""
    if (latest := latest_started_name(data_directory)) and name in (None, latest):
        with suppress(OSError):
            (data_directory / _FILE).unlink()


def latest_started_name(data_directory: Path) -> str:
    """Return the name of the cluster that was started last; "" if it is unknown."""
    try:
        name, is_complete, _ = (data_directory / _FILE).read_text().partition("\n")
    except (OSError, UnicodeDecodeError):
        return ""
    return name if is_complete else ""
