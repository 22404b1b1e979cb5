"""The commands of the executable `kind`. As in the original, every failure has the exit code 1."""

import importlib.metadata
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import IO

import click
from click.core import ParameterSource

from minik8s.api.encoding.yaml_writer import dump_yaml
from minik8s.cli.kind.command_line import KindCommandGroup, arguments_for_click, is_quiet, new_progress
from minik8s.cli.options.exit_codes import INTERRUPTED
from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory.protected_clusters import is_protected
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.components.options.option_types import DURATION, exit_with_message_on_error
from minik8s.kit.linux.platforms import machine_architecture
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.python_command import PYTHON
from minik8s.tools.kind import clusters
from minik8s.tools.kind.config_file import DEFAULT_CONFIG, parse_config
from minik8s.tools.kind.logs import copy_logs
from minik8s.tools.kind.translation import DEFAULT_NAME, plan_cluster
lazy from minik8s.cluster.engine_choice import choose_engine
lazy from minik8s.kit.machine.facts import collect_machine_facts

_KIND_VERSION = "0.30.0"  # whose command line this follows; scripts compare it with their minimum
_WAIT_S_MIN = 120.0
_NAME_VARIABLE = "KIND_CLUSTER_NAME"


def main() -> None:
    """Runs one command line."""
    arguments = arguments_for_click(sys.argv[1:])
    try:
        with exit_with_message_on_error(ClusterError, kubeconfig.KubeconfigError, StartupError, StartError):
            _kind.main(arguments or ["--help"], prog_name="kind", standalone_mode=False)
    except click.ClickException as error:
        sys.exit(f"ERROR: {error.format_message()}")
    except click.Abort:
        click.echo("ERROR: interrupted", err=True)
        sys.exit(INTERRUPTED)


def _resolve_kubeconfig(ctx: click.Context, param: click.Parameter, value: str | None) -> Path:
    file = Path(value) if value else kubeconfig.user_kubeconfig_path()
    return file.absolute()


def _refuse_internal(ctx: click.Context, param: click.Parameter, is_given: bool) -> None:
    if is_given:
        raise click.UsageError("--internal: this kind is minik8s, whose clusters have no address in Docker's networks")


def _require_name_in_test(ctx: click.Context, param: click.Parameter, name: str) -> str:
    """Keeps the commands of a test away from the user's own clusters. The variable may be the user's, too."""
    is_default = ctx.get_parameter_source("name") is not ParameterSource.COMMANDLINE
    if is_default and not ctx.params.get("all_clusters") and _is_hidden_from_test(name):
        raise ClusterError(
            f"a test has started this command, but {name} is your own cluster, so nothing was done. "
            f"If you do mean that one, add --name {name}"
        )
    return name


def _is_hidden_from_test(name: str) -> bool:
    return is_protected(clusters.cluster_directory(name))


_name_flag = click.option(
    "-n",
    "--name",
    envvar=_NAME_VARIABLE,
    default=DEFAULT_NAME,
    callback=_require_name_in_test,
    help=f"Name of the cluster.  [default: ${_NAME_VARIABLE}, or else kind]",
)
_kubeconfig_flag = click.option(
    "--kubeconfig",
    "kubeconfig_file",
    callback=_resolve_kubeconfig,
    metavar="FILE",
    help="File that has the cluster's context.  [default: your usual one]",
)
_internal_flag = click.option("--internal", is_flag=True, hidden=True, expose_value=False, callback=_refuse_internal)
_nodes_flag = click.option(
    "--nodes",
    multiple=True,
    metavar="NODE,…",
    help="Nodes that need the images. All others get them, too, because the nodes share their images.",
)


