"""Completes the command line of `minik8s sweep` from the operator's repository."""

import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import takewhile
from pathlib import Path

import click
from click.core import ParameterSource

from minik8s.api.documents import Document
from minik8s.cli.sweep_programs import ProjectUnderTest, with_programs
from minik8s.cli.sweep_progress import print_once
from minik8s.cli.sweep_trials import (
    sample_path,
    try_installations,
    with_chosen_sample,
    with_provided_kinds,
    write_manifest,
)
from minik8s.cluster.directory.cluster import ClusterError
from minik8s.install import manifest_discovery
from minik8s.install.container_replacement import (
    all_containers,
)
from minik8s.install.errors import InstallError
from minik8s.install.helm_charts import api_versions_of
from minik8s.install.inferred_definitions import infer_definitions
from minik8s.install.manifest_discovery import FoundManifests
from minik8s.install.manifest_lookup import allows, is_built_in, kinds_defined_by_crds
from minik8s.install.manifest_rendering import render, render_installation
from minik8s.install.olm_bundles import with_installed_objects
from minik8s.install.program_discovery import find_program, is_operator_program
from minik8s.install.project import generated_manifests_directory
from minik8s.install.sample_candidates import SampleCandidate, sample_candidates
from minik8s.install.stand_ins import operator_deployment
from minik8s.sweep.setup.scenario import Scenario


def infer_missing_flags(
    given: ProjectUnderTest, namespace: str, *, has_crds: bool, base: Scenario | None = None, has_changes: bool = False
) -> ProjectUnderTest:
    """Find what the command line leaves out, and print the whole command. Raises InstallError with all that is missing.

    `base` has the other flags for the cluster in which samples are tried.
    """
    install, steps, program, *_ = given
    base = base or Scenario((), (), namespace=namespace)
    if program and not install.paths and not _needs_discovery(given, base, has_crds=has_crds):
        return given
    if has_crds and not install.paths:
        if not base.crds:
            raise click.UsageError("Missing argument 'PROGRAM...': name the operator's command after `--`")
        install = replace(install, paths=base.crds)
    documents: Sequence[Document] = []
    for path in install.paths:
        served = api_versions_of(documents)
        objects = render_installation(
            path, namespace=namespace, values=install.values, api_versions=served, may_omit_downloads=True
        )
        documents = [*documents, *manifest_discovery.require_complete_objects(path, objects)]
    documents = with_installed_objects(documents, namespace)
    if not install.paths:
        paths, documents = _find_manifests()
        install = replace(install, paths=paths)
    candidates = [] if steps else sample_candidates(Path(), documents, kinds_defined_by_crds(documents))
    try:
        project, *others = with_programs(ProjectUnderTest(install, steps, program), documents)
    except InstallError as error:
        likeliest = [each.source.path for each in candidates[:1] if each.is_unchanged]
        line = _command_line(given, ProjectUnderTest(install, steps or likeliest, program))
        raise InstallError(f"{error}\nThe command so far: {line}") from None
    if steps or (given.install.paths and _is_certain(candidates, documents)):
        project = project._replace(steps=steps or [sample_path(candidates[0])])
        project = with_provided_kinds(project, base) if has_changes else project
    else:
        found = () if given.install.paths else documents
        project, chosen = try_installations([project, *others], base, found, has_changes)
        project = with_chosen_sample(project, chosen)
    if project._replace(provided=()) != given:
        click.echo(f"{_command_line(given, project)} -- {shlex.join(project.program)}", err=True)
    _offer_for_saving(given, project)
    return project


def _offer_for_saving(given: ProjectUnderTest, project: ProjectUnderTest) -> None:
    """Let --save write the flags that were found, unless something is invented.

    The file has no place for invented things, and only the search provides them, which saved flags would skip.
    """
    context = click.get_current_context()
    added = {*project.install.paths, *project.steps} - {*given.install.paths, *given.steps}
    if project.variables or any(map(_is_generated, added)):
        if context.params.get("save") or context.params.get("accept"):
            print_once("only your own flags are saved: the next sweep must search again, to get what is invented")
        return
    flags = {"install": project.install.paths, "deployment": project.install.deployments, "program": project.program}
    for name, value in (flags | {"applied": not given.steps and project.steps[0]}).items():
        if value and not context.params[name]:
            context.params[name] = value
            context.set_parameter_source(name, ParameterSource.COMMANDLINE)


def _is_generated(path: Path) -> bool:
    with suppress(ClusterError):  # Without a home directory, nothing can be generated.
        return path.is_relative_to(generated_manifests_directory())
    return False


def _needs_discovery(given: ProjectUnderTest, base: Scenario, *, has_crds: bool) -> bool:
    """Whether a program without --install is the repository's operator, and has nothing to do with the given flags.

    Any other program may be a script that needs no manifests, and an operator may create its own definitions.
    """
    if base.given or "--" in given.program or (has_crds and given.steps):
        return False
    applied = [each for path in given.steps for each in render(path, namespace=base.namespace)]
    if applied and (all(map(is_built_in, applied)) or kinds_defined_by_crds(applied)):
        return False
    try:
        documents = manifest_discovery.find_manifests(Path()).documents
    except InstallError:
        documents = []
    if not kinds_defined_by_crds(documents):
        is_alone = not (given.steps or has_crds)
        return is_alone and is_operator_program(Path(), documents, given.program) and bool(infer_definitions(Path()))
    rules = [rule for each in documents if each["kind"] == "ClusterRole" for rule in each.get("rules") or ()]
    return not (
        applied and allows(rules, "create", "apiextensions.k8s.io", "customresourcedefinitions")
    ) and is_operator_program(Path(), documents, given.program)


def _find_manifests() -> FoundManifests:
    """Return the repository's manifests. An operator without any may still create its own definitions."""
    try:
        return manifest_discovery.find_manifests(Path(), print_once)
    except InstallError as error:
        documents = operator_deployment("default")
        try:
            find_program(Path(), documents)
        except InstallError:
            raise error from None
        _, newline, problem = str(error).partition("\n")
        print_once(f"found no manifests, so the program must create its CustomResourceDefinitions{newline}{problem}")
        return FoundManifests([write_manifest("operator", documents)], documents)


def _command_line(given: ProjectUnderTest, found: ProjectUnderTest) -> str:
    """Return the user's command without its program, and with the flags that were found."""
    words = ["minik8s", *takewhile(lambda word: word not in ("--", *given.program[:1]), sys.argv[1:])]
    for flag, old, new in (
        ("--install", given.install.paths, found.install.paths),
        ("--deployment", given.install.deployments, found.install.deployments),
        ("--apply", given.steps, found.steps),
    ):
        added = [each for each in new if not old or (flag == "--install" and each not in old)]
        words += [word for value in added for word in (flag, str(value))]
    return " ".join([*(f"{name}={shlex.quote(value)}" for name, value in found.variables.items()), shlex.join(words)])


def _is_certain(candidates: Sequence[SampleCandidate], documents: Sequence[Document]) -> bool:
    """Whether the only sample is an example, and nothing suggests that the operator watches another namespace."""
    settings = [(each.container.get("args"), each.container.get("env")) for each in all_containers(documents)]
    is_cluster_wide = any(each["kind"] == "ClusterRoleBinding" for each in documents)
    return (
        len(candidates) == 1
        and candidates[0].is_example
        and is_cluster_wide
        and not re.search("(?i)watch.{0,2}namespace|--namespace", str(settings))
    )
