"""Starts a cluster and waits until it is ready, for `minik8s up` and minik8s.testing."""

import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import FrameType
from typing import NoReturn

import msgspec

from minik8s.client.blocking import kubeconfig
from minik8s.cluster import doctor, supervisor_plan
from minik8s.cluster.changes.steps import part_steps
from minik8s.cluster.clients.api import admin_api, api_client
from minik8s.cluster.conversion import file_permissions
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.addresses import is_local_address
from minik8s.cluster.directory.certificate_renewal import clock_error, renew_due_certificates
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.cluster_context import ClusterContext
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.context_namespace import add_context
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.directory.kubeconfig_files import kubeconfig_path
from minik8s.cluster.directory.kubelet_directories import claim_custom_root_directory
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.relocation import adapt_to_place
from minik8s.cluster.directory.requested_settings import (
    RequestedSettings,
    are_addresses_still_free,
    check_settings,
    published_port_error,
    resolve_settings,
    restore_settings,
    wanted_record,
)
from minik8s.cluster.plan import network
from minik8s.cluster.processes import store_data_loss_guard, supervisor_pool
from minik8s.cluster.processes.component_locks import lock_data_directory
from minik8s.cluster.processes.failure_diagnosis import full_disk_message
from minik8s.cluster.processes.runtime_shutdown import skip_grace_periods
from minik8s.cluster.processes.supervisor_state import is_running, read_state
from minik8s.cluster.ready_report import ready_report
from minik8s.cluster.startup import busy_ports, degraded_components, installed_models, machine_network, service_network
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError, StartupTimeoutError, StartupWaiter, wait_for
from minik8s.cluster.teardown import ClusterTeardown, stop_cluster
from minik8s.kit.linux.privileges import is_machine_root
from minik8s.kit.machine.facts import collect_machine_facts
from minik8s.kit.machine.network_obstacle import can_have_networks, find_network_obstacle
from minik8s.kit.process.advice import advised_command, advised_leave
from minik8s.kit.time.clock import MachineClock, SystemClock
lazy from minik8s.cluster.addons.gateway_api import install
lazy from minik8s.cluster.conversion.own_files import convert_to_own_files, mark_files_of_nodes
lazy from minik8s.cluster.live_change import check_change, finish_node_objects, report_steps
lazy from minik8s.cluster.machines import returning_node
lazy from minik8s.cluster.quorum import check_quorum
lazy from minik8s.cluster.replicas import StoreReplicas
lazy from minik8s.cluster.startup import own_membership
lazy from minik8s.cluster.startup.store_owner import claim_store
lazy from minik8s.node.runtime.images.records import ImageRecords

_DNS_S = 10.0  # how long `up` waits for the Service kube-dns, after its server and the proxy are ready
_ATTEMPTS = 3  # to start a new cluster whose ports other programs take
_KEEPS_RUNNING = "This machine keeps running, and serves as soon as more than half of the members do"


