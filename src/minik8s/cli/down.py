"""`minik8s down`: stops a cluster, and deletes its data on request."""

from pathlib import Path

import click

from minik8s.cli.options.cluster_selection import DEFAULT, cluster_flags, select_cluster_directory
from minik8s.cli.options.option_types import exit_with_message_on_error
from minik8s.cluster.directory import deletion, node_record
from minik8s.cluster.directory.access_errors import why_unreadable
from minik8s.cluster.directory.cluster import ClusterError, default_data_directory, load_cluster
from minik8s.cluster.machines import node_components
from minik8s.cluster.processes.component_locks import lock_data_directory
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.teardown import ClusterTeardown, stop_cluster
from minik8s.kubectl.connection.kubeconfig import KubeconfigError


@click.command()
@cluster_flags
@click.option(
    "--delete",
    is_flag=True,
    help="Also delete the cluster's data on this machine, including its volumes. Data in an external etcd "
    "remains. If the control plane continues on other machines, use `minik8s leave` instead: they would "
    "still count this one as a member.  [default: keep the data for the next start]",
)
def command(name: str | None, data_dir: Path | None, delete: bool) -> None:
    """Stop a cluster, or this machine's part of one. `minik8s up` or `minik8s join` starts it again with its data.

    \b
    minik8s down
    minik8s down --name b --delete
    """
    progress = StartupProgress()
    with exit_with_message_on_error(ClusterError, KubeconfigError):
        remains = (data_dir or default_data_directory()).absolute() / (name or DEFAULT)
        # `select_cluster_directory` explains an unreadable directory, if that is the cluster which is meant.
        may_clean_up = delete and not why_unreadable(remains)
        if may_clean_up and (deletion.has_only_leftovers(remains) or deletion.has_damaged_record(remains)):
            stop_cluster(remains)
            _delete_cluster_data(remains)
            progress.print_line(f"deleted the remaining data of cluster {remains.name} ({progress.elapsed_s:.2f} s)")
            return
        directory = select_cluster_directory(name, data_dir)
        cluster = load_cluster(directory)
        node = node_record.load(directory) if cluster is None else None
        if node:
            killed = node_components.stop(node, directory)
            if delete:
                _delete_cluster_data(directory)
        else:
            assert cluster is not None, "select only returns directories with a record"
            killed = ClusterTeardown(cluster, directory).run(delete=delete)
    if killed:
        progress.print_line(f"killed {len(killed)} processes that did not stop in time")
    fate = "deleted" if delete else f"stopped; its data remains in {directory}"
    what = f"node {node.node} of {node.url}" if node else f"cluster {directory.name}"
    progress.print_line(f"{what} {fate} ({progress.elapsed_s:.2f} s)")


def _delete_cluster_data(directory: Path) -> None:
    with lock_data_directory(directory.parent):
        deletion.delete(directory)
