"""Definitions of nodes and commands of earlier releases. Programs reach them by their old names."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from minik8s.api.syntax.duration import format_duration
from minik8s.cluster import doctor
from minik8s.cluster.processes.supervisor_pool import FIRST_IMPORTS
from minik8s.cluster.processes.supervisor_state import spawn_supervisor
from minik8s.kit.machine import facts
from minik8s.kit.process.log import get_logger
from minik8s.kubectl.connection.errors import ErrorCollector
from minik8s.kubectl.resource_arguments import read_manifests
from minik8s.node.routes.desired_routes import DesiredRoute, route_change_commands
from minik8s.node.runtime.images import registry_hosts
from minik8s.node.runtime.images.limits import ImageLimits

log = get_logger("minik8s")

PROGRAMS = tuple(facts.PACKAGES)
PACKAGES = " ".join(facts.PACKAGES.values())
DOWNLOADS_MAX = ImageLimits().downloads
LAYER_BYTES_MAX = ImageLimits().layer_bytes
ENTRIES_MAX = ImageLimits().layer_files


def fault() -> str:
    """Returns what this machine lacks for the engine `oci`, or "" if it lacks nothing."""
    return doctor.engine_unavailable_reason("oci", facts.collect_machine_facts())


def spawn(directory: Path, imports: Iterable[str] = FIRST_IMPORTS) -> "subprocess.Popen[bytes]":
    """Starts the supervisor of the cluster in `directory`, which waits for its plan."""
    return spawn_supervisor(directory, imports)


def read_all(names: list[str], *, recursive: bool = False) -> Iterator[tuple[dict[str, Any], str]]:
    """Yields the objects in files and kustomizations, each with the name of its source. Raises CommandError."""
    flags: Any = SimpleNamespace(filename=names, recursive=recursive)
    errors = ErrorCollector()
    yield from read_manifests(flags, errors)
    errors.raise_collected()


def duration(seconds: float) -> str:
    """Formats a duration as Go does, rounded to milliseconds."""
    return format_duration(round(seconds * 1000) * 1_000_000)


def changes(wanted: Mapping[str, str], present: Mapping[str, str]) -> list[str]:
    """Returns the input for `ip -batch`. Both maps are from networks to the addresses of their next hops."""
    return route_change_commands(
        {cidr: DesiredRoute(ip) for cidr, ip in wanted.items()},
        {cidr: DesiredRoute(ip) for cidr, ip in present.items()},
    )


def send_signal(program: Any, number: signal.Signals) -> None:
    """Sends a signal to the process group of a container's program, if that still runs."""
    if program and program.is_alive():
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(program.pid, number)


def addresses(domain: str, mirrors: Mapping[str, Sequence[str]]) -> list[str]:
    """Returns the URLs from which images of a registry are requested, in order."""
    own = registry_hosts._default_hosts(domain)[0].url.removesuffix("/v2")
    return [*(url.rstrip("/") for url in mirrors.get(domain, ())), own]
