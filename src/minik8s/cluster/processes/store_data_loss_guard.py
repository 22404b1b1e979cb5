"""Keeps a store member from starting empty after it has lost its data.

The first members of a store always get the flags of a new one. Without data, a single member, or a majority, would
create an empty store. So a file outside of the member's directory records that it has had data.
"""

from contextlib import suppress
from pathlib import Path

from minik8s.kit.process.advice import advised_deletion, advised_member_recovery

_FORKED = "forked"


def mark_member_has_data(directory: Path, member: str) -> None:
    """Record that a member of the cluster in `directory` has data, if it does."""
    if any((directory / member).glob("wal/*.wal")):
        with suppress(OSError):  # The next start records it.
            marker_file(directory, member).write_text("")


def mark_member_as_forked(directory: Path, member: str) -> None:
    """Record that a member has data, which is only in memory until it is stopped. Raises OSError."""
    marker_file(directory, member).write_text(_FORKED)


def unsaved_fork_error(directory: Path, member: str) -> str:
    """Return the error and its remedy if a fork has ended without saving its data; otherwise ""."""
    marker = marker_file(directory, member)
    if _has_data(directory / member) or not marker.exists() or marker.read_text() != _FORKED:
        return ""
    return (
        f"cluster {directory.name} has lost its data: it is a fork, which only saves its data when it is stopped, "
        "and it was killed, lost power, or could not write to its disk. "
        f"Run {advised_deletion(directory, 'what is left of it')}, and fork it again"
    )


def forget_member_data(directory: Path, member: str) -> None:
    """Let a member start without data, as it has been removed from the store."""
    marker_file(directory, member).unlink(missing_ok=True)


def data_loss_error(directory: Path, member: str) -> str:
    """Return the error and its remedies if a member has lost its data; otherwise ""."""
    data = directory / member
    if _has_data(data) or not marker_file(directory, member).exists():
        return ""
    return f"{member} has lost its data: its log is missing in {data}. {advised_member_recovery(data, member)}"


def _has_data(data: Path) -> bool:
    """Whether a directory has a log, or a restored snapshot to which no log belongs yet."""
    is_log_deleted = (data / "initial-cluster-state").exists() and not (data / "wal").exists()
    return any(data.glob("wal/*.wal")) or (any(data.glob("snap/*.snap")) and not is_log_deleted)


def marker_file(directory: Path, member: str) -> Path:
    """Return the file that records that a member has had data."""
    return directory / "run" / f"{member}.has-data"
