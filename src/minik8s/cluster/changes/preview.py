"""Finds the difference between a cluster and the requested settings, for `up` and its --dry-run. Changes nothing."""

from collections import defaultdict
from contextlib import closing, suppress
from pathlib import Path

import msgspec

from minik8s.cluster.changes.decision import ClusterChange, decide_change
from minik8s.cluster.changes.file_users import FileUsage
from minik8s.cluster.changes.steps import CreationStep
from minik8s.cluster.changes.usage import (
    RunningCluster,
    assume_file_usage,
    can_part_pods_from_files,
    can_take_files_away,
    list_nodes,
    list_objects,
    read_file_usage,
    with_usage,
)
from minik8s.cluster.clients.api import API_FAILURES, admin_api
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.directory.published_ports import moving_error
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import (
    RequestedSettings,
    check_settings,
    published_port_error,
    wanted_record,
)
from minik8s.cluster.plan.network import SWITCH
from minik8s.cluster.processes.supervisor_state import SupervisorState, own_release, read_state
from minik8s.kit.process.errors import StartError
lazy from minik8s.cluster.changes.stopped_store import StoppedStore


def preview_change(directory: Path, settings: RequestedSettings) -> ClusterChange:
    """Return what `up` would do with these settings. Raises ClusterError if they are invalid, and OSError."""
    check_settings(directory, settings)
    stored = load_cluster(directory)
    if stored is None:
        return ClusterChange([CreationStep(settings.name)])
    stored = with_known_members(stored, directory)
    wanted = wanted_record(stored, settings)
    state = read_state(directory)
    running = None
    restates = settings.restates_nodes
    if state and state.supervisor.is_alive():
        running = _observe(stored, wanted, directory, state, reads_nodes=restates)
    usage = None
    if can_part_pods_from_files(stored, wanted, restates_nodes=restates):
        usage = _usage_of_running(stored, directory) if running else _usage_of_stopped(stored, wanted, directory)
        usage = msgspec.structs.replace(usage, restates_nodes=restates)
    return decide_change(
        stored, wanted, directory, running, stores=settings.stores, is_from_file=settings.is_from_file, usage=usage
    )


def _usage_of_running(stored: Cluster, directory: Path) -> FileUsage:
    try:
        with closing(admin_api(stored, directory, keep_alive=True)) as api:
            return read_file_usage(lambda kind: list_objects(api, kind.path()))
    except API_FAILURES as error:
        raise ClusterError(f"cannot read the workloads of cluster {stored.name}: {error}") from error


def _usage_of_stopped(stored: Cluster, wanted: Cluster, directory: Path) -> FileUsage:
    if _has_never_run(stored, directory):
        return read_file_usage(lambda _: [])
    if not stored.has_external_store:
        with suppress(StartError, OSError, ValueError):  # It is damaged or encrypted.
            return read_file_usage(StoppedStore(stored, directory).list_kind)
    return assume_file_usage(stored, wanted, directory)


def _has_never_run(cluster: Cluster, directory: Path) -> bool:
    """Whether a cluster can have no objects: its store is on this machine alone, and no member has a file."""
    if cluster.has_external_store or cluster.advertise_address or cluster.machine:
        return False
    return not any(next((directory / name).glob("*/*"), None) for name in cluster.store_names)


def _observe(
    stored: Cluster, wanted: Cluster, directory: Path, state: SupervisorState, *, reads_nodes: bool
) -> RunningCluster:
    running = RunningCluster(
        takes_changes=state.networks is not None and state.release == own_release() and not state.successor,
        can_add_networks=SWITCH in (state.networks or {}),
        port_error=_new_port_error(stored, wanted, directory),
    )
    if not (reads_nodes or can_take_files_away(stored, wanted)):
        return running
    try:
        with closing(admin_api(stored, directory, keep_alive=True)) as api:
            if reads_nodes:
                running = msgspec.structs.replace(running, restated_nodes=list_nodes(api))
            return with_usage(running, api, stored, wanted, directory)
    except API_FAILURES as error:
        raise ClusterError(f"cannot read the nodes and pods of cluster {stored.name}: {error}") from error


def _new_port_error(stored: Cluster, wanted: Cluster, directory: Path) -> str:
    """Return why a port that the cluster does not hold already cannot be published; "" if all can."""
    held: dict[tuple[int, str], set[str]] = defaultdict(set)  # by number and protocol: the addresses
    for port in (port for state in stored.possible_states for port in state.published_ports):
        held[port.port, port.protocol].add(port.ip)
    own = {(number, "TCP") for number in stored.effective_ports.values()}
    added = []
    for port in wanted.published_ports:
        key = (port.port, port.protocol)
        if key not in held and key not in own:
            added.append(port)
        elif (
            key in held and port.ip not in held[key] and (error := moving_error(port, held[key] | {stored.ingress_ip}))
        ):
            return error
    return published_port_error(msgspec.structs.replace(wanted, published_ports=added), directory)
