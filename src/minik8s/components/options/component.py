"""Common parts of all commands that run a component: logging, health endpoint, leader election and the main loop."""

import functools
import gc
import logging
import socket
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from minik8s.components.options.option_types import DURATION, PORT_OR_0, option_group
from minik8s.kit.crypto.lazy_trust_store import import_aiohttp_with_lazy_ca_load
from minik8s.kit.data import ids
from minik8s.kit.process import log
from minik8s.kit.process.candidate_identity import lock_identity
from minik8s.kit.time import clock_offset, cluster_timers
lazy from minik8s.client.leader import LeaderElectionTiming
lazy from minik8s.kit.process import injected_faults, run
lazy from minik8s.kit.process.run import Component

if TYPE_CHECKING:  # A class loads the lazy names in its fields at once.
    from minik8s.control.apiserver.storage.store import Store
    from minik8s.kit.crypto.identity import Identity
    from minik8s.kit.process.injected_faults import ProcessFaults
    from minik8s.kit.process.run import ComponentWithHealthAddress

_FAULTS = "minik8s.faults"  # the key of the component's injected faults in the `meta` of click's context
COLLECTIONS = (10_000, 10, 10)
"""Thresholds of Python's garbage collector. With the default ones, it took an eighth of the time of a status patch,
because each request creates hundreds of dicts, which never form cycles."""


def _validate_log_level(ctx: click.Context, param: click.Parameter, value: str) -> str:
    if value.upper() not in logging.getLevelNamesMapping():
        raise click.BadParameter(f"{value!r} is not debug, info, warning or error")
    return value


_COMPONENT_FLAGS = option_group(
    click.option(
        "--log-level",
        default="info",
        callback=_validate_log_level,
        show_default=True,
        help="Lowest level of messages to log to standard error: debug, info, warning or error.",
    ),
    click.option(
        "--time-dir",
        type=click.Path(file_okay=False, path_type=Path),
        help="Use the time of a cluster, which `minik8s clock` can move forward, instead of that of this machine. The "
        "directory is NAME/run/time in the --data-dir of the cluster NAME, which must be made with `minik8s up "
        "--fault-injection`.  [default: use the time of this machine]",
    ),
    # Only the plan of a cluster sets it: the directory with the faults, followed by the component's name.
    click.option("--injected-faults", type=click.Path(path_type=Path), hidden=True),
    click.option(
        "--health-port",
        type=PORT_OR_0,
        default=0,
        show_default=True,
        help="Port on 127.0.0.1 that serves /healthz, /livez, /readyz and /metrics over HTTP. 0: do not serve them.",
    ),
)
_ELECTION_FLAGS = option_group(
    click.option(
        "--leader-elect",
        type=bool,
        default=True,
        show_default=True,
        help="Elect a leader among several instances. Only the leader changes objects in the API, and another "
        "instance takes over if it fails. With false, this instance changes objects without an election, which is only "
        "safe if no other one runs.",
    ),
    click.option(
        "--leader-elect-lease-duration",
        type=DURATION,
        default="15s",
        show_default=True,
        help="How long the other instances wait after the last renewal of a leader that has failed, before one of "
        "them takes over. A leader that is stopped normally is replaced within --leader-elect-retry-period. At least "
        "1s, and longer than --leader-elect-renew-deadline: for 10s or less, set that flag, too, and for 2.4s or less "
        "also --leader-elect-retry-period. Ignored with --leader-elect false.",
    ),
    click.option(
        "--leader-elect-renew-deadline",
        type=DURATION,
        default="10s",
        show_default=True,
        help="How long the leader tries to renew its Lease before it stops leading and stands by. It renews the Lease "
        "at least twice in this time. Must be shorter than --leader-elect-lease-duration, by default 15s, and longer "
        "than 1.2 times --leader-elect-retry-period, by default 2s. Ignored with --leader-elect false.",
    ),
    click.option(
        "--leader-elect-retry-period",
        type=DURATION,
        default="2s",
        show_default=True,
        help="Interval at which the instances that stand by try to acquire the Lease. --leader-elect-renew-deadline, "
        "by default 10s, must be longer than 1.2 times this time. Ignored with --leader-elect false.",
    ),
    click.option(
        "--leader-elect-identity-file",
        type=click.Path(dir_okay=False, path_type=Path),
        help="File in which this instance holds a lock while it runs; it is created if it does not exist. If a leader "
        "with the same file has ended, this instance takes over at once. Use one file for all instances on a machine. "
        "Ignored with --leader-elect false.  [default: wait until the Lease expires]",
    ),
    click.option(
        "--leader-elect-instance",
        metavar="NAME",
        default="",
        help="Name of this instance, such as scheduler-1, which becomes a part of its identity in the Lease. Ignored "
        "without --leader-elect-identity-file, and with --leader-elect false.  [default: none]",
    ),
)


