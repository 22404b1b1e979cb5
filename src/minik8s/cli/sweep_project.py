"""Completes the command line of `minik8s sweep` from the operator's repository, and reads its manifests."""

import os
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

import click
from click.core import ParameterSource

from minik8s.cli.options.installation import InstallFlags, split_program_command_lines
from minik8s.install import manifest_discovery
from minik8s.install.errors import InstallError
from minik8s.install.local_pod import host_network_fallback_reason
from minik8s.install.manifest_rendering import Document, render
from minik8s.sweep.setup.scenario import Scenario

_CLUSTER_BYTES = 512 * 2**20
"""The share of the memory for one cluster with its programs. They usually need a third of it."""


class ProjectUnderTest(NamedTuple):
    """What a sweep installs, applies and runs."""

    install: InstallFlags
    steps: Sequence[Path]
    program: Sequence[str]


def infer_missing_flags(given: ProjectUnderTest, namespace: str, *, has_crds: bool) -> ProjectUnderTest:
    """Find what the command line leaves out, and print the whole command. Raises InstallError with all that is missing.

    A program without --install is left as it is: it may be a script that needs no manifests.
    """
    install, steps, program = given
    if program and (steps or not install.paths):
        return given
    if has_crds and not install.paths:
        raise click.UsageError("Missing argument 'PROGRAM...': name the operator's command after `--`")
    added, missing = [], []
    documents: Sequence[Document] = []
    for path in install.paths:
        documents = [
            *documents,
            *manifest_discovery.require_complete_objects(
                path, render(path, namespace=namespace, values=install.values)
            ),
        ]
    if not install.paths:
        paths, documents = manifest_discovery.find_manifests(Path())
        install = replace(install, paths=paths)
        added += [word for path in paths for word in ("--install", str(path))]
    try:
        steps = steps or [manifest_discovery.find_sample(Path(), documents)]
        added += [] if given.steps else ["--apply", str(steps[0])]
    except InstallError as error:
        missing.append(str(error))
    try:
        program = program or manifest_discovery.find_program(Path(), documents)
    except InstallError as error:
        missing.append(str(error))
    own = takewhile(lambda word: word not in ("--", *given.program[:1]), sys.argv[1:])
    line = shlex.join(["minik8s", *own, *added])
    if missing:
        raise InstallError("\n".join([*missing, f"The command so far: {line}"]))
    click.echo(f"{line} -- {shlex.join(program)}", err=True)
    context = click.get_current_context()
    for name, value in {"install": install.paths, "applied": not given.steps and steps[0], "program": program}.items():
        if value and not context.params[name]:  # --save writes it, too.
            context.params[name] = value
            context.set_parameter_source(name, ParameterSource.COMMANDLINE)
    return ProjectUnderTest(install, steps, program)


def add_project_programs(scenario: Scenario, project: ProjectUnderTest, instances: int) -> Scenario:
    """Return a scenario with the project's programs and installation, and print what replaces its containers."""
    programs: Sequence[Sequence[str]] = split_program_command_lines(project.program)
    if installation := project.install.load_installation(programs, scenario.namespace):
        programs = [container.command for container in installation.containers]
        for container in installation.containers:
            _print_to_stderr(f"{container} runs as `{shlex.join(container.command)}`")
    return replace(
        scenario,
        programs=[*programs] * instances,
        installation=installation,
        manifests=project.steps,
        report=_print_to_stderr,
    )


def max_clusters_fitting_memory(cgroup_limit: Path = Path("/sys/fs/cgroup/memory.max")) -> int:
    """Return for how many clusters the memory of this machine or container suffices."""
    memory_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    with suppress(OSError, ValueError):  # There may be no limit.
        memory_bytes = min(memory_bytes, int(cgroup_limit.read_text()))
    return memory_bytes // _CLUSTER_BYTES


def max_parallel_clusters(scenario: Scenario, wanted: int) -> int:
    """Return how many clusters can run at the same time, and print why if they are fewer. Raises InstallError."""
    installation = scenario.installation
    if not installation or not (reason := host_network_fallback_reason(installation, scenario.engine)):
        return wanted
    if all("{port}" in " ".join(each.command) and not each.has_fixed_ports for each in installation.containers):
        return wanted
    if len(scenario.programs) > len(installation.containers):
        raise InstallError(f"--instances would share the ports of this machine, because {reason}")
    if wanted > 1:
        _print_to_stderr(f"one cluster runs at a time: the program uses the ports of this machine, because {reason}")
    return 1


def _print_to_stderr(line: str) -> None:
    click.echo(line, err=True)
