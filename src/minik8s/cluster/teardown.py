"""Stops a cluster in any state: running, partly started, or left behind by a killed supervisor."""

import contextlib
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.cluster_context import ClusterContext, hides_current_context
from minik8s.cluster.directory.cluster_lock import check_runs_nowhere_else
from minik8s.cluster.directory.context_namespace import remember_namespace
from minik8s.cluster.directory.kubeconfig_files import kubeconfig_path
from minik8s.cluster.directory.kubelet_directories import unmount_custom_root_volumes
from minik8s.cluster.directory.record_files import RECORD
from minik8s.cluster.processes.component_locks import injected_faults_directory, lock_data_directory
from minik8s.cluster.processes.lasting_faults import end_lasting_faults
from minik8s.cluster.processes.leftover_resources import (
    find_container_processes,
    find_supervisors,
    release_mounts_and_cgroups,
)
from minik8s.cluster.processes.process_identity import Process, is_paused, stop_processes, wait_for_exit
from minik8s.cluster.processes.runtime_shutdown import forget_notes, skip_grace_periods, wait_and_report
from minik8s.cluster.processes.supervisor import GRACE_S, RUNTIME_GRACE_S
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SUCCESSOR_FILE, is_running, read_state
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.linux import tcp_listeners
from minik8s.kit.process.cluster_locks import RETIRED_LOCK
from minik8s.kit.process.file_locks import is_locked
from minik8s.kit.process.network_fault_files import remove_unused_pipes
from minik8s.kit.rootless.id_mappings import add_sbin_to_path
from minik8s.node.routes import PROTOCOL
from minik8s.node.routes.tunnel import Tunnel
from minik8s.node.runtime.shutdown_files import GRACE_S_MAX
lazy from minik8s.kit.netlink import nft_scripts

KUBELET_HEALTH_PORT = 10248  # as upstream
_NFT_TABLES = ("kube-proxy", "network-policies")
_RETIRED_CHECK_S = 0.05
_LEFTOVER_GRACE_S = 1.0  # between SIGTERM and SIGKILL, for processes that have outlived their supervisor
# The supervisor has four stages beside that of the runtimes, and needs some time itself.
_SUPERVISOR_GRACE_S = RUNTIME_GRACE_S + 4 * GRACE_S + 10


class ClusterTeardown(msgspec.Struct, frozen=True):
    """Stops a cluster, and removes it from kubeconfig, for `down` and at the end of `up --foreground`."""

    cluster: Cluster
    directory: Path

    def run(self, *, delete: bool = False, report: Callable[[str], None] = lambda note: None) -> list[Process]:
        """Stop the cluster, and delete its data if requested. Returns processes that had to be killed.

        `report` gets a sentence for each container that delays the stop, and each thing that the deletion leaves.
        """
        if delete:
            skip_grace_periods(self.directory)
        was_running = is_running(self.directory)
        killed = stop_cluster(self.directory, report=report)
        if self.cluster.machine:
            remove_routes_and_rules(self.cluster.cidr)
        elif self.cluster.advertise_address:
            remove_pod_routes(self.cluster.cidr)

        file = kubeconfig_path(self.cluster, self.directory)
        is_foreign = self._is_context_foreign(file, was_running=was_running)
        context = ClusterContext.read(self.cluster, self.directory)
        outcome = "stopped"
        try:
            if delete:  # First, as the kubeconfig may be on the same full disk.
                with lock_data_directory(self.directory.parent):
                    for note in deletion.delete(self.directory):
                        report(note)
                outcome = "deleted"
        finally:
            is_taken_by_restored_cluster = is_foreign and context.has_name(file)
            if not is_taken_by_restored_cluster:
                self._remove_context(file, outcome, context, is_foreign=is_foreign)
        return killed

    def _is_context_foreign(self, file: Path, *, was_running: bool) -> bool:
        """Whether a cluster with the same name in another data directory has taken the context.

        One that was restored from this cluster has the same CA, but it cannot run at the same time.
        """
        pki = self.directory / "pki"
        with contextlib.suppress(OSError, kubeconfig.KubeconfigError):
            identity = Identity(pki / "admin.crt", pki / "admin.key", pki / "ca.crt")
            entries = kubeconfig.admin_kubeconfig(self.cluster.context, "", identity)
            return kubeconfig.has_other_entries(file, entries, compares_users=not was_running)
        return False

    def _remove_context(self, file: Path, outcome: str, context: ClusterContext, *, is_foreign: bool) -> None:
        original = self.directory.with_name(self.cluster.name)
        if original != self.directory and (original / RECORD).exists():
            return  # The directory is a copy that was never started, so the context is that of the original.
        if not is_foreign:
            remember_namespace(file, self.cluster.context, self.directory)
        try:
            if context.shares_name(file):
                context.remove([file], is_everywhere=outcome == "deleted")
            elif not is_foreign:
                kubeconfig.remove_entries(file, self.cluster.context, stays_current=hides_current_context(file))
        except kubeconfig.KubeconfigError as error:
            message = f"cluster {self.cluster.name} is {outcome}, but its context was not removed: {error}"
            raise kubeconfig.KubeconfigError(message) from error


