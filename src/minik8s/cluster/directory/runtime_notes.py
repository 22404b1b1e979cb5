"""Reads what the runtimes of a cluster have noted in their directories about the limits of the engine `process`."""

from pathlib import Path

from minik8s.node.runtime.isolation_warning import read_isolation_warning


def isolation_warning(directory: Path) -> str:
    """Return which pods the cluster refuses for lack of namespaces; "" if it has them. All its nodes are alike."""
    return read_isolation_warning(directory / "runtime-node-0")
