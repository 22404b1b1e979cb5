"""The cluster in whose network this process runs, because `minik8s run` has started it or one of its ancestors.

Such a process has neither the machine's loopback nor the user's further IDs, and cannot enter the cluster's namespaces.
"""

import os
from pathlib import Path

VARIABLE = "MINIK8S_ENCLOSING_CLUSTER"


def variable_value(directory: Path) -> str:
    """Return the value of VARIABLE for the programs that share the network of this process."""
    return f"{_own_network()}:{directory}"


def enclosing_directory() -> Path | None:
    """Return the directory of that cluster; None on the machine, even if the variable has been carried there."""
    network, _, directory = os.environ.get(VARIABLE, "").partition(":")
    return Path(directory) if directory and network == _own_network() else None


def outside_needed_error(what: str, directory: Path) -> str:
    """Return the message that refuses something within the network of the cluster in `directory`."""
    return (
        f"{what} does not work within `minik8s run`, which has put this program into the network of cluster "
        f"{directory.name}. Nothing was done. Use another shell"
    )


def _own_network() -> str:
    return str(Path("/proc/self/ns/net").stat().st_ino)