def stop_cluster(
    directory: Path, grace_s: float = GRACE_S, *, report: Callable[[str], None] = lambda note: None
) -> list[Process]:
    """Stop all processes of the cluster in `directory`. Returns those that had to be killed. It need not be running.

    Injected faults end with the cluster. `report` gets a sentence for each container that delays the stop.
    Raises OSError if the directory cannot be that of a cluster, and ClusterError if it runs on another machine.
    """
    check_runs_nowhere_else(directory)
    state = read_state(directory)
    if state is None:
        killed = _stop_supervisors(directory, find_supervisors(directory), report)
        _clean_up_after_stop(directory)  # A stopped supervisor leaves the pods' memory volumes.
        return killed

    supervisors = [state.successor, state.supervisor] if state.successor else [state.supervisor]
    if not state.supervisor.is_alive():  # The state may be left from an earlier start.
        supervisors += find_supervisors(directory)
    killed = _stop_supervisors(directory, supervisors, report)

    components = [task.process for task in state.tasks if task.process]
    # Without a supervisor, the kernel has sent them SIGTERM. A second one would interrupt their cleanup.
    runtimes = [task.process for task in state.tasks if task.process and task.name.startswith("runtime")]
    wait_and_report(directory, [process for process in runtimes if not is_paused(process)], GRACE_S_MAX, report)
    leftover_grace_s = min(_LEFTOVER_GRACE_S, grace_s)
    killed += stop_processes(wait_for_exit(components, grace_s), leftover_grace_s)
    # Normally there are none: the runtime stops its containers, and the supervisor those of a killed runtime.
    killed += stop_processes(find_container_processes(directory), leftover_grace_s)
    _wait_for_retired_relays(directory, grace_s)

    _clean_up_after_stop(directory)
    for file in (STATE_FILE, SUCCESSOR_FILE):
        (directory / file).unlink(missing_ok=True)
    return killed


def _wait_for_retired_relays(directory: Path, timeout_s: float) -> None:
    """Wait for the relays that an upgrade has replaced. They end when they notice that no supervisor is left."""
    deadline_s = time.monotonic() + timeout_s
    while is_locked(directory / RETIRED_LOCK) and time.monotonic() < deadline_s:
        time.sleep(_RETIRED_CHECK_S)


def _stop_supervisors(directory: Path, supervisors: list[Process], report: Callable[[str], None]) -> list[Process]:
    """Stop supervisors, which stop their components. Returns those that had to be killed."""
    for supervisor in supervisors:
        supervisor.terminate()
    return stop_processes(wait_and_report(directory, supervisors, _SUPERVISOR_GRACE_S, report), grace_s=0)


def _clean_up_after_stop(directory: Path) -> None:
    end_lasting_faults(directory)
    release_mounts_and_cgroups(directory)
    unmount_custom_root_volumes(directory)
    forget_notes(directory)
    remove_unused_pipes(injected_faults_directory(directory))


def remove_routes_and_rules(network: str) -> None:
    """Remove a cluster's routes and firewall rules from this machine, which was part of a cluster on several
    machines."""
    remove_pod_routes(network)
    with contextlib.suppress(OSError), tcp_listeners.open_diag_socket() as diag:
        if tcp_listeners.find_listener(diag, "127.0.0.1", KUBELET_HEALTH_PORT):
            return  # The machine is a node of another cluster by now, whose tables have the same names.
    for table in _NFT_TABLES:
        with contextlib.suppress(OSError):
            nft_scripts.delete_table("ip", table)


def remove_pod_routes(network: str) -> None:
    """Delete this machine's routes to pods on other machines, and its end of the tunnel."""
    tunnel = Tunnel(network, "")
    with contextlib.suppress(OSError):
        nft_scripts.delete_table("ip", tunnel.nft_table)
    add_sbin_to_path()
    with contextlib.suppress(FileNotFoundError):  # Without the program, nothing leads to other machines.
        for line in (f"route flush root {network} proto {PROTOCOL}", *tunnel.teardown_commands()):
            subprocess.run(["ip", *line.split()], capture_output=True, check=False)
