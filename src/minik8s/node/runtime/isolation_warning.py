"""The file in which a runtime without namespaces tells `minik8s up` and test clusters which pods it refuses."""

from contextlib import suppress
from pathlib import Path

_FILE = "isolation-warning"


def record_isolation_warning(root: Path, warning: str) -> None:
    """Writes the warning to the runtime's directory. An empty one removes that of an earlier start."""
    with suppress(OSError):  # A runtime also starts on a full disk.
        if warning:
            (root / _FILE).write_text(warning)
        else:
            (root / _FILE).unlink()


def read_isolation_warning(root: Path) -> str:
    """Returns the warning of the runtime with this directory; "" if it has namespaces."""
    with suppress(OSError):
        return (root / _FILE).read_text()
    return ""