@dataclass(slots=True)
class ComponentGroup:
    """Components that run in one process.

    A command whose click context has this object adds its component here and returns.
    """

    parts: list[ComponentWithHealthAddress] = field(default_factory=list)
    time_dir: Path | None = None
    faults: ProcessFaults | None = None
    store: Store | None = None
    """The store in this process, which an API server uses instead of --etcd-servers."""
    connect: Callable[[Identity], Any] | None = None
    """Returns a transport to the API server in this process, which clients then use instead of --server."""
    _log_levels: list[str] = field(default_factory=list)

    def add_log_level(self, level: str) -> str:
        """Notes the level of a further component, and returns that of the process: the most detailed one."""
        self._log_levels.append(level)
        return min(self._log_levels, key=lambda name: logging.getLevelNamesMapping()[name.upper()])


def as_component_command(function: Callable[..., Component]) -> Callable[..., None]:
    """Decorator that runs the component returned by the function, until a signal arrives.

    It adds the flags --log-level, --time-dir and --health-port.
    """

    @functools.wraps(function)
    def command(
        *, log_level: str, health_port: int, time_dir: Path | None, injected_faults: Path | None, **flags: Any
    ) -> None:
        if click.get_current_context().invoked_subcommand:
            return  # A command with subcommands only runs its component if no subcommand is given.
        # The libraries of a server are imported only here, because a subcommand such as `store get` is a client.
        import_aiohttp_with_lazy_ca_load()

        # Either a group, or the file by which the component tells its supervisor that it has been healthy.
        shared = click.get_current_context().find_root().obj
        log.configure(shared.add_log_level(log_level) if isinstance(shared, ComponentGroup) else log_level)
        if time_dir:
            cluster_timers.set_clock_offset(clock_offset.read_offset(time_dir))
        faults = _process_faults(injected_faults, shared) if injected_faults else None
        click.get_current_context().meta[_FAULTS] = faults
        component = function(**flags)
        _collect_garbage_less_often()

        health_address = ("127.0.0.1", health_port) if health_port else None
        if isinstance(shared, ComponentGroup):
            shared.parts.append(run.ComponentWithHealthAddress(component, health_address))
            shared.time_dir = time_dir
            return
        raise SystemExit(
            run.serve(component, health_address=health_address, time_dir=time_dir, faults=faults, health_mark=shared)
        )

    return _COMPONENT_FLAGS(command)


def _collect_garbage_less_often() -> None:
    """Raises the thresholds to COLLECTIONS, unless the component has set higher ones, as the store does."""
    if gc.get_threshold()[0] < COLLECTIONS[0]:
        gc.set_threshold(*COLLECTIONS)


def current_faults() -> ProcessFaults | None:
    """Returns the injected faults of the component that is being created; None without fault injection."""
    return click.get_current_context().meta.get(_FAULTS)


def _process_faults(path: Path, shared: object) -> ProcessFaults:
    """The path is the directory with the faults, and then the component's name. A group shares one result."""
    if not isinstance(shared, ComponentGroup):
        return injected_faults.ProcessFaults(path.parent, [path.name])
    shared.faults = shared.faults or injected_faults.ProcessFaults(path.parent, [])
    shared.faults.names.add(path.name)
    return shared.faults


def leader_election_flags(function: Callable[..., None]) -> Callable[..., None]:
    """Adds upstream's --leader-elect flags to a command, which gets `leader_elect`, `timing` and `identity`."""

    @functools.wraps(function)
    def command(
        *,
        leader_elect_lease_duration: float,
        leader_elect_renew_deadline: float,
        leader_elect_retry_period: float,
        leader_elect_identity_file: Path | None,
        leader_elect_instance: str,
        **flags: Any,
    ) -> None:
        identity = f"{socket.gethostname()}_{ids.new_uuid(ids.system_random())}"
        if not flags["leader_elect"]:
            function(timing=LeaderElectionTiming(), identity=identity, **flags)
            return
        timing = LeaderElectionTiming(
            leader_elect_lease_duration, leader_elect_renew_deadline, leader_elect_retry_period
        )
        if problem := timing.fault():
            raise click.UsageError(f"--leader-elect-…: {problem}")
        if leader_elect_identity_file:
            try:
                identity = lock_identity(leader_elect_identity_file, identity, leader_elect_instance)
            except OSError as error:
                message = f"--leader-elect-identity-file: {leader_elect_identity_file}: {error.strerror}"
                raise click.UsageError(message) from error
        function(timing=timing, identity=identity, **flags)

    return _ELECTION_FLAGS(command)
