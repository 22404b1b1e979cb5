"""`minik8s up`: creates a cluster or starts an existing one, and waits until it is ready."""

from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import BinaryIO

import click
import msgspec

from minik8s.cli.options.cluster_selection import explicit_name, require_name_among_several, require_name_in_test
from minik8s.cli.options.extra_config import resolve_extra_config
from minik8s.cli.options.flag_groups import CommandWithFlagGroups
from minik8s.cli.options.published_ports import PortChoice
from minik8s.cli.options.source_limits import parse_source_limits
from minik8s.cli.up_engine import find_best_engine, requested_engine
from minik8s.cli.up_flags import GROUPS, SUMMARIES, up_flags
from minik8s.cli.up_startup import ClusterStartup, StartFunction, rebuild_store, startup_timeout_s
from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.kubeconfig_files import check_context_can_be_selected
from minik8s.cluster.directory.record import ExternalStore
from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
from minik8s.cluster.directory.requested_settings import RequestedSettings, check_settings
from minik8s.cluster.engine_choice import AUTO
from minik8s.cluster.launch import start_cluster
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.components.options.option_types import exit_with_message_on_error
from minik8s.kit.data.terminal_text import to_printable_lines
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.kit.linux.privileges import is_namespace_root
from minik8s.kit.process.errors import StartError
from minik8s.tools.install.flags import InstallFlags, split_program_command_lines
lazy from minik8s.cli import up_copy, up_preview
lazy from minik8s.cluster.live_change import check_change
lazy from minik8s.testing.tools import operator_process
lazy from minik8s.tools.cluster_copy.starting import copy_settings
lazy from minik8s.tools.install.installation_plan import InstallationPlan
lazy from minik8s.tools.kind.cluster_file import ClusterFile, parse_cluster_file


@click.command(cls=CommandWithFlagGroups, groups=GROUPS, summaries=SUMMARIES)
@up_flags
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
            wait_s = startup_timeout_s(existing, settings.nodes, is_new_copy=is_new_copy)
        new_address = ""  # stays empty unless --force-new-cluster moves the cluster to another address
        if force_new_cluster and settings.advertise_address and existing and existing.advertise_address:
            # Rebuilding the store applies the address, so the start that follows must not take it for a change.
            new_address = settings.advertise_address
            settings = msgspec.structs.replace(settings, advertise_address=None)

        start: StartFunction = start_cluster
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

        startup = ClusterStartup(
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
        rebuilt_store = rebuild_store(directory, new_address, progress) if force_new_cluster else None
        launcher, supervisor = startup.start_stopped_cluster(start, rebuilt_store)
        _install_operator(installation, directory, progress)
        lock.close()
        if foreground:
            launcher.run_in_foreground(supervisor)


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


def _split_names(values: tuple[str, ...]) -> list[str] | None:
    """Returns the names in the values of a repeated flag; None if it was not given."""
    if not values:
        return None
    names = {name.strip().lower() for name in ",".join(values).split(",")}
    return sorted(names - {""})


def _install_operator(installation: InstallationPlan | None, directory: Path, progress: StartupProgress) -> None:
    if installation:
        operator_process.install_operator(directory, installation, progress.print_line)