@click.group(cls=KindCommandGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(_KIND_VERSION, message="kind version %(version)s")
def _kind() -> None:
    """Run clusters of minik8s with the commands of kind. docs/reference/kind.md lists the differences."""


@_kind.group("create")
def _create() -> None:
    """Create a cluster."""


@_kind.group("delete")
def _delete() -> None:
    """Delete one cluster or several, with their volumes and contexts."""


@_kind.group("get")
def _get() -> None:
    """Print the names of clusters or nodes, or a kubeconfig."""


@_kind.group("export")
def _export() -> None:
    """Write a cluster's context or logs to files."""


@_kind.group("load")
def _load() -> None:
    """Make local images available to pods."""


@_create.command("cluster")
@click.option(
    "-n",
    "--name",
    envvar=_NAME_VARIABLE,
    default="",
    help=f"Name of the cluster.  [default: ${_NAME_VARIABLE}, the name in --config, or else kind]",
)
@click.option("--config", "config_path", default="", metavar="FILE", help="Configuration file; - for standard input.")
@click.option("--image", default="", help="kindest/node:v1.N.P, which only selects the API versions of that release.")
@click.option("--retain", is_flag=True, help="Keep the cluster and its logs if the creation fails.")
@click.option("--wait", "wait_s", type=DURATION, default="0s", help="Time limit of the start, if it is above 2m.")
@_kubeconfig_flag
def _create_cluster(
    name: str, config_path: str, image: str, retain: bool, wait_s: float, kubeconfig_file: Path
) -> None:
    """Start a new cluster, and wait until it is ready."""
    config = DEFAULT_CONFIG
    if config_path:
        with click.open_file(config_path, "rb") as file:
            config = parse_config(file.read())
    engine = choose_engine(collect_machine_facts(tries_container=True)).engine
    plan = plan_cluster(
        config, engine=engine, name=name, image=image, kubeconfig_file=kubeconfig_file, working_directory=Path.cwd()
    )
    progress = new_progress()
    for note in plan.notes:
        progress.print_line(note)
    clusters.create_cluster(plan, progress, wait_s=max(wait_s, _WAIT_S_MIN), retain=retain)


@_delete.command("cluster")
@_name_flag
@_kubeconfig_flag
def _delete_cluster(name: str, kubeconfig_file: Path) -> None:
    """Delete a cluster that this program has created, with its volumes. It need not exist."""
    clusters.delete_cluster(name, kubeconfig_file, new_progress())


@_delete.command("clusters")
@click.argument("names", nargs=-1)
@click.option("-A", "--all", "deletes_all", is_flag=True, help="Delete all clusters that this program has created.")
@_kubeconfig_flag
def _delete_clusters(names: tuple[str, ...], deletes_all: bool, kubeconfig_file: Path) -> None:
    """Delete several clusters that this program has created, with their volumes."""
    if not (names or deletes_all):
        raise click.UsageError("no cluster names provided")
    for name in clusters.list_names() if deletes_all else names:
        if name not in names and _is_hidden_from_test(name):
            new_progress().print_line(f'kept your own cluster "{name}", because a test has started this command')
        else:
            clusters.delete_cluster(name, kubeconfig_file, new_progress())


@_get.command("nodes")
@_name_flag
@click.option("-A", "--all-clusters", is_flag=True, is_eager=True, help="List the nodes of all clusters.")
def _get_nodes(name: str, all_clusters: bool) -> None:
    """List the names of a cluster's Nodes. They are not containers of Docker."""
    nodes = []
    for cluster_name in clusters.list_names():
        if all_clusters or cluster_name == name:
            nodes += clusters.find_cluster(cluster_name).registered_names
    if nodes:
        click.echo("\n".join(nodes))
    elif all_clusters:
        new_progress().print_line("No kind nodes for any cluster.")
    else:
        new_progress().print_line(f'No kind nodes found for cluster "{name}".')


@_get.command("clusters")
def _get_clusters() -> None:
    """List the clusters that this program has created."""
    if names := clusters.list_names():
        click.echo("\n".join(names))
    else:
        new_progress().print_line("No kind clusters found.")


@_get.command("kubeconfig")
@_name_flag
@_internal_flag
def _get_kubeconfig(name: str) -> None:
    """Print a kubeconfig for the cluster's administrator."""
    click.echo(dump_yaml(clusters.admin_kubeconfig(name)), nl=False)


@_export.command("kubeconfig")
@_name_flag
@_kubeconfig_flag
@_internal_flag
def _export_kubeconfig(name: str, kubeconfig_file: Path) -> None:
    """Add the cluster's context to a kubeconfig, and make it the current one."""
    progress = new_progress()
    clusters.export_context(name, kubeconfig_file, progress)
    progress.print_line(f"the current context of {kubeconfig_file} is {clusters.find_cluster(name).context}")


@_export.command("logs")
@click.argument("folder", required=False)
@_name_flag
def _export_logs(folder: str | None, name: str) -> None:
    """Copy the logs of components and pods to FOLDER or a temporary one, and print its path."""
    cluster = clusters.find_cluster(name)
    target = Path(folder or tempfile.mkdtemp(prefix="kind-logs-"))
    copy_logs(cluster, clusters.cluster_directory(name), target=target)
    click.echo(target)


@_load.command("docker-image")
@click.argument("images", nargs=-1, required=True)
@_name_flag
@_nodes_flag
def _load_docker_images(images: tuple[str, ...], name: str, nodes: tuple[str, ...]) -> None:
    """Copy images from Docker into the cluster."""
    _warn_of_unselected_nodes(name, nodes)
    if not shutil.which("docker"):
        raise ClusterError("there is no program `docker`: save the image to a file, and use `kind load image-archive`")
    for image in images:
        _run_image_load(name, ["--from=docker", "--", image])


@_load.command("image-archive")
@click.argument("archives", nargs=-1, required=True, type=click.File("rb"))
@_name_flag
@_nodes_flag
def _load_archives(archives: tuple[IO[bytes], ...], name: str, nodes: tuple[str, ...]) -> None:
    """Copy the images in archives into the cluster."""
    _warn_of_unselected_nodes(name, nodes)
    for archive in archives:  # Its path may be that of a pipe, which only this process has.
        _run_image_load(name, ["-"], archive=archive)


@_kind.command("version")
def _version() -> None:
    """Print the version of kind that this program follows, and that of minik8s."""
    if is_quiet():
        click.echo(_KIND_VERSION)
        return
    architecture = machine_architecture()
    click.echo(f"kind v{_KIND_VERSION} minik8s-{importlib.metadata.version('minik8s')} linux/{architecture}")


def _warn_of_unselected_nodes(name: str, flag_values: tuple[str, ...]) -> None:
    """Warns unless --nodes names all nodes. An unknown one is no error, as a cluster may lack kind's node names."""
    selected = set(",".join(flag_values).split(",")) - {""}
    nodes = clusters.find_cluster(name).registered_names
    if selected and selected != set(nodes):
        new_progress().print_line(f"warning: --nodes has no effect: the images are for all of {', '.join(nodes)}")


def _run_image_load(name: str, arguments: list[str], *, archive: IO[bytes] | None = None) -> None:
    """Runs `minik8s image load` as a process, because it repeats its command line in the cluster's user namespace."""
    cluster = clusters.find_cluster(name)
    command = [*PYTHON, "-m", "minik8s.cli.entry", "image", "load", f"--name={cluster.name}", *arguments]
    messages = subprocess.DEVNULL if is_quiet() else sys.stderr
    if subprocess.run(command, stdin=archive or subprocess.DEVNULL, stdout=messages, check=False).returncode:
        sys.exit(1)  # The command has printed the reason.
