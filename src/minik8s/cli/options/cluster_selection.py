"""Selects the cluster that a command works on: by name, or the only one that the user can mean.

Of several clusters, a command that destroys, replaces or exports data takes none without --name. Any other command
takes `default`, unless kubectl uses another local one. `up` and `join` create clusters, and always have a name.
In a test, no command takes one of the user's own clusters by default.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from minik8s.cli.options.command_words import command_words_without
from minik8s.cli.options.empty_selection import DATA_DIRECTORY, refuse_empty_selection
from minik8s.cluster.directory.access_errors import unreadable_cluster_errors, why_unreadable
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.enclosing_cluster import enclosing_directory, outside_needed_error
from minik8s.cluster.directory.kind_names import KIND_PREFIX, cluster_name_for_kind
from minik8s.cluster.directory.protected_clusters import is_protected
from minik8s.cluster.directory.record import CONTEXT_PREFIX
from minik8s.cluster.directory.record_files import (
    JOINED_RECORD,
    ClusterError,
    default_data_directory,
    list_cluster_names,
)
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.process.advice import advised_command
lazy from minik8s.client.blocking import kubeconfig

DEFAULT = "default"


class AmbiguousClusterError(ClusterError):
    """Raised when a command without --name could mean several clusters, such as a test's and the user's."""


def complete_cluster_name(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Completes the name of an existing cluster in a shell."""
    try:
        existing = _existing_cluster_names(_parsed_data_directory(ctx) or default_data_directory())
    except ClusterError, OSError:
        return []
    return [name for name in existing if name.startswith(incomplete)]


def running_components(ctx: click.Context, name: str | None) -> list[str]:
    """Returns the components of the cluster that a command line selects so far, for completion in a shell."""
    try:
        state = read_state(select_cluster_directory(name, _parsed_data_directory(ctx)))
    except ClusterError, OSError:
        return []
    return [task.name for task in state.tasks] if state else []


def _parsed_data_directory(ctx: click.Context) -> Path | None:
    directory = ctx.params.get("data_dir")
    return directory if isinstance(directory, Path) else None


_NAME = click.option(
    "--name",
    shell_complete=complete_cluster_name,
    help="Name of the cluster on which the command works.  [default: the only cluster. Of several, `default`, unless "
    "kubectl uses another one of them, or the command destroys, replaces or exports data]",
)
_DATA_DIR = click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    help="Directory in which the command looks for the cluster: the --data-dir with which the cluster was "
    "created.  [default: $XDG_DATA_HOME/minik8s, or ~/.local/share/minik8s]",
)
new_data_dir_flag = click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    help="Directory that contains the clusters' data, one subdirectory for each. It is created if it does not "
    "exist. Later commands for this cluster need the same --data-dir.  [default: $XDG_DATA_HOME/minik8s, "
    "or ~/.local/share/minik8s]",
)
new_kubeconfig_flag = click.option(
    "--kubeconfig",
    "kubeconfig_file",
    type=click.Path(path_type=Path),
    help="Kubeconfig file to which a context for the cluster is added, which becomes the current context. The file is "
    "created if it does not exist, and refused if it is read-only. `minik8s down` removes the context.  [default: the "
    "file that an existing cluster was given; otherwise the first existing file in $KUBECONFIG, or its last one if "
    "none exists; without that variable, ~/.kube/config]",
)


def cluster_flags(command: Callable[..., Any]) -> Callable[..., Any]:
    """Adds the flags --name and --data-dir, whose values `select_cluster_directory` takes."""
    return _NAME(_DATA_DIR(command))


def select_cluster_directory(name: str | None, data_directory: Path | None) -> Path:
    """Returns the directory of the selected cluster. Raises ClusterError, which lists the existing clusters."""
    data_directory = (data_directory or default_data_directory()).absolute()
    existing = _existing_cluster_names(data_directory)
    enclosing = enclosing_directory()
    if enclosing and enclosing.parent == data_directory:  # The other clusters there are in the machine's network.
        if name and name != enclosing.name:
            raise ClusterError(outside_needed_error(f"a command for cluster {name}", enclosing))
        chosen = enclosing.name
    else:
        chosen = name or _default_cluster_name(existing, data_directory)
    if chosen in existing:
        require_name_in_test(name, data_directory / chosen)
        return data_directory / chosen

    # A cluster whose directory cannot be read seems not to exist.
    access_errors = [why_unreadable(data_directory / name)] if name else unreadable_cluster_errors(data_directory)
    if any(access_errors) and (name or not existing):
        raise ClusterError(access_errors[0])
    listed = ", ".join(sorted(existing)) or "none"
    raise ClusterError(f"cluster {chosen} does not exist in {data_directory} (existing clusters: {listed})")


