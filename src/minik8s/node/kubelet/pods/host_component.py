"""The description of a component that runs as a process of this machine, and that the kubelet shows as a pod."""

from collections.abc import AsyncIterator, Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec


class HostProcessShownAsPod(msgspec.Struct, frozen=True):
    """The manifest of the component's pod, the pod's status without addresses, and the file with the log.

    `usage` returns the CPU time in seconds and the memory in bytes that its process uses; None if that is unknown.
    """

    manifest: dict[str, Any]
    status: dict[str, Any]
    log: Path
    started_at_s: float = 0.0
    usage: Callable[[], tuple[float, int] | None] = lambda: None


Follow = Callable[[], AsyncIterator[Sequence[HostProcessShownAsPod]]]
"""Yields the components that a node shows, and yields them again after each change."""
