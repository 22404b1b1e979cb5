"""Adds, removes and repairs members of a running cluster's store, one at a time, while it serves requests.

    add:    name and ports ─▶ a learner ─▶ its process ─▶ caught up ─▶ a vote
    remove: removed from the store ─▶ its process ends ─▶ its data is deleted

The record contains the member that is changing, from before the first request to the store until the end. If a change
is interrupted, the next one reads this entry, asks the store for the result, and finishes it
(`_finish_interrupted_change`).
"""

import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from minik8s.cluster import supervisor_plan
from minik8s.cluster.clients.membership import StoreMembership
from minik8s.cluster.clients.store_members import StoreCallError
from minik8s.cluster.directory import ownership
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import STORES_MAX, Cluster, load_cluster, save_cluster
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.directory.record import RemoteStoreMember
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import reserve_new_store_member
from minik8s.cluster.member_repair import MemberRepair
from minik8s.cluster.processes import store_data_loss_guard
from minik8s.cluster.processes.component_locks import hold_shared_lock, lock_data_directory, no_restart_lock_path
from minik8s.cluster.processes.supervisor_state import read_state, restart_needed_error
from minik8s.cluster.startup.own_membership import describe_removal
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError, wait_for
from minik8s.kit.linux.file_trees import delete_tree_or_raise
from minik8s.kit.process.advice import advised_command, advised_leave, advised_store_recovery
from minik8s.kit.time.clock import SystemClock
from minik8s.wire.etcd import rpc_pb2

# The pause after an addition. API servers read the list of members every 2 s, and one that missed the new member would
# lose the store when the members that it knows are removed.
_DISCOVERY_S = 2.5


