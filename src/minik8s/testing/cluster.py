"""Starts and stops clusters for tests: the context manager `Cluster`, and access to clusters that already run."""

import io
import shutil
import subprocess
import threading
import warnings
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Self

import msgspec

from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.mounts import parse_mount
from minik8s.cluster.directory.published_ports import parse_port
from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.launch import ClusterLauncher, start_cluster
from minik8s.cluster.plan.tasks import COMMANDS
from minik8s.cluster.processes import supervisor_pool
from minik8s.cluster.processes.crashes import find_crashes
from minik8s.cluster.processes.runtime_shutdown import skip_grace_periods
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.kit.data import ids
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.kit.process.advice import advised_command, advised_deletion
from minik8s.testing import kubectl_fork_server, notices, own_clusters, started_servers
from minik8s.testing.cluster_directories import directory_for
from minik8s.testing.cluster_handle import KubectlError as KubectlError
from minik8s.testing.engine_notices import tell_of_missing_namespaces
from minik8s.testing.fault_injection import FaultInjection
lazy from minik8s.cluster.engine_choice import choose_engine
lazy from minik8s.cluster.live_change import change_running_cluster
lazy from minik8s.kit.machine.facts import collect_machine_facts
lazy from minik8s.tools.cluster_copy import loading
lazy from minik8s.tools.cluster_copy.copy_plan import CopyNote, CopyPlan
lazy from minik8s.tools.cluster_copy.planning import plan_copy
lazy from minik8s.tools.cluster_copy.sources.dumps import read_dump
lazy from minik8s.tools.cluster_copy.starting import copy_settings, wait_until_at_rest
lazy from minik8s.tools.kind.cluster_file import ClusterFile, parse_cluster_file

_START_S = 120.0
_COPY_START_S = 300.0
_TEST_CLUSTER_CONFIG = {
    "store.unsafe-no-fsync": "true",  # The data is deleted with the cluster.
    "kubelet.cluster-dir": "",  # No pods for components: a cluster starts faster, and tests can count all pods.
}
_DEFAULTS = frozendict(stores=3, apiservers=2, nodes=2, engine="process")
_COMPACT_NODES_MAX = 3  # In larger clusters, components need more than one core.


class ComponentCrash(RuntimeWarning):
    """Warns that a component of a test cluster crashed and was restarted. This is a bug in minik8s; tests may fail."""


