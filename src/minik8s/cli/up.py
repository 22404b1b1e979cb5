"""`minik8s up`: creates a cluster or starts an existing one, and waits until it is ready."""

import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import BinaryIO

import click
import msgspec

from minik8s.api import releases
from minik8s.cli.options.cluster_selection import (
    complete_cluster_name,
    explicit_name,
    new_data_dir_flag,
    require_name_among_several,
    require_name_in_test,
)
from minik8s.cli.options.exit_codes import INTERRUPTED
from minik8s.cli.options.external_store import external_store_flags
from minik8s.cli.options.extra_config import extra_config, resolve_extra_config
from minik8s.cli.options.flag_groups import CommandWithFlagGroups
from minik8s.cli.options.installation import install_flags
from minik8s.cli.options.published_ports import PortChoice, open_port_flag, publish_flag
from minik8s.cli.options.source_limits import parse_source_limits, source_limit
from minik8s.cli.up_engine import ENGINE_CHOICES, find_best_engine, requested_engine
from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.kubeconfig_files import check_context_can_be_selected
from minik8s.cluster.directory.record import ExternalStore
from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
from minik8s.cluster.directory.requested_settings import (
    IP_FAMILIES,
    POD_LIFECYCLES,
    SIMULATIONS,
    RequestedSettings,
    check_settings,
    resolve_settings,
)
from minik8s.cluster.engine_choice import AUTO
from minik8s.cluster.launch import ClusterLauncher, start_cluster
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.components.options.feature_gates import feature_gates_flag
from minik8s.components.options.node_mounts import mount_flag, unmount_flag
from minik8s.components.options.option_types import PORT_OR_0, SIZE, exit_with_message_on_error
from minik8s.kit.data.terminal_text import to_printable_lines
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.kit.linux.privileges import is_namespace_root
from minik8s.kit.process.advice import advised_deletion
from minik8s.kit.process.errors import StartError
from minik8s.tools.install.flags import InstallFlags, split_program_command_lines
lazy from minik8s.cli import up_copy, up_preview
lazy from minik8s.cluster import force_new_cluster
lazy from minik8s.cluster.force_new_cluster import ForceNewClusterResult
lazy from minik8s.cluster.live_change import change_running_cluster, check_change
lazy from minik8s.store.backups import restore_member_data
lazy from minik8s.testing.tools import operator_process
lazy from minik8s.tools.cluster_copy.starting import copy_settings
lazy from minik8s.tools.install.installation_plan import InstallationPlan
lazy from minik8s.tools.kind.cluster_file import ClusterFile, parse_cluster_file

# A function with the parameters of `start_cluster`.
_StartFunction = Callable[..., tuple[ClusterLauncher, "subprocess.Popen[bytes]"]]

_STARTUP_S = 60.0
_STARTUP_NODES = 100  # Each node beyond these adds _STARTUP_PER_NODE_S.
_STARTUP_PER_NODE_S = 0.3
_COPY_STARTUP_S = 300.0
_GROUPS = {
    "Name": ("--name",),
    "From a file": ("--config", "--dry-run"),
    "Size": ("--stores", "--apiservers", "--schedulers", "--controllers", "--nodes"),
    "Pods": (
        "--engine",
        "--simulation",
        "--pod-lifecycle",
        "--ip-families",
        "--allow-unconfined-pods",
        "--ignore-file-permissions",
    ),
    "Ports of this machine": ("--publish", "--open-port"),
    "Files": ("--mount", "--unmount", "--kubeconfig", "--data-dir"),
    "APIs and controllers": ("--kubernetes-version", "--feature-gates", "--gateway-api", "--no-cloud"),
    "The address of the API": ("--apiserver-port", "--apiserver-names"),
    "Testing": ("--fault-injection", "--history-limit"),
    "Your operator": ("--install", "--values", "--deployment", "--host-network"),
    "The copy of another cluster": ("--from", "--context", "--source-limit"),
    "Several machines": ("--advertise-address", "--control-plane-endpoint", "--force-new-cluster"),
    "An existing etcd": ("--store-endpoints", "--store-cafile", "--store-certfile", "--store-keyfile"),
}
_SUMMARIES = {
    "--name NAME": "Name of the cluster.  [default: default]",
    "--config FILE": "File with the cluster's nodes, ports, mounts and flags.",
    "--stores N": "Number of store members.  [default: 3]",
    "--apiservers N": "Number of API servers.  [default: 2]",
    "--nodes N": "Number of nodes.  [default: 2]",
    "--engine ENGINE": "What runs pods: auto, process, oci, fake.  [default: process]",
    "--kubeconfig FILE": "File to add the cluster to.  [default: your usual one]",
    "--fault-injection": "Allow faults of the API, and a moved clock.",
    "--foreground": "Stay in the foreground, and stop the cluster on Ctrl-C.",
}


