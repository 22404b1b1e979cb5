"""`minik8s doctor`: shows which engines this machine supports, what is missing, and how to install it."""

import os
import tempfile
from pathlib import Path

import click
from msgspec.structs import replace

from minik8s.kit.net.proxy_bypass import proxy_warning

_ENGINES = {
    "process": "runs containers from images, without root or runc",
    "oci": "runs containers from images, on nodes with networks and cgroups",
    "fake": "simulates pods",
}


@click.command(
    epilog="""\b
Example:
  minik8s doctor && minik8s up --engine oci"""
)
def command() -> None:
    """Show which engines of `minik8s up` this machine can run, what is missing, and the command that installs it.

    For each engine that has what it needs, a temporary cluster starts and runs a pod. The pod is not root, reads a
    ConfigMap and a Secret, writes to a claim, and shares its processes. An engine "works in part" if this machine
    allows only some of that. The cluster ends with the command, even if that is killed. Exits with 1 if an engine
    cannot run.
    """
    from minik8s.cli.engine_smoke_test import EngineTrial, try_engine
    from minik8s.cli.trial_pod import USER
    from minik8s.cluster.doctor import (
        find_missing_requirements,
        find_userspace_network,
        has_pod_user,
    )
    from minik8s.cluster.engine_choice import choose_engine
    from minik8s.kit.machine.facts import collect_machine_facts
    from minik8s.node.disks import loop_devices

    disks_error = loop_devices.why_loop_mounts_unsupported(Path(tempfile.gettempdir()))
    machine = replace(collect_machine_facts(tries_container=True), disks_error=disks_error)
    are_all_supported = True
    for engine, missing in find_missing_requirements(machine).items():
        has_requirements = not any(requirement.is_needed for requirement in missing)
        as_root = not has_pod_user(engine, machine, USER)
        trial = try_engine(engine, as_root=as_root) if has_requirements else EngineTrial()
        is_supported = has_requirements and not trial.failure
        if not is_supported:
            are_all_supported = False

        gaps = ["its pod could only run as root"] if as_root else []
        if trial.isolation_warning:
            gaps.append(f"its pod's image and volumes could not be tried: {trial.isolation_warning}")
        verdict = "works in part" if gaps else "works"
        click.echo(f"--engine {engine:<8} {verdict if is_supported else 'does not work'}: {_ENGINES[engine]}")
        if trial.failure:
            click.echo(f"  failed: {trial.failure}")
        if is_supported and gaps:
            click.echo(f"  {', and '.join(gaps)}")
        if engine == "oci" and is_supported and machine.user:
            carrier = find_userspace_network(machine)
            route = f"{carrier} if it starts, or else the built-in relay" if carrier else "the built-in relay"
            click.echo(f"  outgoing connections of pods use {route}")
        if engine == "oci":
            click.echo(f"  {choose_engine(machine).notes[0]}")
        for requirement in missing:
            label = "missing" if requirement.is_needed else "limitation"
            click.echo(f"  {label}: {requirement.what}\n    {requirement.remedy}")
    if warning := proxy_warning(os.environ):
        click.echo(f"warning: {warning}")
    raise SystemExit(0 if are_all_supported else 1)
