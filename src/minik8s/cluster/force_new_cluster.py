"""Restarts a control plane that has lost its majority for good (`up --force-new-cluster`), from this machine's data.

    data of this machine's most complete member ─▶ data of new members ─▶ cluster.json ─▶ start ─▶ delete the others

The new members have new names, so that writing the record switches to their data in one step. The data of the
old members is kept, as a damaged one may have writes that the others lack.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from minik8s.cluster import control_plane_membership
from minik8s.cluster.backups import keys_dropped_on_restore
from minik8s.cluster.backups.keys_dropped_on_restore import Selector
from minik8s.cluster.clients.api import admin_api
from minik8s.cluster.directory import node_record
from minik8s.cluster.directory.addresses import is_local_address
from minik8s.cluster.directory.cluster import Cluster, load_cluster, new_store_token, save_cluster
from minik8s.cluster.directory.identity import read_cluster_uid
from minik8s.cluster.directory.network_checks import check_advertise_address
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.processes.store_data_loss_guard import forget_member_data
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.startup.own_membership import refuse_second_store
from minik8s.cluster.teardown import stop_cluster
from minik8s.kit.linux.file_trees import delete_tree
from minik8s.kit.process.advice import advised_command

REPLACED = ".replaced"
"""The suffix that the directories of the old members get."""

FromMembers = Callable[[Mapping[str, Path], Sequence[Path], Sequence[Selector]], tuple[str, dict[str, str]]]
"""Creates the data of new members in these directories from that of existing members. Returns the name of the most
complete member, and the hosts of all members that it knew.
"""


class ForceNewClusterResult(msgspec.Struct, frozen=True):
    """The result of restarting a lost cluster: its old record, and the machines that are not part of it any more."""

    before: Cluster
    best: str  # the member whose data counts
    machines: dict[str, str]  # machines that were removed from the control plane, with their addresses

    def machine_notes(self) -> list[str]:
        """Return a line for each removed machine. It has no command, as the name of the cluster there is unknown."""
        return [
            f"removed {machine} from the control plane; to use it again, copy the volumes that it has, delete the "
            "cluster there, and join"
            for machine in self.machines
        ]


def rebuild_store_locally(directory: Path, from_members: FromMembers, address: str = "") -> ForceNewClusterResult:
    """Create a new store from the data on this machine, with the same number of members here.

    `address` replaces the advertised one. Raises ClusterError, StartError, OSError.
    """
    old = load_cluster(directory)
    if old is None or old.has_external_store:
        problem = "uses an external store, which has its own tools" if old else "is not on this machine"
        raise ClusterError(f"--force-new-cluster: cluster {directory.name} {problem}")
    if is_running(directory):
        raise ClusterError(f"cluster {old.name} is running: {advised_command(directory, 'down')} first")
    moved = with_address(old, address or old.advertise_address)
    refuse_second_store(old, directory)
    stop_cluster(directory)

    new = _with_new_members(moved, uid=read_cluster_uid(old, directory))
    best, member_hosts = _create_member_data(directory, old, new, from_members)
    lost_machines = {
        control_plane_membership.machine_name_of_member(name, ip): ip
        for name, ip in member_hosts.items()
        if name not in old.store_names
    }

    if address and (node := node_record.load(directory)):
        node_record.save(msgspec.structs.replace(node, ip=address), directory)
    gateway = "" if old.gateway in lost_machines.values() else old.gateway
    save_cluster(msgspec.structs.replace(new, gateway=gateway), directory)
    for name in old.store_names:
        forget_member_data(directory, name)
        with suppress(OSError):  # It is missing, or a mount point.
            (directory / name).rename(directory / f"{name}{REPLACED}")
    return ForceNewClusterResult(before=old, best=best, machines=lost_machines)


def _with_new_members(old: Cluster, *, uid: str) -> Cluster:
    """Return the record of a new store on this machine, whose members have names that were never used."""
    # The name of a member ends with its number, as in `store-2`.
    numbers = [int(name.rpartition("-")[2]) for name in {*old.initial_store_members, *old.store_names}]
    return msgspec.structs.replace(
        old,
        stores=len(old.store_names),
        first=max(numbers) + 1,
        members=[],
        changing="",
        others={},
        token=new_store_token(),
        uid=uid,
        # Old members that return must not find the new ones.
        ports={name: port for name, port in old.ports.items() if name.partition("/")[0] not in old.store_names},
    )


def _create_member_data(
    directory: Path, old: Cluster, new: Cluster, from_members: FromMembers
) -> tuple[str, dict[str, str]]:
    """Write the data of the new members, and return the result of `from_members`."""
    new_directories = [directory / name for name in new.initial_store_members]
    for path in new_directories:
        delete_tree(path)  # left by an interrupted attempt
    old_directories = {name: directory / name for name in old.store_names}
    try:
        return from_members(old_directories, new_directories, keys_dropped_on_restore.machine_address_keys())
    except BaseException:
        for path in new_directories:
            delete_tree(path)  # If they have filled the disk, the old members could not start either.
        raise


def with_address(cluster: Cluster, address: str) -> Cluster:
    """Return the record with this advertised address. Raises ClusterError if the cluster cannot start with it."""
    store_ip = address if cluster.store_ip == cluster.advertise_address else cluster.store_ip
    moved = msgspec.structs.replace(cluster, advertise_address=address, store_ip=store_ip)
    check_advertise_address(moved, moved.nodes)
    if address and not is_local_address(address):
        raise ClusterError(
            f"this machine does not have the address {address}, and nothing was changed: give one of its own with "
            "--advertise-address"
        )
    return moved


def delete_lost_machines(loss: ForceNewClusterResult, cluster: Cluster, directory: Path) -> None:
    """Delete the lost machines from the API of the running cluster. Raises ClusterError, OSError."""
    api = admin_api(cluster, directory)
    for name, ip in loss.machines.items():
        if ip != cluster.advertise_address:  # Otherwise this machine has taken the address of the lost one.
            control_plane_membership.delete_machine_objects(api, loss.before, ip, name)