@click.command(cls=CommandWithFlagGroups, groups=_GROUPS, summaries=_SUMMARIES)
@click.option(
    "--name",
    default="default",
    shell_complete=complete_cluster_name,
    show_default=True,
    help="Name of the cluster to create, or to start if it exists: up to 40 lower-case letters, digits and "
    "inner hyphens. Its context in the kubeconfig is `minik8s-NAME`.",
)
@click.option(
    "--config",
    type=click.File("rb"),
    metavar="FILE",
    help="Create the cluster from this file, or apply the difference to it; - for standard input. It has kind's "
    "`Cluster`, and may have a second document whose keys are the flags of this command: see docs/cluster-file.md. "
    "Flags on the command line win. `minik8s config` prints such a file.  [default: only the flags]",
)
@click.option(
    "--dry-run",
    is_flag=True,
    help="Change nothing, print the difference between the cluster and the file and flags, and exit with 1 if there is "
    "one. Refused with --from, --context, --install and --force-new-cluster.  [default: apply the difference]",
)
@click.option(
    "--from",
    "dump",
    type=click.Path(path_type=Path, exists=True),
    metavar="DUMP",
    help="Create the cluster as the copy of a dump: the output of `kubectl get -A -o yaml` or `kubectl cluster-info "
    "dump`, a support bundle, or a must-gather, as a file, folder or archive. Its nodes and pods are simulated. "
    "Refused for existing clusters, and with flags for size, engine, addresses and stores.  "
    "[default: an empty cluster]",
)
@click.option(
    "--context",
    "source_context",
    metavar="NAME",
    help="As --from, but copy the live cluster of this context, which only gets `get` and `list` requests. The context "
    "is taken from --kubeconfig if that file has it, and otherwise from your usual kubeconfig.  [default: an empty "
    "cluster]",
)
@source_limit
@click.option(
    "--stores",
    type=int,
    help="Number of store members on this machine, from 1 to 7. For an existing cluster, members are added or "
    "removed, even while it runs. Refused for clusters with --store-endpoints.  [default: 3; an existing cluster "
    "keeps its number]",
)
@click.option(
    "--apiservers",
    type=int,
    help="Number of API servers on this machine, from 1 to 9. If there are several, a load balancer is in front of "
    "them. To change it, stop the cluster first.  [default: 2; an existing cluster keeps its number]",
)
@click.option(
    "--schedulers",
    type=int,
    help="Number of schedulers on this machine, from 1 to 9. One scheduler of the cluster is active, the others stand "
    "by. To change it, stop the cluster first.  [default: 2, or 1 with --apiservers 1; an existing cluster keeps its "
    "number]",
)
@click.option(
    "--controllers",
    type=int,
    help="Number of controller managers, and of cloud controller managers, on this machine, from 1 to 9. One of each "
    "is active in the cluster, the others stand by. To change it, stop the cluster first.  [default: 2, or 1 with "
    "--apiservers 1; an existing cluster keeps its number]",
)
@click.option(
    "--no-cloud",
    is_flag=True,
    help="Run no cloud controller manager. Services of the type LoadBalancer then get no address, and Nodes no labels "
    "for zone and region. Refused with --advertise-address. You cannot change this later.  [default: run it; an "
    "existing cluster stays as it is]",
)
@click.option(
    "--nodes",
    type=int,
    help="Number of nodes on this machine: from 0 to 250; to 128 with --advertise-address, which needs --engine oci; "
    "to 10,000 with --engine fake, where one process simulates a thousand. It can change while the cluster runs, "
    "except with --simulation realistic: the last nodes are drained and removed, unless they have data. An "
    "existing cluster can grow beyond 250 nodes only if its pod networks have room. Refused on machines that have "
    "joined the control plane.  [default: 2; an existing cluster keeps its number]",
)
@click.option(
    "--engine",
    type=click.Choice(ENGINE_CHOICES),
    help="What runs containers. `process`: images, without root or runc; the image `any` has the programs of "
    "this machine. `oci`: images, with runc or crun. `fake`: nothing, pods are only "
    "reported as running. `auto`: `oci` if that works for you on this machine, otherwise `process`; ignored for an "
    "existing cluster. `minik8s doctor` shows which of them this machine supports. You cannot change "
    "this later.  [default: $MINIK8S_ENGINE, or else process; an existing cluster keeps its engine]",
)
@click.option(
    "--simulation",
    type=click.Choice(SIMULATIONS),
    help="How closely simulated nodes follow real ones. `instant`: pods start and end at once, and webhooks in pods "
    "are skipped. `realistic`: pods take time, volumes belong to a zone and are attached, webhooks need a ready pod, "
    "and you add, lose and delete nodes through the API. `realistic` needs --engine fake, and allows up to 1,000 "
    "nodes. You cannot change this later.  [default: instant; an existing cluster keeps its simulation]",
)
@click.option(
    "--pod-lifecycle",
    type=click.Choice(POD_LIFECYCLES),
    help="What clients see of the start and the end of simulated pods. `full`: the states, conditions and events of a "
    "real kubelet. `short`, for large simulations: a pod is running and ready with its first status, is deleted "
    "without a last one, and has events only about problems. `short` needs --engine fake. To change it, stop the "
    "cluster first.  [default: full; an existing cluster keeps its lifecycle]",
)
@click.option(
    "--ip-families",
    type=click.Choice(IP_FAMILIES),
    help="IP families of nodes, pods and Services. With `ipv4,ipv6`, each node and pod has an address of both, and "
    "Services can have both (ipFamilyPolicy). Needs --engine fake, or a machine with IPv6 and user namespaces, and "
    "cannot be used with --advertise-address. You cannot change this later.  [default: ipv4; an existing cluster keeps "
    "its families]",
)
@click.option(
    "--kubernetes-version",
    metavar="1.N",
    help=f"Release of Kubernetes, from 1.{releases.OLDEST} to 1.{releases.NEWEST}, whose API versions are served in "
    "addition to the current ones, for software that needs them. `kubectl version` and discovery then show only that "
    "release, so kubectl refuses newer API versions: with 1.21, for example, autoscaling/v2. The cluster still "
    f"behaves as 1.{releases.NEWEST}. To change it, stop the cluster first.  [default: 1.{releases.NEWEST}; an "
    "existing cluster keeps its release]",
)
@feature_gates_flag
@publish_flag
@open_port_flag
@mount_flag
@unmount_flag
@click.option(
    "--apiserver-port",
    type=PORT_OR_0,
    metavar="PORT",
    help="Port on 127.0.0.1 at which you reach the API. 0: minik8s chooses one. To change it, stop the cluster first.  "
    "[default: a free port from 20000 to 29999; an existing cluster keeps its port]",
)
@click.option(
    "--apiserver-names",
    multiple=True,
    metavar="NAME,…",
    help="Further DNS names and IP addresses for the API's certificate, such as those of a tunnel or proxy that you "
    "run. The API does not listen at them. May be repeated; '' removes them. To change them, stop the cluster first.  "
    "[default: none; an existing cluster keeps its names]",
)
@click.option(
    "--advertise-address",
    metavar="IP",
    help="IPv4 address of this machine at which other machines reach the API, so that they can join. Needs root and "
    "--engine oci. Refused with --no-cloud and with --ip-families ipv4,ipv6. You cannot add it later, and "
    "changing it needs --force-new-cluster.  [default: other machines cannot join; an existing cluster keeps its "
    "address]",
)
@click.option(
    "--control-plane-endpoint",
    metavar="HOST[:PORT]",
    help="DNS name in lower-case letters, or IPv4 address, that leads to any machine of the control plane, such as "
    "that of your own load balancer. Other machines use it, and the kubeconfig if it already reaches the cluster at "
    "the start. Without PORT, the port is that of the cluster, usually 6443. Refused for clusters without "
    "--advertise-address. To change it, stop the cluster first.  [default: --advertise-address for other machines, "
    "127.0.0.1 in the kubeconfig; an existing cluster keeps its endpoint]",
)
@click.option(
    "--kubeconfig",
    "kubeconfig_file",
    type=click.Path(path_type=Path),
    help="Kubeconfig file to which a context for the cluster is added, which becomes the current context. The file is "
    "created if it does not exist. `minik8s down` removes the context.  [default: the --kubeconfig that an existing "
    "cluster was given; otherwise the first existing file in $KUBECONFIG, or its last one if none exists; without "
    "that variable, ~/.kube/config]",
)
@new_data_dir_flag
@external_store_flags
@extra_config
@click.option(
    "--allow-unconfined-pods",
    is_flag=True,
    help="With neither user namespaces nor Landlock, run pods of the image `any` anyway. They can do all that you can. "
    "Short for --extra-config runtime.allow-unconfined-pods=true.  [default: refuse them]",
)
@click.option(
    "--ignore-file-permissions",
    is_flag=True,
    help="Without root and uidmap, run containers of users other than root anyway. They can read and write what root "
    "can. Short for --extra-config runtime.ignore-file-permissions=true.  [default: refuse them]",
)
@click.option(
    "--fault-injection",
    is_flag=True,
    help="Let `minik8s fault` fail API requests and damage store members, and `minik8s clock` move the time. It also "
    "enables `minik8s requests`, as --history-limit does. Other faults need no flag. You can add it to a stopped "
    "cluster. It needs the cluster's own store, and a control plane on one machine, which no other can then join.  "
    "[default: disabled; an existing cluster stays as it is]",
)
@click.option(
    "--gateway-api",
    is_flag=True,
    help="Install the CRDs of the Gateway API (Gateways, HTTPRoutes, …). The cluster's ingress controller then "
    "serves Gateways without further settings. Works for a running cluster, too. Existing CRDs are only replaced if "
    "they are of an older release of the Gateway API.  [default: do not install them; an existing cluster keeps them]",
)
@click.option(
    "--history-limit",
    type=SIZE,
    metavar="QUANTITY",
    help="Disk space of the whole cluster for old versions of objects, such as 100Mi, which `minik8s history` shows. "
    "If it is full, the oldest are deleted. Above 0, or with --fault-injection, each API server also logs who changed "
    "what, in up to 200Mi. 0: only versions of the last 5 to 10 minutes are kept. To change it, stop the cluster "
    "first. Ignored on machines that have joined the control plane.  [default: 64Mi with --fault-injection, otherwise "
    "0; an existing cluster keeps its limit]",
)
@click.option(
    "--force-new-cluster",
    is_flag=True,
    help="Start a stopped cluster from the store's data on this machine alone. Use it only if half or more of the "
    "control plane's machines are lost for good: the store then has no quorum, and the cluster does not start. All "
    "other machines are removed from the control plane, and data that only they had is lost.  [default: start this "
    "machine; the cluster works while more than half of the control plane's machines run]",
)
@click.option(
    "--wait",
    "wait_s",
    type=float,
    help="Seconds to wait until the cluster is ready. After that, the command fails, and stops the cluster if "
    "it has started it. The data remains.  [default: 60; more for a copy, or with over 100 nodes]",
)
@click.option(
    "--foreground",
    is_flag=True,
    help="Stay in the foreground, and stop the cluster on Ctrl-C. Its data remains. Ignored if the cluster already "
    "runs.  [default: return when the cluster is ready, and keep it running]",
)
@install_flags
@click.argument("program", nargs=-1, type=click.UNPROCESSED)
def command(
    name: str,
    config: BinaryIO | None,
    dry_run: bool,
    dump: Path | None,
    source_context: str | None,
    source_limits: dict[str, str],
    stores: int | None,
    apiservers: int | None,
    schedulers: int | None,
    controllers: int | None,
    no_cloud: bool,
    nodes: int | None,
    engine: str | None,
    simulation: str | None,
    pod_lifecycle: str | None,
    ip_families: str | None,
    kubernetes_version: str | None,
    published_ports: PortChoice | None,
    open_ports: PortChoice | None,
    mounts: list[NodeMount],
    unmounted_paths: list[str],
    apiserver_port: int | None,
    apiserver_names: tuple[str, ...],
    advertise_address: str | None,
    control_plane_endpoint: str | None,
    kubeconfig_file: Path | None,
    data_dir: Path | None,
    store: ExternalStore | None,
    extra_config: dict[str, str] | None,
    allow_unconfined_pods: bool,
    ignore_file_permissions: bool,
    fault_injection: bool,
    gateway_api: bool,
    history_limit: int | None,
    force_new_cluster: bool,
    wait_s: float | None,
    foreground: bool,
    install: InstallFlags,
    program: tuple[str, ...],
) -> None:
    """Create a cluster and start it, or start an existing one with its data.

    \b
    minik8s up                                  three store members, two API servers, two nodes
    minik8s up --name small --stores 1 --apiservers 1 --nodes 1
    minik8s up --config kind.yaml               from a file, also to change a running cluster
    minik8s up --name b --kubeconfig ./b.yaml   a second cluster with its own kubeconfig
    minik8s up --name c --engine oci            runc starts the containers
    minik8s up --name d --engine fake --nodes 100   simulated pods of any image
    minik8s up --name e --from must-gather.tar.gz   the copy of another cluster
    minik8s up --engine fake --install config/default -- bin/manager   with your operator, without an image
    """
    _check_program(program, install)
    _check_engine_reaches(program, engine)
    is_new_copy = bool(dump or source_context)
    if is_new_copy and (config or dry_run):
        raise click.UsageError("--config and --dry-run cannot be used with --from or --context")
    if dry_run and (install.paths or force_new_cluster):
        raise click.UsageError("--dry-run cannot be used with --install or --force-new-cluster")
    file = _read_cluster_file(config) if config else None
    if file:
        name = explicit_name() or file.settings.name or name
        engine = engine or file.settings.engine
        data_dir = data_dir or file.flags.data_directory
        gateway_api = gateway_api or file.flags.installs_gateway_api
    installation = install.load_installation(split_program_command_lines(program), "default")
    progress = StartupProgress()
    if allow_unconfined_pods:
        extra_config = (extra_config or {}) | {"runtime.allow-unconfined-pods": "true"}
    if ignore_file_permissions:
        extra_config = (extra_config or {}) | {"runtime.ignore-file-permissions": "true"}
    settings = RequestedSettings(
        name=name,
        stores=stores,
        apiservers=apiservers,
        schedulers=schedulers,
        controllers=controllers,
        no_cloud=no_cloud,
        nodes=nodes,
        store=store,
        kubeconfig=str(kubeconfig_file.absolute()) if kubeconfig_file else "",
        extra_config=extra_config,
        simulation=simulation,
        pod_lifecycle=pod_lifecycle,
        ip_families=ip_families,
        kubernetes_version=kubernetes_version,
        api_port=apiserver_port,
        certificate_names=_split_names(apiserver_names),
        published_ports=[] if published_ports and published_ports.is_complete else None,
        added_published_ports=published_ports.ports if published_ports else [],
        open_ports=[] if open_ports and open_ports.is_complete else None,
        added_open_ports=open_ports.ports if open_ports else [],
        mounts=mounts,
        unmounted_paths=unmounted_paths,
        has_fault_injection=fault_injection,
        history_bytes=history_limit,
        advertise_address=advertise_address,
        control_plane_endpoint=control_plane_endpoint,
    )
    with (
        exit_with_message_on_error(ClusterError, kubeconfig.KubeconfigError, StartupError, StartError),
        ExitStack() as lock,
    ):
        directory = (data_dir or default_data_directory()).absolute() / name
        require_name_in_test(explicit_name(), directory)
        if force_new_cluster:
            require_name_among_several(explicit_name(), data_dir)
        existing = load_cluster(directory)
        if file:
            settings = msgspec.structs.replace(file.settings_with(settings, existing), is_from_file=True)
        check_context_can_be_selected(settings.kubeconfig, existing)

        engine = None if is_new_copy else requested_engine(engine, existing)
        is_engine_automatic = engine == AUTO
        if is_engine_automatic:
            engine = find_best_engine(progress.print_line, has_program=bool(program))
        _check_engine_reaches(program, engine)  # Again, as the engine may come from the environment.
        settings = msgspec.structs.replace(settings, engine=engine)
        settings = _with_resolved_extra_config(settings, existing, directory, is_new_copy=is_new_copy)
        if gateway_api and existing and existing.is_copy:
            raise ClusterError(f"--gateway-api: cluster {name} is a copy, and so has no ingress controller")
        if dry_run:
            differs = up_preview.print_difference(directory, settings, existing, installs_gateway_api=gateway_api)
            raise click.exceptions.Exit(1 if differs else 0)
        if wait_s is None:
            wait_s = _startup_timeout_s(existing, settings.nodes, is_new_copy=is_new_copy)
        new_address = ""  # stays empty unless --force-new-cluster moves the cluster to another address
        if force_new_cluster and settings.advertise_address and existing and existing.advertise_address:
            # Rebuilding the store applies the address, so the start that follows must not take it for a change.
            new_address = settings.advertise_address
            settings = msgspec.structs.replace(settings, advertise_address=None)

        start: _StartFunction = start_cluster
        if is_new_copy:
            limits = parse_source_limits(source_limits)
            plan = up_copy.read_plan(dump, source_context, kubeconfig_file, directory, limits)
            start = partial(up_copy.start_copy, plan)
            check_settings(directory, copy_settings(plan, settings))
        else:
            check_settings(directory, settings)
        lock.enter_context(lock_cluster(directory, wait_s, may_create=True))
        if is_new_copy:
            up_copy.check_is_new(directory)  # Another command may have created it meanwhile.

        startup = _Startup(
            directory=directory,
            settings=settings,
            progress=progress,
            wait_s=wait_s,
            is_in_foreground=foreground,
            installs_gateway_api=gateway_api,
            is_engine_automatic=is_engine_automatic,
        )
        if is_running(directory) and not force_new_cluster:
            startup.update_running_cluster()
            _install_operator(installation, directory, progress)
            return
        if force_new_cluster and not is_running(directory):
            check_change(directory, settings)  # The start would refuse only after the store has been rebuilt.
        rebuilt_store = _rebuild_store(directory, new_address, progress) if force_new_cluster else None
        launcher, supervisor = startup.start_stopped_cluster(start, rebuilt_store)
        _install_operator(installation, directory, progress)
        lock.close()
        if foreground:
            launcher.run_in_foreground(supervisor)