class StoreReplicas:
    """Changes the store's members on this machine. Methods raise ClusterError, StartupError and OSError."""

    def __init__(self, cluster: Cluster, directory: Path, progress: StartupProgress, wait_s: float) -> None:
        """`wait_s` is the time limit for a new member to catch up."""
        if cluster.has_external_store:
            raise ClusterError(f"cluster {cluster.name} uses an external store: change its members with its own tools")
        self.cluster = cluster
        self._directory = directory
        self._progress = progress
        self._wait_s = wait_s

    def resize(self, count: int | None) -> None:
        """Change the number of members. The newest are removed first. None: only finish an earlier change."""
        with self._lock_membership_change():
            count = count or len(self.cluster.store_names)
            if len(self.cluster.store_names) < count:
                while len(self.cluster.store_names) < count:
                    self._add_member()
                time.sleep(_DISCOVERY_S)
            while len(self.cluster.store_names) > count:
                self._remove_member(self.cluster.store_names[-1])

    def add(self) -> str:
        """Add a member. Returns its name."""
        with self._lock_membership_change():
            name = self._add_member()
            time.sleep(_DISCOVERY_S)
            return name

    def remove(self, name: str) -> None:
        """Remove a member. Refused if the others would have no majority."""
        with self._lock_membership_change(except_for=name):
            if name == self.cluster.changing and name not in self.cluster.store_names:
                self._finish_interrupted_change()
            else:
                self._remove_member(name)

    def repair(self, name: str) -> None:
        """Replace the data of a member by that of the others. Refused unless they are a healthy majority."""
        with self._lock_membership_change(except_for=name):
            self._require_member(name)
            cluster = self.cluster
            directory = self._directory
            repair = MemberRepair(
                name,
                directory / name,
                [*cluster.store_urls, *(member.client for member in cluster.others.values())],
                ClusterCertificates(cluster, directory / "pki").store_client_identity(),
                last_resort=f"Bring the other members back if you can. {advised_store_recovery(directory)}",
            )
            with hold_shared_lock(no_restart_lock_path(directory, name)):
                repair.remove()
                self._kill_member(name)
                store_data_loss_guard.forget_member_data(directory, name)
                if old_data := repair.add_without_data(self._wait_s):
                    self._progress.report_phase_done(name, f"its old data is in {old_data}")
            self._save_cluster_record(changing=name)
            repair.finish(self._wait_s)
            self._finish_interrupted_change()
            self._progress.report_phase_done(name, "repaired: it has caught up, and can vote")
            time.sleep(_DISCOVERY_S)

    def remove_local_members(self) -> None:
        """Remove all members on this machine from the store, which continues on other machines. The caller deletes the
        data of the last member.
        """
        with self._lock_membership_change(except_for=self.cluster.changing):
            if not self.cluster.others:
                raise ClusterError(
                    f"cluster {self.cluster.name} has its store on this machine only: "
                    f"{advised_command(self._directory, 'down')}"
                )
            while len(self.cluster.store_names) > 1:
                self._remove_member(self.cluster.store_names[-1])
            (name,) = self.cluster.store_names
            self._save_cluster_record(changing=name)
            try:
                if member := self._find_member(name):
                    self._membership_client().remove(member.ID)
            except StoreCallError as error:
                self._save_cluster_record(changing="")
                raise ClusterError(_removal_refused_message(self._directory, name, str(error))) from error

    @contextmanager
    def _lock_membership_change(self, *, except_for: str = "") -> Iterator[None]:
        """Allow only one change at a time. Reads the current record, and finishes an interrupted change first.

        An interrupted change of the member `except_for` is left to the caller.
        """
        self._check_supervisor_can_change_members()
        with lock_data_directory(self._directory / "run"):
            self.cluster = with_known_members(load_cluster(self._directory) or self.cluster, self._directory)
            if self.cluster.changing != except_for:
                self._finish_interrupted_change()
            if self.cluster.advertise_address:
                self._refresh_remote_members()
            yield

    def _check_supervisor_can_change_members(self) -> None:
        cluster = self.cluster
        state = read_state(self._directory)
        if state is None or not state.supervisor.is_alive():
            raise ClusterError(f"cluster {cluster.name} is not running: {advised_command(self._directory, 'up')}")
        if state.is_fork:
            raise ClusterError(
                f"cluster {cluster.name} is a fork, whose store cannot change: "
                f"{advised_command(self._directory, 'down')}, then up again"
            )
        if error := restart_needed_error(state, self._directory):
            raise ClusterError(error)
        if state.successor:
            raise ClusterError(
                f"an upgrade of cluster {cluster.name} was interrupted: continue it with "
                f"{advised_command(self._directory, 'upgrade')}"
            )

    def _check_supervisor_can_follow_plan(self) -> None:
        """A repair keeps the plan, so only additions and removals need this."""
        state = read_state(self._directory)
        if state and (error := supervisor_plan.other_environment_error(state, self._directory)):
            raise ClusterError(error)

    def _refresh_remote_members(self) -> None:
        """Update the addresses of the members on other machines."""
        try:
            members = self._membership_client().list_members()
        except StoreCallError as error:
            raise ClusterError(f"no majority of the store's members responds: {error}") from error
        local_peer_urls = set(map(self._peer_url, self.cluster.store_names))
        remote_members = {
            member.name: RemoteStoreMember(peer=member.peerURLs[0], client=member.clientURLs[0])
            for member in members
            if member.clientURLs and member.peerURLs[0] not in local_peer_urls
        }
        self.cluster = msgspec.structs.replace(self.cluster, others=remote_members)
        if self.cluster != load_cluster(self._directory):
            save_cluster(self.cluster, self._directory)

    def _add_member(self) -> str:
        cluster = self.cluster
        if len(cluster.store_names) >= STORES_MAX:
            raise ClusterError(f"cluster {cluster.name} has {STORES_MAX} stores, and more would only slow it down")
        self._check_supervisor_can_follow_plan()
        self.cluster, name = reserve_new_store_member(cluster, self._directory)
        try:
            self._membership_client().add_learner(name, self._peer_url(name))
        except StoreCallError as error:
            self._finish_interrupted_change()
            raise ClusterError(f"the store does not accept a new member: {error}") from error
        self._save_cluster_record(members=[*self.cluster.store_names, name])
        supervisor_plan.apply_plan(self.cluster, self._directory)
        self._finish_interrupted_change()
        return name

    def _kill_member(self, name: str) -> None:
        state = read_state(self._directory)
        for task in state.tasks if state else []:
            if task.name == name and task.process:
                task.process.kill(signal.SIGKILL)

    def _require_member(self, name: str) -> None:
        names = self.cluster.store_names
        if name not in names:
            raise ClusterError(f"cluster {self.cluster.name} has no store {name} (there: {', '.join(names)})")

    def _remove_member(self, name: str) -> None:
        self._require_member(name)
        if len(self.cluster.store_names) == 1:
            leave = f"remove this machine with {advised_leave(self._directory)}"
            remedy = leave if self.cluster.others else "it has all data of the cluster"
            raise ClusterError(f"{name} cannot be removed: it is the only store of this machine; {remedy}")
        self._check_supervisor_can_follow_plan()
        self._save_cluster_record(changing=name)
        refusal = ""
        # A removed member exits. If the supervisor restarted it, it would write to its directory during the deletion.
        with hold_shared_lock(no_restart_lock_path(self._directory, name)):
            try:
                if member := self._find_member(name):
                    self._membership_client().remove(member.ID)
            except StoreCallError as error:
                refusal = str(error)
            self._finish_interrupted_change()
        if name in self.cluster.store_names:
            raise ClusterError(_removal_refused_message(self._directory, name, refusal))

    def _finish_interrupted_change(self) -> None:
        """Bring the record and the processes in line with what the store says about the member that is changing.

        This is also the last step of a change that was not interrupted.
        """
        name = self.cluster.changing
        if not name:
            return
        try:
            member = self._find_member(name)
            if name not in self.cluster.store_names:  # Its addition never reached the record, or its removal has.
                if member:
                    self._membership_client().remove(member.ID)
                if (self._directory / name).exists() and ownership.claim_of(self._directory).covers(name):
                    self._stop_and_delete_member(name)
            elif member is None and self.cluster.store_names == [name]:
                raise ClusterError(describe_removal(self.cluster, self._directory))
            elif member is None:  # The store has removed it.
                self._stop_and_delete_member(name)
            elif member.isLearner:
                self._promote_learner(name, member.ID)
        except StoreCallError as error:
            raise ClusterError(
                f"cannot get the state of {name} from the store, after a change was interrupted: {error}"
            ) from error
        self._save_cluster_record(changing="")

    def _promote_learner(self, name: str, member_id: int) -> None:
        """Start a learner unless it runs, and make it a voter when it has caught up. If it does not, remove it."""

        def has_vote() -> bool:
            with suppress(StoreCallError):
                self._membership_client().promote(member_id)
            with suppress(StoreCallError):
                member = self._find_member(name)
                return member is not None and not member.isLearner
            return False

        state = read_state(self._directory)
        if state and all(task.name != name for task in state.tasks):
            supervisor_plan.apply_plan(self.cluster, self._directory)
        is_supervised = state.supervisor.is_alive if state else lambda: False
        try:
            wait_for(
                has_vote,
                f"{name} to catch up",
                self._directory,
                is_supervised,
                self._wait_s,
                clock=SystemClock(),
                concerns=lambda component: component == name,
            )
        except StartupError as error:
            self._membership_client().remove(member_id)
            self._stop_and_delete_member(name)
            self._save_cluster_record(changing="")
            raise ClusterError(f"{name} was removed, as it did not catch up: {error}") from error
        self._progress.report_phase_done(name, "caught up, and can vote")

    def _stop_and_delete_member(self, name: str) -> None:
        """Stop a member that was removed from the store, and delete its data."""
        self._save_cluster_record(members=[member for member in self.cluster.store_names if member != name])
        supervisor_plan.apply_plan(self.cluster, self._directory)
        delete_tree_or_raise(self._directory / name)
        self._progress.report_phase_done(name, "removed")

    def _find_member(self, name: str) -> rpc_pb2.Member | None:
        """Return the store's entry of a member. Searches by URL, as a member that has not started has no name."""
        url = self._peer_url(name)
        return next((member for member in self._membership_client().list_members() if url in member.peerURLs), None)

    def _membership_client(self) -> StoreMembership:
        cluster = self.cluster
        member_urls = zip(cluster.store_names, cluster.store_urls, strict=True)
        # A member that is changing may be stopping, or not ready yet.
        urls = [url for name, url in member_urls if name != cluster.changing]
        urls += [member.client for member in cluster.others.values()]
        return StoreMembership(urls, ClusterCertificates(cluster, self._directory / "pki").store_client_identity())

    def _peer_url(self, name: str) -> str:
        return self.cluster.store_url(f"{name}/peer")

    def _save_cluster_record(self, *, members: list[str] | None = None, changing: str | None = None) -> None:
        """Save the record with other values. None keeps a value, and `changing=""` says that no change is under way."""
        cluster = self.cluster
        self.cluster = msgspec.structs.replace(
            cluster,
            members=cluster.members if members is None else members,
            changing=cluster.changing if changing is None else changing,
        )
        save_cluster(self.cluster, self._directory)


def _removal_refused_message(directory: Path, name: str, refusal: str) -> str:
    return (
        f"{name} was not removed: without it the store would have no majority, or there was no response in time "
        f"({refusal}). {advised_command(directory, 'status')} shows unhealthy members: repair or remove those first"
    )
