"""Starts a cluster and waits until it is ready, for `minik8s up` and minik8s.testing."""

import fcntl
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import FrameType
from typing import NoReturn

import msgspec

from minik8s.cluster import doctor, supervisor_plan
from minik8s.cluster.clients.api import ApiClient
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.addresses import is_here
from minik8s.cluster.directory.certificates import Certificates
from minik8s.cluster.directory.cluster import Cluster, ClusterError, load
from minik8s.cluster.directory.kubelet_directories import claim_chosen_directory
from minik8s.cluster.directory.renewal import renew_due
from minik8s.cluster.directory.requested_settings import RequestedSettings, has_its_addresses, resolve_settings
from minik8s.cluster.plan import network
from minik8s.cluster.processes import member_data, supervisor_pool
from minik8s.cluster.processes.component_locks import locked
from minik8s.cluster.processes.failures import full_disk
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.startup import degraded
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.waiting import Startup, StartupError, wait_for
from minik8s.cluster.teardown import Teardown, stop_cluster
from minik8s.kit.time.clock import SystemClock
from minik8s.kubectl.connection import kubeconfig

_MANY_NODES = 100  # From this size on, the short lifecycle of simulated pods is suggested.


def start(
    directory: Path,
    settings: RequestedSettings,
    progress: StartupProgress,
    wait_s: float,
    *,
    follow_parent: bool,
    keep_supervisor: bool = False,
) -> tuple["Launch", "subprocess.Popen[bytes]"]:
    """Start a cluster with the requested settings (see Launch.start).

    Another program may take a port of a new cluster between its choice and its use. Then the start is repeated with
    other ports. The ports of an existing cluster do not change, as its users know them.
    """
    is_new = load(directory) is None
    with ExitStack() as promises:
        for is_last in (False, False, True):
            cluster = resolve_settings(directory, settings, promises=promises)
            if is_new and cluster.advertise_address and not is_here(cluster.advertise_address):
                with locked(directory.parent):
                    deletion.delete(directory)  # Otherwise the cluster would keep that address.
                raise StartupError(f"--advertise-address {cluster.advertise_address}: this machine does not have it")
            launch = Launch(cluster, directory, progress, stores=settings.stores)
            try:
                return launch, launch.start(wait_s, follow_parent=follow_parent, keep_supervisor=keep_supervisor)
            except StartupError:
                if is_last or not is_new or has_its_addresses(cluster):
                    raise
                progress.say("another program took an address of the new cluster; trying again with other addresses")
                with locked(directory.parent):
                    deletion.delete(directory)
    raise AssertionError("the last try returns or raises")


@contextmanager
def _alone(directory: Path) -> Iterator[None]:
    """Allow only one start of a cluster at a time, as a second one would stop the first. Raises ClusterError."""
    fd = os.open(directory, os.O_RDONLY)
    try:
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise ClusterError(f"cluster {directory.name} is already being started by another process") from error
        yield
    finally:
        os.close(fd)


