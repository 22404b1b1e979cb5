"""`minik8s up --dry-run`: prints the difference between a cluster and the requested settings."""

from contextlib import closing
from pathlib import Path

import click

from minik8s.cluster.changes.preview import preview_change
from minik8s.cluster.clients.api import admin_api
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.requested_settings import RequestedSettings
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.kit.data.terminal_text import to_printable_lines
lazy from minik8s.cluster.addons.gateway_api import install


def print_difference(
    directory: Path, settings: RequestedSettings, existing: Cluster | None, *, installs_gateway_api: bool
) -> bool:
    """Prints each step of `up`, and why it would refuse them. Returns whether there is any. Raises ClusterError."""
    change = preview_change(directory, settings)
    lines = [str(step) for step in change.steps]
    if installs_gateway_api and existing and _lacks_gateway_api(existing, directory):
        lines.append("install the Gateway API")
    lines += [f"refused: {refusal}" for refusal in change.refusals]
    for warning in change.warnings:
        click.echo(to_printable_lines(f"warning: {warning}"), err=True)
    if lines:
        click.echo(to_printable_lines("\n".join(lines)))
    else:
        click.echo(f"no difference{'' if is_running(directory) else ', but the cluster is stopped'}", err=True)
    return bool(lines)


def _lacks_gateway_api(cluster: Cluster, directory: Path) -> bool:
    if not is_running(directory):
        click.echo("warning: only a running cluster shows whether it has the Gateway API", err=True)
        return False
    with closing(admin_api(cluster, directory)) as api:
        return not install.has_crds(api)