class Cluster(FaultInjection):
    """A Kubernetes cluster for tests. It starts at the beginning of a `with` block, and is deleted at its end.

        with Cluster(stores=1, apiservers=1, nodes=1) as small:
            api = kubernetes.config.new_client_from_config(small.kubeconfig)

    It is also deleted if the thread that entered the block ends.

    Faults take a target: a component (`store-1`), all components of a kind (`apiserver`), a node with its pods
    (`node-1`), or `leader` (the store's leader). A fault ends with its block; then the cluster is healthy again.
    """

    differences: Sequence[CopyNote] = ()
    """For a copy: the nodes, pods and budgets that its controllers changed before it came to rest."""

    def __init__(
        self,
        *,
        config: str | Path | None = None,
        stores: int | None = None,
        apiservers: int | None = None,
        nodes: int | None = None,
        engine: str | None = None,
        compact: bool | None = None,
        extra_config: Mapping[str, str] | None = None,
        kubernetes_version: str | None = None,
        pod_lifecycle: str | None = None,
        simulation: str | None = None,
        logs_dir: str | Path | None = None,
        open_ports: Sequence[int] | None = None,
        mounts: Sequence[str | Path] = (),
    ) -> None:
        """Set the size of the cluster, and how its nodes run pods. The cluster starts with the `with` block.

        `config`: the path of a file for `minik8s up --config`. The other arguments win over it. Its name, kubeconfig
        and data directory are ignored, and the cluster always has fault injection. Default: none.

        `stores`, `apiservers`, `nodes`: how many of each the cluster has. Default: 3, 2 and 2.

        `engine`: `process`, the default, runs images without root or runc, `oci` runs them with runc or crun, and
        `fake` runs nothing, but reports pods as running. `auto` chooses `oci` if this machine can run it, and else
        `process`.

        `compact`: the scheduler, the controllers, DNS and similar components run in one process, until the first fault
        that concerns one of them. Default: if there are at most three nodes.

        `extra_config`: flags of components, as for `minik8s up --extra-config`:
        `{"controllers.controllers": "*,-deployment"}`.

        `kubernetes_version`: a release such as `1.24`, whose API versions are served in addition to those of today.

        `pod_lifecycle`: with the engine `fake`, `short` leaves out the states and events of the start and the end of
        pods, for tests with thousands of them. Default: `full`, as on a real node.

        `simulation`: with the engine `fake`, `realistic` lets pods take time, attaches volumes, lets webhooks fail
        without a ready pod, and lets you add, lose and delete nodes through the API. Default: `instant`.

        `logs_dir`: before the cluster is deleted, also after a failed start, the logs of its components are copied to a
        folder with the cluster's name in this directory. Default: they are deleted with the cluster.

        `open_ports`: TCP ports of this machine's 127.0.0.1 that pods, Ingresses and the control plane can reach, as for
        `minik8s up --open-port`. Default: none.

        `mounts`: directories and files of this machine that pods can have as a `hostPath`, such as `[tmp_path]`.
        A string is PATH[:NODE_PATH][:ro], as for `minik8s up --mount`. Default: none.
        """
        self._file = None if config is None else _read_cluster_file(Path(config))
        self._mounts = _checked_mounts(mounts)
        self._open_ports = None if open_ports is None else _checked_ports(open_ports)
        self._logs_dir = Path(logs_dir).absolute() if logs_dir else None
        self._simulation = simulation
        self._pod_lifecycle = pod_lifecycle
        self._kubernetes_version = kubernetes_version
        self._extra_config = _checked_extra_config(extra_config or {})
        self._compact = compact
        self._stores = stores
        self._apiservers = apiservers
        self._nodes = nodes
        self._engine = engine
        self._entered = ExitStack()
        self._is_started = False
        self._plan: CopyPlan | None = None

    @classmethod
    def copy_of(
        cls,
        source: str | Path | CopyPlan,
        *,
        extra_config: Mapping[str, str] | None = None,
        logs_dir: str | Path | None = None,
        kubernetes_version: str | None = None,
    ) -> Self:
        """Return a cluster that starts as the copy of a dump, as `minik8s up --from` does. Its pods are simulated.

        with Cluster.copy_of("must-gather.tar.gz") as copy:
            copy.kubectl("drain", "worker-1", "--ignore-daemonsets")
        """
        cluster = cls(extra_config=extra_config, logs_dir=logs_dir, kubernetes_version=kubernetes_version)
        cluster._plan = plan_copy(read_dump(Path(source))) if isinstance(source, str | Path) else source
        return cluster

    def __enter__(self) -> Self:
        if self._is_started:  # A second start would lose track of the first cluster, which would keep running.
            raise ClusterError(
                "this cluster is already running: use it as it is, or create another one with Cluster(...)"
            )
        name = f"test-{ids.random_name_suffix(ids.system_random(), 8)}"
        with ExitStack() as entered:
            directory = entered.enter_context(directory_for(name))
            # These run after the cluster has stopped, before its logs are deleted.
            if self._logs_dir:
                entered.callback(_copy_logs, directory, _create_logs_folder(self._logs_dir / name))
            entered.callback(warn_of_crashes, directory)

            supervisor_pool.prestart_supervisor()  # It imports its modules while this process examines the machine.
            kubectl_fork_server.prepare()  # A start leaves one core idle at first.
            settings = self._requested_settings(name, directory, _TEST_CLUSTER_CONFIG)
            launch, supervisor = self._start(directory, settings, is_temporary=True)
            entered.callback(supervisor_pool.release_supervisor, supervisor, directory, threading.current_thread())
            entered.callback(skip_grace_periods, directory)

            tell_of_missing_namespaces(directory)
            self.attach(launch.cluster, directory, str(directory / "kubeconfig"))
            started_servers.urls.update([self.url, *self.record.store_urls])
            self._install_gateway_api(launch)
            self._wait_until_copy_is_at_rest()
            self._entered = entered.pop_all()
            self._is_started = True
        own_clusters.add(self)
        return self

    def __exit__(self, *error: object) -> None:
        self._is_started = False
        with closing(self._entered):
            own_clusters.remove(self, has_failed=any(error))

    def keep(self, name: str) -> Self:
        """Start the cluster as `minik8s up --name NAME` does, and leave it running; or use it if it already runs."""
        directory = default_data_directory().absolute() / name
        kept = load_cluster(directory)
        settings = self._requested_settings(name, directory, kept.extra_config if kept else {})
        progress = StartupProgress(io.StringIO())
        if is_running(directory):
            with lock_cluster(directory, _START_S):
                change_running_cluster(directory, settings, progress.print_line, _START_S)
                launch = ClusterLauncher(resolve_settings(directory, settings), directory, progress)
                launch.ensure_ready(_START_S)
        else:
            launch, supervisor = self._start(directory, settings, is_temporary=False)
            supervisor.returncode = 0  # Python would warn that this process still runs. It is meant to.
        self._install_gateway_api(launch)
        record = load_cluster(directory)
        assert record
        self.attach(record, directory, settings.kubeconfig)
        tell_of_missing_namespaces(directory)
        if kept is None:
            self._wait_until_copy_is_at_rest()
        self._is_started = True
        own_clusters.add(self)
        return self

    def _start(
        self, directory: Path, settings: RequestedSettings, *, is_temporary: bool
    ) -> tuple[ClusterLauncher, subprocess.Popen[bytes]]:
        progress = StartupProgress(io.StringIO())
        start = partial(start_cluster, follow_parent=is_temporary, keep_supervisor=is_temporary)
        if self._plan is None:
            return start(directory, settings, progress, _START_S)

        return start(directory, settings, progress, _COPY_START_S, fill_store=partial(loading.fill_store, self._plan))

    def _wait_until_copy_is_at_rest(self) -> None:
        if self._plan:
            self.differences = wait_until_at_rest(self._plan, self.record, self.directory)

    def _install_gateway_api(self, launch: ClusterLauncher) -> None:
        if self._file and self._file.flags.installs_gateway_api:
            launch.install_gateway_api(_START_S)

    def _requested_settings(self, name: str, directory: Path, base_config: dict[str, str]) -> RequestedSettings:
        """Return the arguments, then what the file states, then the defaults, and `base_config` for components."""
        settings = RequestedSettings(
            name=name,
            stores=self._stores,
            apiservers=self._apiservers,
            nodes=self._nodes,
            engine=self._engine,
            pod_lifecycle=self._pod_lifecycle,
            simulation=self._simulation,
            kubernetes_version=self._kubernetes_version,
            kubeconfig=str(directory / "kubeconfig"),
            has_fault_injection=True,
            open_ports=self._open_ports,
            mounts=self._mounts,
            extra_config=self._extra_config,
        )
        if self._file:
            settings = self._file.settings_with(settings, existing=None)
        defaults = {field: value for field, value in _DEFAULTS.items() if getattr(settings, field) is None}
        settings = msgspec.structs.replace(settings, **defaults)
        settings = msgspec.structs.replace(
            settings,
            engine=_best_engine(directory) if settings.engine == "auto" else settings.engine,
            is_compact=(settings.nodes or 0) <= _COMPACT_NODES_MAX if self._compact is None else self._compact,
            extra_config=base_config | (settings.extra_config or {}),
        )
        if self._plan is None:
            return settings

        return copy_settings(self._plan, settings)


