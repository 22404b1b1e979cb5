"""`minik8s run`: runs a program of this machine in the network of a cluster."""

import re
import sys
from pathlib import Path

import click

from minik8s.cli.env import selecting_kubeconfig
from minik8s.cli.options.cluster_selection import cluster_flags, select_control_plane
from minik8s.client.blocking.kubeconfig import KubeconfigError
from minik8s.cluster.directory import enclosing_cluster
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.inside import program_setup, program_start
from minik8s.cluster.inside.published_ports import ProgramPort
from minik8s.cluster.processes.other_machines import not_running_error
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.components.options.option_types import exit_with_message_on_error

_NAMESPACE_NAME = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
# as shells
_NOT_EXECUTABLE = 126
_NOT_FOUND = 127


def _parse_ports(ctx: click.Context, param: click.Parameter, texts: tuple[str, ...]) -> list[ProgramPort]:
    ports = []
    for text in texts:
        try:
            ports.append(ProgramPort.parse(text))
        except ValueError as error:
            raise click.BadParameter(f"{text!r} is not [[IP:]MACHINE_PORT:]PORT: {error}") from error
    return ports


def _check_namespace(ctx: click.Context, param: click.Parameter, name: str) -> str:
    if not _NAMESPACE_NAME.fullmatch(name):
        raise click.BadParameter(f"{name!r}: a namespace has up to 63 lower-case letters, digits and inner hyphens")
    return name


@click.command(
    context_settings={"allow_interspersed_args": False},
    epilog="""\b
Examples:
  minik8s run -- curl http://web:8080
  minik8s run --namespace shop -- psql --host db
  minik8s run --publish 5678 -- python3 -m debugpy --listen 5678 -m shop""",
)
@cluster_flags
@click.option(
    "--namespace",
    "-n",
    default="default",
    show_default=True,
    callback=_check_namespace,
    help="Namespace whose Services the program finds by their short names. It does not change that of kubectl.",
)
@click.option(
    "--publish",
    "-p",
    "ports",
    multiple=True,
    metavar="[[IP:]MACHINE_PORT:]PORT",
    callback=_parse_ports,
    help="Lead a TCP port of this machine to PORT of the program's localhost, as for a debugger. MACHINE_PORT is PORT "
    "by default, and IP is 127.0.0.1. Can be repeated.  [default: none]",
)
@click.argument("program", nargs=-1, required=True, metavar="-- COMMAND [ARGUMENT]...", type=click.UNPROCESSED)
def command(
    name: str | None, data_dir: Path | None, namespace: str, ports: list[ProgramPort], program: tuple[str, ...]
) -> None:
    """Run a program of this machine in the network of a cluster.

    The program reaches pods and Services by their names and addresses, as a pod does, and its kubectl uses the cluster.
    It keeps your user, files, environment and terminal. Its exit code is that of this command.
    """
    with exit_with_message_on_error(ClusterError, KubeconfigError):
        cluster, directory = select_control_plane(name, data_dir)
        if not is_running(directory):
            raise ClusterError(not_running_error(cluster.name, directory))
        kubeconfig = selecting_kubeconfig(cluster, directory, ClusterCertificates(cluster, directory / "pki"))
        environment = program_start.user_environment()
        proxies = program_setup.enter_cluster(cluster, directory, namespace, ports, environment)
        if not cluster.has_networks:
            click.echo("note: the cluster has no network of its own, so use addresses in place of names", err=True)
    environment |= proxies | {"KUBECONFIG": kubeconfig}
    if cluster.is_rootless:
        environment[enclosing_cluster.VARIABLE] = enclosing_cluster.variable_value(directory)
    try:
        program_start.execute(program, environment)
    except (OSError, ValueError) as error:
        click.echo(
            f"Error: cannot run {program[0]!r}: {error.strerror if isinstance(error, OSError) else error}", err=True
        )
        sys.exit(_NOT_EXECUTABLE if isinstance(error, PermissionError) else _NOT_FOUND)