def start_cluster(
    directory: Path,
    settings: RequestedSettings,
    progress: StartupProgress,
    wait_s: float,
    *,
    follow_parent: bool,
    keep_supervisor: bool = False,
    fill_store: Callable[[Cluster, Path], None] | None = None,
) -> tuple[ClusterLauncher, subprocess.Popen[bytes]]:
    """Start a cluster with the requested settings (see `ClusterLauncher.start`).

    Another program may take a port of a new cluster between its choice and its use. Then the start is repeated with
    other ports. The ports of an existing cluster do not change, as its users know them.

    `fill_store` writes the data with which a new cluster starts. If an existing cluster does not start, it keeps the
    settings that it had.
    """
    check_settings(directory, settings)
    with lock_cluster(directory, may_create=True), ExitStack() as promises:
        if load_cluster(directory):
            adapt_to_place(directory)  # First, so that a failed start does not bring the old paths back.
        previous = load_cluster(directory)
        if previous and (settings.restates_nodes or not _keeps_live_settings(previous, settings)):
            for warning in check_change(directory, settings).warnings:
                progress.print_line(f"warning: {warning}")
        if previous and (converted := file_permissions.with_ignored_permissions(settings, previous, directory)):
            settings = converted
            progress.print_line(file_permissions.NOTICE)
        for attempt in range(1, _ATTEMPTS + 1):
            cluster = resolve_settings(directory, settings, promises=promises, can_have_networks=can_have_networks)
            if previous is None:
                _prepare_first_start(cluster, directory, fill_store, wait_s)
            elif steps := part_steps(previous.possible_states, cluster):
                report_steps(steps, progress.print_line)
            launcher = ClusterLauncher(
                cluster, directory, progress, stores=settings.stores, restates_nodes=settings.restates_nodes
            )
            try:
                return launcher, launcher.start(wait_s, follow_parent=follow_parent, keep_supervisor=keep_supervisor)
            except BaseException as error:
                if previous and not is_running(directory) and restore_settings(previous, directory):
                    progress.print_line(f"cluster {cluster.name} keeps its earlier settings, as it did not start")
                may_retry = previous is None and attempt < _ATTEMPTS and isinstance(error, StartupError)
                # An external store would keep the keys of this try.
                if not may_retry or cluster.has_external_store or are_addresses_still_free(cluster):
                    raise
                progress.print_line(
                    "another program took an address of the new cluster; trying again with other addresses"
                )
                with lock_data_directory(directory.parent):
                    deletion.delete_contents(directory)
    raise AssertionError("the last try returns or raises")


def _keeps_live_settings(previous: Cluster, settings: RequestedSettings) -> bool:
    return wanted_record(previous, settings).live_settings == previous.live_settings


def _prepare_first_start(
    cluster: Cluster, directory: Path, fill_store: Callable[[Cluster, Path], None] | None, wait_s: float
) -> None:
    """If this fails, the cluster is deleted. Otherwise it would keep a wrong address or engine, or start empty."""
    try:
        if cluster.advertise_address and not is_local_address(cluster.advertise_address):
            raise StartupError(f"--advertise-address {cluster.advertise_address}: this machine does not have it")
        _check_engine(cluster)
        _claim_external_store(cluster, directory, wait_s, is_new=True)
        if fill_store:
            fill_store(cluster, directory)
    except BaseException:
        with lock_data_directory(directory.parent):
            deletion.delete_contents(directory)
        raise


def _check_engine(cluster: Cluster) -> None:
    if cluster.engine == "oci" and (error := doctor.engine_unavailable_reason("oci", collect_machine_facts())):
        raise StartupError(f"--engine oci cannot run here: {error}")


def _claim_external_store(cluster: Cluster, directory: Path, wait_s: float, *, is_new: bool) -> None:
    if cluster.has_external_store:
        claim_store(cluster, directory, wait_s, is_new=is_new)


def _describe_size(cluster: Cluster) -> str:
    stores = f"{len(cluster.store_names)} stores"
    if cluster.has_external_store:
        stores = f"store {','.join(cluster.store_urls)}"
    nodes = "copied" if cluster.is_copy else cluster.nodes
    return f"{stores}, {cluster.apiservers} API servers, {nodes} nodes"


def _lost_address_error(cluster: Cluster, directory: Path) -> str:
    move = advised_command(directory, "up --force-new-cluster --advertise-address NEW")
    remedy = f"{move}, which keeps the data"
    if cluster.others:
        remedy = (
            f"minik8s remove-machine {cluster.machine or cluster.advertise_address} on another machine of the control "
            f"plane, {advised_leave(directory)} here, and join again. If the others are lost, or have no quorum "
            f"without this machine, as in a control plane of two: {move} (writes that only the others had are lost)"
        )
    return (
        f"this machine does not have the address {cluster.advertise_address}, at which other machines reach it. "
        f"Restore it, or run {remedy}"
    )


