"""`minik8s doctor`: shows which engines this machine supports, what is missing, and how to install it."""

import os
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import click
import msgspec
from msgspec.structs import replace

from minik8s.cli.options.json_output import output_flag, print_json
from minik8s.kit.net.proxy_bypass import proxy_warning
lazy from minik8s.cli.engine_smoke_test import EngineTrial, try_engine
lazy from minik8s.cluster.doctor import find_missing_requirements, has_pod_user
lazy from minik8s.cluster.engine_choice import choose_engine
lazy from minik8s.kit.machine.facts import MachineFacts, collect_machine_facts
lazy from minik8s.node.disks import loop_devices
lazy from minik8s.testing.tools.trial_pod import USER

if TYPE_CHECKING:  # A class loads the lazy names in its fields at once.
    from minik8s.cluster.doctor import MissingRequirement

_ENGINES = {
    "process": "runs containers from images, without root or runc",
    "oci": "runs containers from images, with runc or crun",
    "fake": "simulates pods",
}


class _EngineReport(msgspec.Struct, frozen=True):
    """What the trial of an engine has shown. `gaps` are the parts that it could not try."""

    engine: str
    works: bool
    failure: str
    gaps: list[str]
    notes: list[str]
    missing: list[MissingRequirement]


@click.command(
    epilog="""\b
Example:
  minik8s doctor && minik8s up --engine oci"""
)
@output_flag
def command(output: str) -> None:
    """Show which engines of `minik8s up` this machine can run, what is missing, and the command that installs it.

    For each engine that has what it needs, a temporary cluster starts and runs a pod. The pod is not root, reads a
    ConfigMap and a Secret, writes to a claim, and shares its processes. An engine "works in part" if this machine
    allows only some of that. The cluster ends with the command, even if that is killed. Exits with 1 if an engine
    cannot run.
    """
    disks_error = loop_devices.why_loop_mounts_unsupported(Path(tempfile.gettempdir()))
    machine = replace(collect_machine_facts(tries_container=True), disks_error=disks_error)
    reports = []
    for engine, missing in find_missing_requirements(machine).items():
        reports.append(_examine(engine, missing, machine))
        if output == "text":  # Each trial takes seconds, so its result is printed at once.
            _print_report(reports[-1])
    if output == "json":
        print_json(reports)
    if warning := proxy_warning(os.environ):
        click.echo(f"warning: {warning}", err=output == "json")
    raise SystemExit(0 if all(report.works for report in reports) else 1)


def _examine(engine: str, missing: list[MissingRequirement], machine: MachineFacts) -> _EngineReport:
    has_requirements = not any(requirement.is_needed for requirement in missing)
    as_root = not has_pod_user(engine, machine, USER)
    trial = try_engine(engine, as_root=as_root) if has_requirements else EngineTrial()
    works = has_requirements and not trial.failure

    gaps = ["its pod could only run as root"] if works and as_root else []
    if works and trial.isolation_warning:
        gaps.append(f"its pod's image and volumes could not be tried: {trial.isolation_warning}")
    notes = []
    if engine == "oci":
        notes.append(choose_engine(machine).notes[0])
    return _EngineReport(engine, works, trial.failure, gaps, notes, missing)


def _print_report(report: _EngineReport) -> None:
    verdict = "works in part" if report.gaps else "works" if report.works else "does not work"
    click.echo(f"--engine {report.engine:<8} {verdict}: {_ENGINES[report.engine]}")
    if report.failure:
        click.echo(f"  failed: {report.failure}")
    if report.gaps:
        click.echo(f"  {', and '.join(report.gaps)}")
    for note in report.notes:
        click.echo(f"  {note}")
    for requirement in report.missing:
        label = "missing" if requirement.is_needed else "limitation"
        click.echo(f"  {label}: {requirement.what}\n    {requirement.remedy}")