class _Startup(msgspec.Struct, frozen=True, kw_only=True):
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
        self, start: _StartFunction, rebuilt_store: ForceNewClusterResult | None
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


def _read_cluster_file(config: BinaryIO) -> ClusterFile:
    """Reads the file of --config, and prints what its settings mean here. Raises UsageError."""
    try:
        file = parse_cluster_file(config.read())
    except (ClusterError, OSError) as error:
        raise click.UsageError(to_printable_lines(str(error))) from None
    for note in file.notes:
        click.echo(to_printable_lines(note), err=True)
    return file


def _check_program(program: tuple[str, ...], install: InstallFlags) -> None:
    """Refuses arguments without --install."""
    if install.has_host_network and not install.paths:
        raise click.UsageError("--host-network needs --install")
    if program and not install.paths:
        looks_like_program = "/" in program[0] or len(program) > 1
        hint = ": a PROGRAM needs --install" if looks_like_program else ""
        raise click.UsageError(f"Got unexpected extra argument ({program[0]}){hint}")


def _with_resolved_extra_config(
    settings: RequestedSettings, existing: Cluster | None, directory: Path, *, is_new_copy: bool
) -> RequestedSettings:
    if not settings.extra_config:
        return settings
    engine = existing.engine if existing else settings.engine
    saved = existing.extra_config if existing else {}
    is_simulated = is_new_copy or engine == "fake"
    resolved = resolve_extra_config(settings.extra_config, directory, saved, is_simulated=is_simulated)
    return msgspec.structs.replace(settings, extra_config=resolved)