def _best_engine(directory: Path) -> str:
    """Return the engine for `auto`, and report a fallback. A cluster that was kept has one already."""
    if kept := load_cluster(directory):
        if kept.engine != "oci":
            notices.tell(
                f"the engine auto has no effect, as cluster {kept.name} was kept with the engine {kept.engine}. "
                f"To choose again, run {advised_deletion(directory)}"
            )
        return kept.engine
    choice = choose_engine(collect_machine_facts(tries_container=True))
    if choice.engine != "oci":
        notices.tell("\n  ".join(choice.notes), subject="engine")
    return choice.engine


def _read_cluster_file(path: Path) -> ClusterFile:
    """Return what a file states, and report its settings that have less effect than in kind. Raises ClusterError."""
    try:
        file = parse_cluster_file(path.read_bytes())
    except OSError as error:
        raise ClusterError(f"cannot read the cluster's file {path}: {error.strerror}") from None
    except ClusterError as error:
        raise ClusterError(f"{path}: {str(error).removeprefix('--config: ')}") from None
    for note in file.notes:
        notices.tell(f"{path}: {note}")
    return file


def _checked_extra_config(extra_config: Mapping[str, str]) -> dict[str, str]:
    """Return the flags, without the empty key that `--extra-config ''` gives. Raises ClusterError."""
    flags = {key: str(value) for key, value in extra_config.items() if key or value}
    for key in flags:
        component, _, flag = str(key).partition(".")
        if not flag or component not in COMMANDS:
            raise ClusterError(f"extra_config: {key!r} is not COMPONENT.FLAG, with one of {', '.join(COMMANDS)}")
    return flags


