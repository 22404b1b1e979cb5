"""`minik8s fault`: injects faults into a running cluster, and prints how long writes failed."""

import functools
import os
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any

import click

from minik8s.cli.fault_api import command as api
from minik8s.cli.options.cluster_selection import cluster_flags, running_components, select_cluster_directory
from minik8s.cli.options.option_types import DURATION, exit_with_message_on_error
from minik8s.cluster.directory.cluster import Cluster, ClusterError, load_cluster
from minik8s.cluster.faults import schedule as fault_schedule
from minik8s.kit.time.clock import SystemClock

if TYPE_CHECKING:
    from minik8s.cluster.faults.faults import ClusterFaultInjector
    from minik8s.cluster.faults.outage import Outage


def _complete_target(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    from minik8s.cluster.faults.faults import list_fault_targets

    return [
        target
        for target in list_fault_targets(running_components(ctx, ctx.params.get("name")))
        if target.startswith(incomplete)
    ]


_target = click.argument("target", shell_complete=_complete_target)
_for = click.option(
    "--for",
    "lasts_s",
    type=DURATION,
    default="5s",
    show_default=True,
    help="How long the fault lasts, such as 30s or 1m. Then the component works again, and the command ends "
    "when it is healthy.",
)


@click.group()
def command() -> None:
    """Inject faults into a running cluster, and measure how long writes fail.

    TARGET is a component as `minik8s status` lists it (store-1), all components of a kind (apiserver), a node with its
    pods (node-1), or `leader`, the current leader of the store. Each fault ends by itself, or with Ctrl-C.

    \b
    minik8s fault kill leader
    minik8s fault pause apiserver-0 --for 5s
    minik8s fault schedule --seed 7 --for 60s
    minik8s fault api conflict --resources configmaps --times 2
    """


def _with_cluster_flags(function: Callable[..., None]) -> Callable[..., None]:
    """Adds the flags that select a cluster. The function gets the cluster as `cluster`, and its `faults`."""

    @functools.wraps(function)  # wraps keeps the flags that the function already has.
    def called(name: str | None, data_dir: Path | None, **arguments: Any) -> None:
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # disables gRPC's own log messages
        from minik8s.cluster.faults.faults import ClusterFaultInjector
        from minik8s.cluster.faults.outage import FaultError

        with exit_with_message_on_error(FaultError, ClusterError):
            directory = select_cluster_directory(name, data_dir)
            cluster = load_cluster(directory)
            if cluster is None:
                raise ClusterError(
                    f"{directory.name} is a node of a cluster on another machine: run this command there"
                )
            function(faults=ClusterFaultInjector(cluster, directory), cluster=cluster, **arguments)

    return cluster_flags(called)


@command.command()
@_target
@click.option(
    "--for",
    "lasts_s",
    type=DURATION,
    help="How long the target stays down after each kill, such as 30s. It is at least the supervisor's delay, which "
    "begins at 0.1 seconds and doubles, up to 10 seconds, each time the target ends within 10 seconds after its start. "
    " [default: only this delay]",
)
@click.option(
    "--times",
    type=click.IntRange(1),
    default=1,
    show_default=True,
    help="How many times to kill the target. With --for, the next kill follows when the target is healthy again; "
    "otherwise, when writes succeed again. `leader` is the store's leader at the time of each kill.",
)
@_with_cluster_flags
def kill(faults: "ClusterFaultInjector", cluster: Cluster, target: str, lasts_s: float | None, times: int) -> None:
    """Kill a component with SIGKILL. The supervisor restarts it.

    TARGET is a component as `minik8s status` lists it (store-1), all components of a kind (apiserver), a node (node-1),
    or `leader`, the current leader of the store.

    \b
    minik8s fault kill leader --times 5
    minik8s fault kill node-1 --for 1m
    """
    for _ in range(times):
        if lasts_s is None:
            click.echo(faults.kill(target))
        else:
            _hold_fault_and_report(faults.killed(target), lasts_s)


@command.command()
@_target
@_for
@_with_cluster_flags
def pause(faults: "ClusterFaultInjector", cluster: Cluster, target: str, lasts_s: float) -> None:
    """Pause a component with SIGSTOP for a while. Its connections stay open, and it does not respond.

    TARGET is a component as `minik8s status` lists it (store-1), all components of a kind (apiserver), a node (node-1),
    or `leader`, the current leader of the store.

    \b
    minik8s fault pause apiserver-0 --for 5s
    """
    _hold_fault_and_report(faults.keep_paused(target), lasts_s)


@command.command()
@_target
@_with_cluster_flags
def resume(faults: "ClusterFaultInjector", cluster: Cluster, target: str) -> None:
    """Resume a paused component: from another terminal, or after `fault pause` itself was killed.

    TARGET is the one that was paused. `leader` resumes all paused store members.

    \b
    minik8s fault resume apiserver-0
    """
    click.echo(f"resumed {', '.join(faults.resume(target))}")


@command.command()
@_target
@_with_cluster_flags
def restart(faults: "ClusterFaultInjector", cluster: Cluster, target: str) -> None:
    """Restart components with SIGTERM, one after the other, and wait until each is ready again.

    TARGET is a component as `minik8s status` lists it (store-1), all components of a kind (apiserver), a node (node-1),
    or `leader`, the current leader of the store.

    \b
    minik8s fault restart apiserver
    """
    clock = SystemClock()
    started_s = clock.monotonic_s()
    restarted = ", ".join(faults.restart(target))
    click.echo(f"restarted {restarted}; all ready after {clock.monotonic_s() - started_s:.2f} s")


@command.command()
@_target
@_for
@_with_cluster_flags
def cut(faults: "ClusterFaultInjector", cluster: Cluster, target: str, lasts_s: float) -> None:
    """Partition a store member from the other members, or an API server from the store.

    TARGET is a store member (store-1), `leader` for the store's leader, or an API server (apiserver-0). Clients can
    still reach it. The cluster must have been made with `minik8s up --fault-injection`.

    \b
    minik8s fault cut leader --for 10s
    """
    _hold_fault_and_report(faults.keep_partitioned(target), lasts_s)


@command.command()
@click.option(
    "--seed",
    default=0,
    show_default=True,
    help="Seed for the random choice of faults. The same seed gives the same schedule for clusters of the same size, "
    "if both or neither were made with `minik8s up --fault-injection`.",
)
@click.option(
    "--for",
    "lasts_s",
    type=DURATION,
    default="1m",
    show_default=True,
    help="How long the whole schedule lasts, such as 10m. It ends before the first fault that would last beyond this "
    "time. The command may end later, when the last target is healthy again.",
)
@click.option("--dry-run", is_flag=True, help="Print the schedule, and inject no faults.  [default: inject them]")
@_with_cluster_flags
def schedule(faults: "ClusterFaultInjector", cluster: Cluster, seed: int, lasts_s: float, dry_run: bool) -> None:
    """Inject random faults, one after the other, and print how long writes failed for each.

    \b
    minik8s fault schedule --seed 7 --for 60s
    """
    if dry_run:
        for step in fault_schedule.generate_schedule(cluster, seed):
            if step.at_s + step.lasts_s > lasts_s:
                break
            click.echo(step)
        return
    for line in faults.run_schedule(seed, Event(), lasts_s):
        click.echo(line)


command.add_command(api)


def _hold_fault_and_report(fault: "AbstractContextManager[Outage]", lasts_s: float) -> None:
    """Keeps the fault active for this time, and prints its effect on writes."""
    with fault as outage:
        Event().wait(lasts_s)
    click.echo(outage)