def _check_engine_reaches(program: tuple[str, ...], engine: str | None) -> None:
    if program and engine == "oci" and is_namespace_root():
        raise click.UsageError(
            "root's nodes of --engine oci cannot reach a PROGRAM of this machine: use another engine"
        )


def _other_engine_note(directory: Path) -> str:
    """Names the way out if `auto` has chosen an engine that did not start."""
    if load_cluster(directory) is None:
        return ""
    return f"\nThe cluster keeps the engine oci. To try --engine process, first run {advised_deletion(directory)}."


def _split_names(values: tuple[str, ...]) -> list[str] | None:
    """Returns the names in the values of a repeated flag; None if it was not given."""
    if not values:
        return None
    names = {name.strip().lower() for name in ",".join(values).split(",")}
    return sorted(names - {""})


def _saved_flags_note(directory: Path) -> str:
    """Says where the flags of components come from, as the error of a component can name one."""
    cluster = load_cluster(directory)
    if not (cluster and cluster.extra_config):
        return ""
    flags = ", ".join(cluster.extra_config)
    return f"\nThe cluster has these settings from --extra-config: {flags}. --extra-config '' removes them."


def _install_operator(installation: InstallationPlan | None, directory: Path, progress: StartupProgress) -> None:
    if installation:
        operator_process.install_operator(directory, installation, progress.print_line)


def _startup_timeout_s(existing: Cluster | None, nodes: int | None, *, is_new_copy: bool) -> float:
    """Returns how long to wait for the cluster if the user has set no limit."""
    if is_new_copy or (existing and existing.is_copy):
        return _COPY_STARTUP_S
    if nodes is None:
        nodes = existing.nodes if existing else 0
    return _STARTUP_S + _STARTUP_PER_NODE_S * max(0, nodes - _STARTUP_NODES)


def _rebuild_store(directory: Path, new_address: str, progress: StartupProgress) -> ForceNewClusterResult:
    rebuilt_store = force_new_cluster.rebuild_store_locally(
        directory, restore_member_data.create_from_stopped_members, new_address
    )
    progress.print_line(
        f"the store starts with the data of {rebuilt_store.best}; data that only other members had is lost"
    )
    progress.print_line(f"the old data is kept in {directory}/store-*{force_new_cluster.REPLACED}, until you delete it")
    return rebuilt_store


def _remove_lost_machines(
    lost: ForceNewClusterResult, cluster: Cluster, directory: Path, progress: StartupProgress
) -> None:
    force_new_cluster.delete_lost_machines(lost, cluster, directory)
    for note in lost.machine_notes():
        progress.print_line(note)
