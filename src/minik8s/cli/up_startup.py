"""Makes a cluster ready for `minik8s up`: starts it, or changes it while it runs."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import click
import msgspec

from minik8s.cli.options.exit_codes import INTERRUPTED
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.launch import ClusterLauncher
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.kit.process.advice import advised_deletion
lazy from minik8s.cluster import force_new_cluster
lazy from minik8s.cluster.force_new_cluster import ForceNewClusterResult
lazy from minik8s.cluster.live_change import change_running_cluster
lazy from minik8s.store.backups import restore_member_data

# A function with the parameters of `start_cluster`.
StartFunction = Callable[..., tuple[ClusterLauncher, "subprocess.Popen[bytes]"]]

_STARTUP_S = 60.0
_STARTUP_NODES = 100  # Each node beyond these adds _STARTUP_PER_NODE_S.
_STARTUP_PER_NODE_S = 0.3
_COPY_STARTUP_S = 300.0


class ClusterStartup(msgspec.Struct, frozen=True, kw_only=True):
    """Makes a cluster ready with settings that have been checked. The caller holds the cluster's lock."""

    directory: Path
    settings: RequestedSettings
    progress: StartupProgress
    wait_s: float
    is_in_foreground: bool
    installs_gateway_api: bool
    is_engine_automatic: bool

    def update_running_cluster(self) -> None:
        """Applies the settings that can change while the cluster runs, and waits until it is ready."""
        cluster = resolve_settings(self.directory, RequestedSettings(name=self.settings.name))
        if lost_quorum := ClusterLauncher(cluster, self.directory, self.progress).lost_quorum_error():
            self.progress.print_line(lost_quorum)
        background_note = ", in the background" if self.is_in_foreground else ""
        self.progress.print_line(f"cluster {self.settings.name} is already running{background_note}")
        change_running_cluster(self.directory, self.settings, self.progress.print_line, self.wait_s)
        cluster = resolve_settings(self.directory, self.settings)
        launcher = ClusterLauncher(cluster, self.directory, self.progress, stores=self.settings.stores)
        launcher.ensure_ready(self.wait_s)
        if self.installs_gateway_api:
            launcher.install_gateway_api(self.wait_s)

    def start_stopped_cluster(
        self, start: StartFunction, rebuilt_store: ForceNewClusterResult | None
    ) -> tuple[ClusterLauncher, subprocess.Popen[bytes]]:
        """Starts a new or stopped cluster, and returns its launcher and its supervisor when it is ready."""
        try:
            launcher, supervisor = start(
                self.directory, self.settings, self.progress, self.wait_s, follow_parent=self.is_in_foreground
            )
            if rebuilt_store:
                _remove_lost_machines(rebuilt_store, launcher.cluster, self.directory, self.progress)
            if self.installs_gateway_api:
                launcher.install_gateway_api(self.wait_s)
        except KeyboardInterrupt as error:
            click.echo("interrupted: the cluster was stopped, and its data remains", err=True)
            raise click.exceptions.Exit(INTERRUPTED) from error
        except StartupError as error:
            has_chosen_oci = self.is_engine_automatic and self.settings.engine == "oci"
            engine_note = _other_engine_note(self.directory) if has_chosen_oci else ""
            raise StartupError(f"{error}{_saved_flags_note(self.directory)}{engine_note}") from error
        return launcher, supervisor


def startup_timeout_s(existing: Cluster | None, nodes: int | None, *, is_new_copy: bool) -> float:
    """Returns how long to wait for the cluster if the user has set no limit."""
    if is_new_copy or (existing and existing.is_copy):
        return _COPY_STARTUP_S
    if nodes is None:
        nodes = existing.nodes if existing else 0
    return _STARTUP_S + _STARTUP_PER_NODE_S * max(0, nodes - _STARTUP_NODES)


def rebuild_store(directory: Path, new_address: str, progress: StartupProgress) -> ForceNewClusterResult:
    """Makes a new store of this machine's data, for --force-new-cluster."""
    rebuilt_store = force_new_cluster.rebuild_store_locally(
        directory, restore_member_data.create_from_stopped_members, new_address
    )
    progress.print_line(
        f"the store starts with the data of {rebuilt_store.best}; data that only other members had is lost"
    )
    progress.print_line(f"the old data is kept in {directory}/store-*{force_new_cluster.REPLACED}, until you delete it")
    return rebuilt_store


def _other_engine_note(directory: Path) -> str:
    """Names the way out if `auto` has chosen an engine that did not start."""
    if load_cluster(directory) is None:
        return ""
    return f"\nThe cluster keeps the engine oci. To try --engine process, first run {advised_deletion(directory)}."


def _saved_flags_note(directory: Path) -> str:
    """Says where the flags of components come from, as the error of a component can name one."""
    cluster = load_cluster(directory)
    if not (cluster and cluster.extra_config):
        return ""
    flags = ", ".join(cluster.extra_config)
    return f"\nThe cluster has these settings from --extra-config: {flags}. --extra-config '' removes them."


def _remove_lost_machines(
    lost: ForceNewClusterResult, cluster: Cluster, directory: Path, progress: StartupProgress
) -> None:
    force_new_cluster.delete_lost_machines(lost, cluster, directory)
    for note in lost.machine_notes():
        progress.print_line(note)
