"""Two files through which commands follow and shorten the shutdown of a runtime, whose socket is closed by then.

    ROOT/shutdown-notes   the runtime appends a sentence for each container that it waits for, or has to kill
    ROOT/shutdown-hurry   a command creates it if the data of pods does not matter, also during the shutdown

A runtime deletes both at its start. If they cannot be written, the shutdown is only silent, or takes longer.
"""

from contextlib import suppress
from pathlib import Path

GRACE_S_MAX = 60.0
"""The limit for the grace period of pods. It leaves time for the other components within systemd's 90 seconds."""

_NOTES = "shutdown-notes"
_HURRY = "shutdown-hurry"


class ShutdownFiles:
    """The files of the runtime with the directory `root`."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def reset(self) -> None:
        """Deletes the files of the previous shutdown."""
        for name in (_NOTES, _HURRY):
            with suppress(OSError):
                (self._root / name).unlink()

    def hurry(self) -> None:
        """Asks the runtime not to wait for the grace periods of pods when it stops."""
        with suppress(OSError):
            (self._root / _HURRY).touch(exist_ok=False)

    def is_hurried(self) -> bool:
        """Returns whether `hurry` was called, or the directory was deleted with the cluster."""
        return (self._root / _HURRY).exists() or not self._root.exists()

    def add_note(self, note: str) -> None:
        """Appends a sentence for the user."""
        with suppress(OSError), (self._root / _NOTES).open("a") as file:
            file.write(f"{note}\n")

    def read_notes(self) -> list[str]:
        """Returns the sentences that were written completely."""
        try:
            return (self._root / _NOTES).read_text(errors="replace").split("\n")[:-1]
        except OSError:
            return []