def _checked_mounts(mounts: Sequence[str | Path]) -> list[NodeMount]:
    """Return the mounts with absolute paths. Raises ClusterError."""
    if isinstance(mounts, str | bytes | Path):
        raise ClusterError(f"mounts must be a list of paths, such as [tmp_path], not {mounts!r}")
    try:
        return [parse_mount(mount) for mount in mounts]
    except (TypeError, ValueError) as error:
        raise ClusterError(f"mounts: {error}") from None


def _checked_ports(ports: Sequence[int]) -> list[int]:
    """Return the ports in a fixed order. Raises ClusterError."""
    if isinstance(ports, str | bytes | int):
        raise ClusterError(f"open_ports must be a list of ports, such as [9443], not {ports!r}")
    try:
        return sorted({parse_port(str(port)) for port in ports})
    except ValueError as error:
        raise ClusterError(f"open_ports: {error}") from None


def _create_logs_folder(folder: Path) -> Path:
    try:
        folder.mkdir(mode=0o700, parents=True)
    except OSError as error:
        raise ClusterError(f"cannot keep the cluster's logs in {folder.parent}: {error.strerror}") from error
    return folder


def _copy_logs(directory: Path, folder: Path) -> None:
    """Copy the logs of a cluster to a folder. Links are resolved, because archives of CI systems leave them out."""
    for log in directory.glob("logs/*"):
        if log.is_file():
            shutil.copyfile(log, folder / log.name)


def warn_of_crashes(directory: Path) -> None:
    """Issue a ComponentCrash warning for each crash in the logs of a cluster."""
    for crash in find_crashes(directory):
        warnings.warn(f"component crash in cluster {directory.name}: {crash}", ComponentCrash, stacklevel=2)


def existing(directory: Path) -> FaultInjection:
    """Return the running cluster in `directory`, which is left running. Raises ClusterError if none runs there."""
    record = load_cluster(directory)
    if record is None or not is_running(directory):
        raise ClusterError(f"no cluster {directory.name} is running; start it: {advised_command(directory, 'up')}")
    tell_of_missing_namespaces(directory)
    cluster = FaultInjection()
    file = directory / "test.kubeconfig"
    admin = ClusterCertificates(record, directory / "pki").admin_identity()
    kubeconfig.add_entries(file, kubeconfig.admin_kubeconfig(record.context, record.api_url, admin))
    cluster.attach(record, directory, str(file))
    return cluster