def select_control_plane(name: str | None, data_directory: Path | None) -> tuple[Cluster, Path]:
    """Returns the selected cluster and its directory. Raises ClusterError, also if this machine is only a node."""
    directory = select_cluster_directory(name, data_directory)
    cluster = load_cluster(directory)
    if cluster is None:
        raise ClusterError(f"{directory.name} is a node of a cluster on another machine: run this command there")
    return cluster, directory


def require_name_among_several(name: str | None, data_directory: Path | None) -> None:
    """Guards a command that destroys, replaces or exports data, before it selects its cluster.

    Raises AmbiguousClusterError, which repeats the command with each name, and UsageError for an empty selection.
    """
    refuse_empty_selection(name)
    data_directory = (data_directory or default_data_directory()).absolute()
    existing = _existing_cluster_names(data_directory)
    if len(existing) == 1:
        require_name_in_test(name, data_directory / existing[0])
    if name or len(existing) < 2:
        return
    problem = f"there are several clusters in {data_directory}, and nothing was done. Name the one that you mean:"
    raise _error_with_commands(problem, [data_directory / cluster for cluster in existing])


def require_name_in_test(name: str | None, directory: Path) -> None:
    """Keeps the commands that a test starts away from the user's own clusters. Raises AmbiguousClusterError."""
    if not name and is_protected(directory):
        raise AmbiguousClusterError(
            f"a test has started this command, but {directory.name} is your own cluster, so nothing was done. "
            "For the test's cluster, use the methods of the fixture minik8s, such as build_image and leader_killed. "
            f"If you do mean your own, add --name {directory.name}"
        )


def select_cluster_to_delete(name: str | None, data_directory: Path | None) -> Path:
    """Returns the directory of the cluster that a command shall delete. Raises ClusterError.

    Without --name, that is only `default`: a script's clean-up also runs if its own cluster has never been created.
    """
    directory = select_cluster_directory(name, data_directory)
    if name or directory.name == DEFAULT:
        return directory
    problem = f"cluster {DEFAULT} does not exist in {directory.parent}, and nothing was deleted."
    raise _error_with_commands(f"{problem} To delete the cluster {directory.name}, name it:", [directory])


def _error_with_commands(problem: str, directories: list[Path]) -> AmbiguousClusterError:
    """Returns an error that repeats the running command for each of these clusters."""
    words = command_words_without("--data-dir")
    lines = [f"  {advised_command(directory, '', *words)}" for directory in directories]
    return AmbiguousClusterError("\n".join([problem, *lines]))


def explicit_name() -> str | None:
    """Returns the --name of a command in which that flag has a default; None if the user has not given it."""
    context = click.get_current_context()
    is_default = context.get_parameter_source("name") is ParameterSource.DEFAULT
    return None if is_default else str(context.params["name"])


def _existing_cluster_names(data_directory: Path) -> list[str]:
    return sorted({*list_cluster_names(data_directory), *list_cluster_names(data_directory, JOINED_RECORD)})


def _default_cluster_name(existing: list[str], data_directory: Path) -> str:
    """Returns the cluster for a command without --name. Raises AmbiguousClusterError."""
    if len(existing) < 2:
        return existing[0] if existing else DEFAULT
    current = _cluster_name_of(current_context())
    uses_other = current != DEFAULT and current in existing
    if DEFAULT in existing and not uses_other:
        return DEFAULT
    problem = f"there are several clusters in {data_directory} ({', '.join(existing)})"
    if uses_other:
        raise AmbiguousClusterError(f"{problem}: select one with --name. kubectl uses {current}")
    raise AmbiguousClusterError(f"{problem}: select one with --name")


def _cluster_name_of(context: str) -> str:
    """Returns the name of the cluster that would have this context; "" if none would."""
    if context.startswith(KIND_PREFIX):
        return cluster_name_for_kind(context.removeprefix(KIND_PREFIX))
    return context.removeprefix(CONTEXT_PREFIX) if context.startswith(CONTEXT_PREFIX) else ""


def current_context() -> str:
    """Returns the current context of the user's kubeconfig; "" if there is none or the file cannot be read."""
    try:
        document = kubeconfig.read_file(kubeconfig.user_kubeconfig_path())
    except OSError, kubeconfig.KubeconfigError:
        return ""
    return str(document.get("current-context") or "")