class Launch:
    """Starts a cluster that has a record, or checks one that is running."""

    def __init__(
        self, cluster: Cluster, directory: Path, progress: StartupProgress, *, stores: int | None = None
    ) -> None:
        """`stores` is the requested number of stores, if it should change."""
        self.cluster, self._directory, self._progress, self._stores = cluster, directory, progress, stores
        self._kubeconfig = Path(cluster.kubeconfig) if cluster.kubeconfig else kubeconfig.user_file()

    def is_running(self) -> bool:
        """Whether the cluster has a running supervisor."""
        return is_running(self._directory)

    def confirm(self, wait_s: float) -> None:
        """Wait until a running cluster is ready, and create missing default objects. Raises StartupError if it does not
        get ready."""
        certificates = Certificates(self.cluster, self._directory / "pki")
        self._wait(certificates, self.is_running, wait_s)
        self._finish(certificates)
        self._resize(wait_s)

    def start(self, wait_s: float, *, follow_parent: bool, keep_supervisor: bool = False) -> "subprocess.Popen[bytes]":
        """Start the cluster, and wait until it is ready. Returns its supervisor.

        Raises StartupError, after stopping what was started; ClusterError if another process is starting the cluster or
        has just done so.

        With `follow_parent` the cluster ends with the thread that called this. With `keep_supervisor` the supervisor
        can run another cluster afterwards; return it to `supervisor_pool`.
        """
        with _alone(self._directory):
            if self.is_running():
                raise ClusterError(f"cluster {self.cluster.name} was started meanwhile by another process")
            supervisor = self._start(wait_s, follow_parent=follow_parent, keep_supervisor=keep_supervisor)
        self._resize(wait_s)
        return supervisor

    def _start(self, wait_s: float, *, follow_parent: bool, keep_supervisor: bool) -> "subprocess.Popen[bytes]":
        cluster, directory = self.cluster, self._directory
        if cluster.advertise_address and not is_here(cluster.advertise_address):
            raise StartupError(
                f"this machine does not have the address {cluster.advertise_address}, at which other machines reach "
                f"it. Restore it, or run minik8s remove-machine {cluster.machine or cluster.advertise_address} "
                f"on another machine of the control plane, minik8s down --name {cluster.name} --delete here, and join "
                f"again"
            )
        if cluster.has_networks and (error := doctor.fault("oci", doctor.look())):
            raise StartupError(f"--engine oci cannot run here: {error}")
        size = f"{len(cluster.store_names)} stores" if not cluster.store else f"store {','.join(cluster.store_urls)}"
        size += f", {cluster.apiservers} API servers, {cluster.nodes} nodes"
        self._progress.say(f"starting cluster {cluster.name} ({size}) in {directory}")
        stop_cluster(directory)  # processes that a killed supervisor may have left
        if error := full_disk(directory):
            raise StartupError(error)
        claim_chosen_directory(directory)
        supervisor = supervisor_pool.take(directory)
        assert supervisor.stdin is not None
        try:
            certificates = Certificates(cluster, directory / "pki")
            if renewed := renew_due(certificates.directory, SystemClock().now_s()):
                self._progress.say(f"renewed certificates that were about to expire: {', '.join(renewed)}")
            certificates.issue_all()
            if cluster.has_networks:
                network.write_pod_networks(cluster, directory)
            plan = supervisor_plan.plan(cluster, directory, supervisor.pid, follow_parent=follow_parent)
            supervisor.stdin.write(msgspec.json.encode(plan) + b"\n")
            if keep_supervisor and not cluster.has_networks:  # Otherwise it is in namespaces.
                supervisor.stdin.flush()
            else:
                supervisor.stdin.close()
            self._wait(certificates, lambda: supervisor.poll() is None, wait_s)
            self._finish(certificates)
        except BaseException:
            with suppress(OSError):
                supervisor.stdin.close()  # Let it end with its cluster.
            supervisor.terminate()
            supervisor.wait()
            stop_cluster(directory)
            raise
        return supervisor

    def install_gateway_api(self, wait_s: float) -> None:
        """Install the kinds of the Gateway API in the running cluster, unless it has them. Raises StartupError."""
        from minik8s.cluster.addons.gateway_api import install  # Few clusters need it.

        certificates = Certificates(self.cluster, self._directory / "pki")
        with closing(ApiClient(self.cluster.api_url, certificates.admin(), keep_alive=True)) as api:
            for step, what in (
                (install.ensure_definitions, "the kinds of the Gateway API"),
                (install.has_class, "a GatewayClass that the ingress controller accepts"),
            ):
                wait_for(partial(step, api), what, self._directory, self.is_running, wait_s, clock=SystemClock())
        self._progress.say("Gateways are served: kubectl get gatewayclasses")

    def _resize(self, wait_s: float) -> None:
        """Change the number of stores, and finish an earlier change that was interrupted. The cluster keeps running,
        even if this fails.
        """
        is_other = self._stores not in (None, len(self.cluster.store_names))
        if not self.cluster.store and (is_other or self.cluster.changing):
            from minik8s.cluster.replicas import Replicas  # It speaks to the store, which takes gRPC.

            replicas = Replicas(self.cluster, self._directory, self._progress, wait_s)
            try:
                replicas.resize(self._stores)
            finally:
                self.cluster = replicas.cluster

    def _wait(self, certificates: Certificates, is_supervised: Callable[[], bool], wait_s: float) -> None:
        authority = certificates.authority()[0].read_bytes()
        with closing(ApiClient(self.cluster.api_url, certificates.admin(), keep_alive=True)) as api:
            Startup(self.cluster, self._directory, api, self._progress, is_supervised, wait_s, authority).wait()
        for member in self.cluster.initial_store_members:
            member_data.record(self._directory, member)
        for warning in degraded.warnings(self.cluster, self._directory, certificates, SystemClock()):
            self._progress.say(f"warning: {warning}")

    def _finish(self, certificates: Certificates) -> None:
        cluster, file = self.cluster, self._kubeconfig
        kubeconfig.add(
            file, kubeconfig.entries(cluster.context, self._url_for_users(certificates), certificates.admin())
        )
        option = f" --name {cluster.name}" if cluster.name != "default" else ""
        self._progress.say(f"ready in {self._progress.total_s:.2f} s: context {cluster.context} in {file}")
        if cluster.engine == "process":
            self._progress.say(
                "containers run as local programs if their command exists on this machine, otherwise from their image"
            )
        if cluster.engine == "fake" and cluster.nodes >= _MANY_NODES and cluster.pod_lifecycle == "full":
            self._progress.say(
                "simulated pods have all states and events of real ones; thousands of them start faster if you stop "
                "the cluster and start it with --pod-lifecycle short"
            )
        flag = f" --kubeconfig {file}" if cluster.kubeconfig else ""
        kubectl = "kubectl" if shutil.which("kubectl") else "minik8s kubectl"
        self._progress.say(f"next: {kubectl}{flag} get nodes; minik8s status{option}; minik8s down{option}")

    def _url_for_users(self, certificates: Certificates) -> str:
        """Return the URL for kubeconfig: the user's endpoint if it works already, as it also works on other
        machines."""
        cluster = self.cluster
        if not cluster.control_plane_endpoint:
            return cluster.api_url
        if ApiClient(cluster.advertised_url, certificates.admin()).is_ready():
            return cluster.advertised_url
        self._progress.say(
            f"{cluster.advertised_url} does not reach this cluster yet; the kubeconfig contains {cluster.api_url}"
        )
        return cluster.api_url

    def stay(self, supervisor: "subprocess.Popen[bytes]") -> NoReturn:
        """Wait for Ctrl-C, and stop the cluster."""

        def end(number: int, frame: FrameType | None) -> NoReturn:
            raise KeyboardInterrupt

        signal.signal(signal.SIGTERM, end)
        self._progress.say("Ctrl-C stops the cluster")
        try:
            code = supervisor.wait()
            self._progress.say("the supervisor ended; logs: " + str(self._directory / "logs"))
        except KeyboardInterrupt:
            code = 0
        teardown = Teardown(self.cluster, self._directory)
        teardown.run()
        raise SystemExit(code)