class ClusterLauncher:
    """Starts a cluster that has a record, or checks one that is running."""

    def __init__(
        self,
        cluster: Cluster,
        directory: Path,
        progress: StartupProgress,
        *,
        stores: int | None = None,
        restates_nodes: bool = False,
    ) -> None:
        """`stores` is the requested number of stores, if it should change. `restates_nodes` is that of the settings."""
        self.cluster = with_known_members(cluster, directory)
        self._directory = directory
        self._progress = progress
        self._stores = stores
        self._restates_nodes = restates_nodes
        self._kubeconfig = kubeconfig_path(cluster, directory)

    def is_running(self) -> bool:
        """Whether the cluster has a running supervisor."""
        return is_running(self._directory)

    def ensure_ready(self, wait_s: float, *, selects_context: bool = True) -> None:
        """Wait until a running cluster is ready, and create missing default objects. Raises StartupError if it does not
        get ready.

        Without `selects_context`, only the credentials in the kubeconfig change.
        """
        self._check_ports()
        certificates = self._renew_certificates()
        self._check_membership()
        try:
            if self.cluster.needs_own_files and not self._runs_pods():  # Its start has found no quorum.
                self._convert_and_start_nodes(certificates, self.is_running, wait_s)
            self._wait_until_ready(certificates, self.is_running, wait_s)
        except StartupTimeoutError as error:
            if majority_error := self._missing_majority_error():
                raise StartupError(f"{error}\n{majority_error}. {_KEEPS_RUNNING}") from error
            raise
        if selects_context:
            self._write_kubeconfig_and_report(certificates)
        else:
            entries = kubeconfig.admin_kubeconfig(
                self.cluster.context, self.cluster.api_url, certificates.admin_identity()
            )
            kubeconfig.refresh_entries(self._kubeconfig, entries)
        self._resize_store(wait_s)

    def start(
        self, wait_s: float, *, follow_parent: bool, keep_supervisor: bool = False, waits_for_others: bool = True
    ) -> subprocess.Popen[bytes]:
        """Start the cluster, and wait until it is ready. Returns its supervisor.

        Raises StartupError, after stopping what was started; ClusterError if another process is starting the cluster or
        has just done so. With `waits_for_others`, a machine keeps running if the store lacks other machines for its
        majority.

        With `follow_parent` the cluster ends with the thread that called this. With `keep_supervisor` the supervisor
        can run another cluster afterwards; return it to `supervisor_pool`.
        """
        with lock_cluster(self._directory):
            if self.is_running():
                raise ClusterError(f"cluster {self.cluster.name} was started meanwhile by another process")
            supervisor = self._start_and_wait(
                wait_s, follow_parent=follow_parent, keep_supervisor=keep_supervisor, waits_for_others=waits_for_others
            )
        self._resize_store(wait_s)
        return supervisor

    def _start_and_wait(
        self, wait_s: float, *, follow_parent: bool, keep_supervisor: bool, waits_for_others: bool
    ) -> subprocess.Popen[bytes]:
        cluster = self.cluster
        directory = self._directory
        self._prepare_machine()
        supervisor = supervisor_pool.acquire_supervisor(directory)
        assert supervisor.stdin is not None
        try:
            certificates = self._renew_certificates()
            certificates.issue_all()
            _claim_external_store(cluster, directory, wait_s, is_new=False)
            self._check_membership()
            if cluster.others:
                returning_node.update_pod_range(directory, wait_s)
            if cluster.has_networks:
                network.write_node_cni_configs(cluster, directory)

            plan = supervisor_plan.build_supervisor_plan(
                cluster, directory, supervisor.pid, follow_parent=follow_parent
            )
            if cluster.needs_own_files:
                plan = supervisor_plan.without_pods(plan)
            elif cluster.kind_nodes and not cluster.has_own_files:
                mark_files_of_nodes(directory)
            supervisor.stdin.write(msgspec.json.encode(plan) + b"\n")
            if keep_supervisor:
                supervisor.stdin.flush()
            else:
                supervisor.stdin.close()

            if cluster.needs_own_files:
                self._convert_and_start_nodes(certificates, lambda: supervisor.poll() is None, wait_s)
            self._wait_until_ready(certificates, lambda: supervisor.poll() is None, wait_s, is_starting=True)
            self._check_membership()  # The other machines may have started meanwhile.
            self._finish_change(wait_s)
            self._write_kubeconfig_and_report(certificates)
        except StartupTimeoutError as timeout:
            majority_error = self._missing_majority_error()
            if majority_error and waits_for_others and not follow_parent:
                self._add_context(certificates)
                raise StartupError(f"{timeout}\n{majority_error}. {_KEEPS_RUNNING}") from timeout
            self._stop(supervisor)
            raise StartupError(f"{timeout}\n{majority_error}" if majority_error else str(timeout)) from timeout
        except BaseException:
            self._stop(supervisor)
            raise
        return supervisor

    def _finish_change(self, wait_s: float) -> None:
        """Give the Nodes of a cluster that has started the labels and taints of its record."""
        if self.cluster.unfinished:
            with closing(admin_api(self.cluster, self._directory, keep_alive=True)) as api:
                finish_node_objects(
                    api, self.cluster, self._directory, wait_s, was_running=False, restates=self._restates_nodes
                )
            self.cluster = msgspec.structs.replace(self.cluster, unfinished=[])

    def _convert_and_start_nodes(
        self, certificates: ClusterCertificates, is_supervised: Callable[[], bool], wait_s: float
    ) -> None:
        """Convert a stored cluster that runs without kubelets and schedulers, and start them. Raises StartupError."""
        api = api_client(self.cluster.api_url, certificates.admin_identity())
        waiter = StartupWaiter(self.cluster, self._directory, api, self._progress, is_supervised, wait_s, b"")
        with self._explaining_store_failures():
            waiter.wait_for_api()
        self.cluster = convert_to_own_files(self.cluster, self._directory, self._progress.print_line)
        supervisor_plan.apply_plan(self.cluster, self._directory)

    def _runs_pods(self) -> bool:
        state = read_state(self._directory)
        return state is not None and any(supervisor_plan.starts_pods(task.name) for task in state.tasks)

    @contextmanager
    def _explaining_store_failures(self) -> Iterator[None]:
        """Add to the StartupError of a wait if the store has no quorum, or raise that of a port that was taken."""
        try:
            yield
        except StartupError as error:
            if isinstance(error, StartupTimeoutError):
                self._check_ports()  # A program may have taken one since the start.
            # When another component fails early, the members may simply not have started yet.
            may_be_the_store = isinstance(error, StartupTimeoutError) or self._has_failing_member()
            if may_be_the_store and (lost_quorum := self.lost_quorum_error()):
                raise type(error)(f"{lost_quorum}\n{error}") from error
            raise

    def _prepare_machine(self) -> None:
        """Check that this machine can run the cluster, and end what is left of an earlier run. Raises StartupError."""
        cluster = self.cluster
        directory = self._directory
        installed_models.check_installed_models()
        if cluster.advertise_address and not is_local_address(cluster.advertise_address):
            raise StartupError(_lost_address_error(cluster, directory))
        _check_engine(cluster)
        if cluster.engine == "process" and cluster.has_networks and (obstacle := find_network_obstacle()):
            raise StartupError(
                f"the nodes of cluster {cluster.name} have networks of their own, which this machine no longer allows "
                f"({obstacle.reason}): {obstacle.remedy}"
            )
        if cluster.engine == "process" and is_machine_root():
            ImageRecords(directory / "images").prepare_for_user_namespaces()
        if error := store_data_loss_guard.unsaved_fork_error(directory, "store-0"):
            raise StartupError(error)

        self._progress.print_line(f"starting cluster {cluster.name} ({_describe_size(cluster)}) in {directory}")
        stop_cluster(directory)  # processes that a killed supervisor may have left
        if error := machine_network.overlap_error(machine_network.routed_ranges(cluster)):
            raise StartupError(error)
        if error := published_port_error(cluster, directory) or full_disk_message(directory):
            raise StartupError(error)
        if not busy_ports.is_network_taken(cluster):  # Otherwise the supervisor says that another cluster runs.
            self._check_ports()
        claim_custom_root_directory(directory)

    def _check_ports(self) -> None:
        """Raise StartupError if another program has a port without which the cluster is not ready."""
        if error := busy_ports.busy_ports_error(self.cluster, self._directory):
            raise StartupError(error)

    def _stop(self, supervisor: subprocess.Popen[bytes]) -> None:
        assert supervisor.stdin is not None
        with suppress(OSError):
            supervisor.stdin.close()  # Let it end with its cluster.
        supervisor.terminate()
        supervisor.wait()
        stop_cluster(self._directory)

    def _renew_certificates(self) -> ClusterCertificates:
        """Renew the certificates that are due. Raises StartupError if the machine's clock is wrong."""
        certificates = ClusterCertificates(self.cluster, self._directory / "pki")
        if error := clock_error(certificates.directory, MachineClock().now_s()):
            raise StartupError(error)
        if renewed := renew_due_certificates(certificates.directory, MachineClock().now_s()):
            self._progress.print_line(f"renewed certificates that were about to expire: {', '.join(renewed)}")
        return certificates

    def _check_membership(self) -> None:
        """Raise StartupError if the other machines of the control plane have removed this one."""
        if self.cluster.others and (error := own_membership.removal_error(self.cluster, self._directory)):
            raise StartupError(error)

    def lost_quorum_error(self) -> str:
        """Return the error and its remedy if the running cluster's store has no quorum or no leader; otherwise ""."""
        if busy_ports.busy_ports_error(self.cluster, self._directory):
            return ""  # The members may be well, and only out of reach.
        with suppress(OSError):  # Whatever needs the certificates next reports that they cannot be read.
            return str(check_quorum(self.cluster, self._directory) or "")
        return ""

    def _has_failing_member(self) -> bool:
        state = read_state(self._directory)
        return state is not None and any(task.failures for task in state.tasks if task.name in self.cluster.store_names)

    def _missing_majority_error(self) -> str:
        if not self.cluster.others:
            return ""

        return own_membership.missing_majority_error(self.cluster, self._directory)

    def install_gateway_api(self, wait_s: float) -> None:
        """Install the kinds of the Gateway API in the running cluster, unless it has them. Raises StartupError."""
        certificates = ClusterCertificates(self.cluster, self._directory / "pki")
        with closing(api_client(self.cluster.api_url, certificates.admin_identity(), keep_alive=True)) as api:
            for step, description in (
                (install.ensure_crds, "the kinds of the Gateway API"),
                (install.has_accepted_gateway_class, "a GatewayClass that the ingress controller accepts"),
            ):
                wait_for(partial(step, api), description, self._directory, self.is_running, wait_s, clock=SystemClock())
        self._progress.print_line("Gateways are served: kubectl get gatewayclasses")

    def _resize_store(self, wait_s: float) -> None:
        """Change the number of stores, and finish an earlier change that was interrupted. The cluster keeps running,
        even if this fails.
        """
        is_resized = self._stores not in (None, len(self.cluster.store_names))
        if not self.cluster.has_external_store and (is_resized or self.cluster.changing):
            replicas = StoreReplicas(self.cluster, self._directory, self._progress, wait_s)
            try:
                replicas.resize(self._stores)
            finally:
                self.cluster = replicas.cluster

    def _wait_until_ready(
        self,
        certificates: ClusterCertificates,
        is_supervised: Callable[[], bool],
        wait_s: float,
        *,
        is_starting: bool = False,
    ) -> None:
        ca_file, _ = certificates.ca_certificate_and_key()
        authority = ca_file.read_bytes()
        deadline_s = SystemClock().monotonic_s() + wait_s
        with closing(api_client(self.cluster.api_url, certificates.admin_identity(), keep_alive=True)) as api:
            waiter = StartupWaiter(self.cluster, self._directory, api, self._progress, is_supervised, wait_s, authority)
            with self._explaining_store_failures():
                waiter.wait(checks_firewall=is_starting)  # A running cluster may have a node that a fault cuts off.
        for member in self.cluster.initial_store_members:
            store_data_loss_guard.mark_member_has_data(self._directory, member)
        for busy in busy_ports.find_busy_ports(self.cluster, self._directory):
            if busy.place.is_required:
                raise StartupError(str(busy))
            self._progress.print_line(f"warning: {busy}")
        if not self.cluster.is_copy:
            self._wait_for_dns_and_proxies(certificates, is_supervised, wait_s, deadline_s)
        for warning in degraded_components.degraded_component_warnings(
            self.cluster, self._directory, certificates, SystemClock()
        ):
            self._progress.print_line(f"warning: {warning}")

    def _wait_for_dns_and_proxies(
        self, certificates: ClusterCertificates, is_supervised: Callable[[], bool], wait_s: float, deadline_s: float
    ) -> None:
        cluster = self.cluster
        directory = self._directory
        clock = SystemClock()
        for name, task in service_network.find_network_components(cluster, directory).items():
            is_ready = partial(service_network.is_component_ready, cluster, directory, certificates, name, task)
            wait_for(
                is_ready,
                f"the component {name}",
                directory,
                is_supervised,
                wait_s,
                clock=clock,
                concerns=task.__eq__,
                deadline_s=deadline_s,
            )
        # Nodes with networks have the Service's address only there. Users may change the Service, so this is no error.
        if not cluster.has_networks and not service_network.does_dns_service_answer(cluster.dns_ip, _DNS_S, clock):
            self._progress.print_line(
                f"warning: the DNS server runs, but does not answer at {cluster.dns_ip}: "
                "see `kubectl -n kube-system describe service kube-dns`"
            )

    def _add_context(self, certificates: ClusterCertificates) -> None:
        url = self._url_for_users(certificates)
        entries = kubeconfig.admin_kubeconfig(self.cluster.context, url, certificates.admin_identity())
        add = partial(ClusterContext.read(self.cluster, self._directory).add, report=self._progress.print_line)
        add_context(self._kubeconfig, entries, self._directory, add)

    def _write_kubeconfig_and_report(self, certificates: ClusterCertificates) -> None:
        self._add_context(certificates)
        for line in ready_report(self.cluster, self._directory, self._kubeconfig, self._progress.elapsed_s):
            self._progress.print_line(line)

    def _url_for_users(self, certificates: ClusterCertificates) -> str:
        """Return the URL for kubeconfig: the user's endpoint if it works already, as it also works on other
        machines."""
        cluster = self.cluster
        if not cluster.control_plane_endpoint:
            return cluster.api_url
        if api_client(cluster.advertised_url, certificates.admin_identity()).is_ready():
            return cluster.advertised_url
        self._progress.print_line(
            f"{cluster.advertised_url} does not reach this cluster yet; the kubeconfig contains {cluster.api_url}"
        )
        return cluster.api_url

    def run_in_foreground(self, supervisor: subprocess.Popen[bytes]) -> NoReturn:
        """Wait for Ctrl-C, and stop the cluster. A second Ctrl-C ends the wait for pods."""

        def interrupt(number: int, frame: FrameType | None) -> NoReturn:
            raise KeyboardInterrupt

        def stop_waiting_for_pods(number: int, frame: FrameType | None) -> None:
            skip_grace_periods(self._directory)
            signal.signal(signal.SIGINT, interrupt)

        signal.signal(signal.SIGTERM, interrupt)
        self._progress.print_line("Ctrl-C stops the cluster")
        try:
            code = supervisor.wait()
            self._progress.print_line("the supervisor ended; logs: " + str(self._directory / "logs"))
        except KeyboardInterrupt:
            code = 0
        teardown = ClusterTeardown(self.cluster, self._directory)
        signal.signal(signal.SIGINT, stop_waiting_for_pods)
        teardown.run(report=self._progress.print_line)
        raise SystemExit(code)
