"""The file in which a runtime tells `minik8s up` that it cannot mount volumes."""

from contextlib import suppress
from pathlib import Path

SEE_DOCTOR = "`minik8s doctor` shows what helps"  # the end of a warning
_FILE = "mount-warning"


def record_mount_warning(root: Path, warning: str) -> None:
    """Writes the warning to the runtime's directory. An empty one removes that of an earlier start."""
    with suppress(OSError):  # A runtime also starts on a full disk.
        if warning:
            (root / _FILE).write_text(warning)
        else:
            (root / _FILE).unlink()


def read_mount_warning(root: Path) -> str:
    """Returns the warning of the runtime with this directory; "" if it has none."""
    with suppress(OSError):
        return (root / _FILE).read_text()
    return ""
