"""What follows when `minik8s image` has added an image: it names the workloads with an older one, or restarts them."""

import shlex
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import click

from minik8s.api.documents import ROLLED_OUT_KINDS
from minik8s.cli.options.cluster_selection import current_context
from minik8s.cli.options.image_store import selected_directory, warn_of_missing_users
from minik8s.cli.options.progress_line import progress_line
from minik8s.cluster.clients.api import admin_api
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.kubeconfig_files import kubeconfig_path
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.outdated_workloads import OutdatedWorkload
from minik8s.cluster.workload_restart import WorkloadRestart, read_outdated_workloads, read_waiting_workloads
from minik8s.kit.process.advice import advised_command
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.store import ImageStore

_REPLACED_IMAGES_MIN = 3  # `prune` is mentioned from this number on.
_ON_ANOTHER_MACHINE = "on another machine. Load the image there, too, and repeat this command."


def report_loaded_images(store: ImageStore, images: Sequence[Image], *, restart: bool) -> None:
    """Prints the names of new images in the selected store, and names or restarts the workloads with older ones."""
    for image in images:
        click.echo(f"loaded {', '.join(image.repo_tags or image.repo_digests)}")
    if (count := len(store.replaced_images())) >= _REPLACED_IMAGES_MIN:
        click.echo(f"{count} replaced images are still on the disk. To remove them: {_prune_command()}", err=True)
    warn_of_missing_users()
    if restart:
        _restart_outdated_workloads(selected_directory(), images)
    else:
        report_outdated_workloads(selected_directory(), images)


def report_outdated_workloads(directory: Path, images: Sequence[Image]) -> None:
    """Prints each workload that runs an older version of the images, with the command that replaces its pods."""
    try:
        _print_workloads(directory, read_outdated_workloads(directory, images))
    except ClusterError as error:
        click.echo(f"warning: {error}", err=True)


def _restart_outdated_workloads(directory: Path, images: Sequence[Image]) -> None:
    """Rolls out the workloads that run an older version of the images. Raises ClickException if one lacks them."""
    try:
        if load_cluster(directory) is None:
            raise ClusterError("--restart works only on a machine of the control plane: use kubectl rollout restart")
        workloads = read_outdated_workloads(directory, images, on_all_machines=True)
        if restartable := [workload for workload in workloads if workload.is_restartable]:
            _restart(directory, restartable)
        remaining = read_outdated_workloads(directory, images, on_all_machines=True) if workloads else []
        remaining_here = read_outdated_workloads(directory, images) if remaining else []
        waiting = read_waiting_workloads(directory, images)
    except ClusterError as error:
        raise click.ClickException(str(error)) from error
    _print_workloads(directory, remaining_here)
    for workload in remaining:
        if workload not in remaining_here:
            problem = f"{workload.subject} in namespace {workload.namespace} runs another {workload.image}"
            click.echo(f"{problem} {_ON_ANOTHER_MACHINE}", err=True)
    for workload in waiting:
        problem = f"{workload.subject} in namespace {workload.namespace} waits for {workload.image}"
        message = f"{problem}. {workload.remedy}" if workload.is_always_pulled else f"{problem} {_ON_ANOTHER_MACHINE}"
        click.echo(message, err=True)
    lacking = [workload for workload in remaining if workload.kind in ROLLED_OUT_KINDS] + waiting
    if subjects := sorted({workload.subject for workload in lacking}):
        raise click.ClickException(f"the new image does not run in all pods of {', '.join(subjects)}")
    if not workloads:
        click.echo("no workload runs an older image")


def _restart(directory: Path, workloads: Sequence[OutdatedWorkload]) -> None:
    cluster = load_cluster(directory)
    assert cluster, "it has workloads"
    with closing(admin_api(cluster, directory, keep_alive=True)) as api:
        restart = WorkloadRestart(api)
        errors = restart.begin_all(workloads)
        for workload in workloads:
            if workload in errors:
                continue
            try:
                with progress_line(lambda: restart.status):
                    restart.wait(workload)
            except ClusterError as error:
                why = ["minik8s", "why", workload.subject, "-n", workload.namespace, *_context_flags(directory)]
                raise ClusterError(f"{error}. To find the cause: {shlex.join(why)}") from error
            click.echo(f"restarted {workload.subject} in namespace {workload.namespace}")
    if errors:
        raise ClusterError("; ".join(map(str, errors.values())))


def _print_workloads(directory: Path, workloads: Sequence[OutdatedWorkload]) -> None:
    for workload in workloads:
        command = shlex.join(["kubectl", *workload.restart_arguments, *_context_flags(directory)])
        remedy = f"To replace its pods: {command}" if workload.is_restartable else workload.remedy
        click.echo(
            f"{workload.subject} in namespace {workload.namespace} runs an older {workload.image}. {remedy}", err=True
        )


def _context_flags(directory: Path) -> list[str]:
    """Returns the flags with which kubectl selects the cluster, unless it does that anyway."""
    cluster = load_cluster(directory)
    assert cluster, "it has workloads"
    if cluster.context == current_context():
        return []
    return [f"--kubeconfig={kubeconfig_path(cluster, directory)}", f"--context={cluster.context}"]


def _prune_command() -> str:
    if root := click.get_current_context().params["root"]:
        return shlex.join(["minik8s", "image", "prune", "--root", str(root.absolute())])
    return advised_command(selected_directory(), "image", "prune")
