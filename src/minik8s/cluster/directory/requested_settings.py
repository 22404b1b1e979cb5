"""Creates or updates the record of a cluster from the flags of `minik8s up`, and chooses ports and networks."""

import random
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from pathlib import Path

import msgspec

from minik8s.api import releases
from minik8s.cluster.directory import api_address, deletion, node_record, ownership, published_ports
from minik8s.cluster.directory.access_errors import why_unwritable
from minik8s.cluster.directory.address_plan import count_pod_networks, max_nodes
from minik8s.cluster.directory.addresses import (
    NoFreeAddressError,
    find_free_network_number,
    find_free_port,
    is_port_free,
    network_lock_names,
    occupied_network_numbers,
    occupied_networks,
    preferred_or_free_port,
)
from minik8s.cluster.directory.cluster import (
    KUBELET_PORT,
    KUBELETS,
    Cluster,
    check_name_and_size,
    load_cluster,
    save_cluster,
)
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.fault_injection_flag import why_flag_is_refused
from minik8s.cluster.directory.kubelet_directories import check_kubelet_directory
from minik8s.cluster.directory.live_settings import RequestedLiveSettings, with_requested_live_settings
from minik8s.cluster.directory.network_checks import check_advertise_address, check_endpoint, check_ip_families
from minik8s.cluster.directory.node_networks import with_networks_if_possible
from minik8s.cluster.directory.record import NODES_PER_PROCESS, ExternalStore, KindNodeRecord, LiveSettings
from minik8s.cluster.directory.record_files import FORMAT, ClusterError, list_cluster_names
from minik8s.cluster.processes.component_locks import lock_data_directory
from minik8s.cluster.processes.supervisor_state import is_running, read_state, reserve_host_wide_name
from minik8s.kit.data import ids
from minik8s.kit.linux.privileges import is_namespace_root
from minik8s.kit.process.advice import advised_command, advised_deletion

ENGINES = ("process", "oci", "fake")
POD_LIFECYCLES = ("full", "short")
SIMULATIONS = ("instant", "realistic")
IP_FAMILIES = ("ipv4", "ipv4,ipv6")
_DEFAULT_SIZE = {"stores": 3, "apiservers": 2}
_DEFAULT_NODES = 2
_KINDS_WITH_STANDBY = ("schedulers", "controllers")  # With several API servers, there are two of each by default.
_OTHER_COMMAND_S = 60.0  # how long to wait for another command that changes the cluster
FLAGS_NEEDING_RESTART = frozendict(
    apiservers="--apiservers",
    schedulers="--schedulers",
    controllers="--controllers",
    store="--store-endpoints",
    extra_config="--extra-config",
    control_plane_endpoint="--control-plane-endpoint",
    kubernetes_version="--kubernetes-version",
    history_bytes="--history-limit",
    pod_lifecycle="--pod-lifecycle",
    has_fault_injection="--fault-injection",
    api_port="--apiserver-port",
    certificate_names="--apiserver-names",
)
"""The fields of a record that change only while the cluster is stopped, with their flags."""
# The fields of an existing cluster's record that flags can change.
_CHANGEABLE_FIELDS = (*FLAGS_NEEDING_RESTART, *LiveSettings.__struct_fields__, "unfinished", "kubeconfig", "format")
_USUAL_PORTS = {"ingress": 80, "ingress/https": 443, "advertised": 6443}  # the usual ports for browsers and kubeadm
# These listeners may get another port at a start, because clients find it in the Ingresses. Joined machines would not
# notice a change of any other port.
_MOVABLE_LISTENERS = ("ingress", "ingress/https")


class RequestedSettings(RequestedLiveSettings, frozen=True, kw_only=True):
    """The settings that the user requested with flags. None where a flag was not given."""

    name: str
    kind_name: str = ""  # for a new cluster of the executable `kind`
    kind_nodes: list[KindNodeRecord] = []  # noqa: RUF012 (msgspec copies it); likewise
    stores: int | None = None
    apiservers: int | None = None
    schedulers: int | None = None
    controllers: int | None = None
    store: ExternalStore | None = None
    kubeconfig: str = ""
    extra_config: dict[str, str] | None = None
    engine: str | None = None
    pod_lifecycle: str | None = None  # one of POD_LIFECYCLES
    simulation: str | None = None  # one of SIMULATIONS
    ip_families: str | None = None  # one of IP_FAMILIES
    no_cloud: bool = False
    has_fault_injection: bool = False
    kubernetes_version: str | None = None
    history_bytes: int | None = None
    is_compact: bool = False
    advertise_address: str | None = None
    control_plane_endpoint: str | None = None
    copied_nodes: int | None = None  # for a new cluster that is a copy: how many Nodes it has
    api_port: int | None = None  # 0: any free one
    certificate_names: list[str] | None = None


def resolve_settings(
    directory: Path,
    settings: RequestedSettings,
    rng: random.Random | None = None,
    promises: ExitStack | None = None,
    *,
    can_have_networks: Callable[[], bool] = lambda: False,
) -> Cluster:
    """Return the cluster in `directory` with the requested settings, and write its record.

    To start a new cluster, pass `promises`: until it is closed, no other cluster gets the same network. A stopped
    cluster of the engine `process` leaves loopback if `can_have_networks` says so. A running cluster must have the
    settings already: live_change.py changes it. Raises ClusterError, OSError.
    """
    check_settings(directory, settings)
    with lock_cluster(directory, _OTHER_COMMAND_S, may_create=True):
        previous, size = _check_against_record(directory, settings)  # It may have changed before the lock.
        if previous:
            ownership.record_claim(directory)
        else:
            deletion.prepare_new_directory(directory)

        with lock_data_directory(directory.parent):
            cluster = _record_with_settings(
                previous, directory, settings, size, rng=rng, promises=promises, can_have_networks=can_have_networks
            )
            if previous and is_running(directory):
                _check_needs_no_change(previous, cluster, directory)
            if previous and not set(previous.certificate_names) <= set(cluster.certificate_names):
                (directory / "pki/apiserver.crt").unlink(missing_ok=True)  # A start would keep one with more names.
            if cluster != previous:
                save_cluster(cluster, directory)
    return cluster


def wanted_record(previous: Cluster, settings: RequestedSettings) -> Cluster:
    """Return the record with settings that have been checked, but without ports for new components.

    They apply to what an interrupted change has wanted. Raises ClusterError.
    """
    size = _requested_size(settings, previous) | {"stores": previous.stores}
    cluster = with_requested_live_settings(previous.possible_states[-1], settings)
    cluster = _with_requested_ports(_resized_record(cluster, settings, size), settings)
    return _with_changeable_settings(cluster, settings)


def begin_live_change(directory: Path, wanted: LiveSettings) -> Cluster:
    """Record that a running cluster is to get these settings, and ports for new components. Raises ClusterError."""
    with lock_data_directory(directory.parent):
        stored = load_cluster(directory)
        assert stored is not None
        unchanged = RequestedSettings(name=stored.name)
        try:
            draft = _assign_ports(
                stored.with_live_settings(wanted), unchanged, stored.ports, _other_clusters(directory)
            )
        except NoFreeAddressError as error:
            raise ClusterError(str(error)) from error
        cluster = msgspec.structs.replace(stored.heading_for(wanted), ports=draft.ports, format=FORMAT)
        save_cluster(cluster, directory)
    return cluster


def restart_error(flags: Iterable[str], directory: Path) -> str:
    """Return the refusal of flags that a running cluster cannot take."""
    remedy = f"{advised_command(directory, 'down')}, then up again"
    return f"cluster {directory.name} is running; a change of {', '.join(flags)} needs a restart: {remedy}"


def _check_needs_no_change(previous: Cluster, cluster: Cluster, directory: Path) -> None:
    flags = [flag for name, flag in FLAGS_NEEDING_RESTART.items() if getattr(cluster, name) != getattr(previous, name)]
    if cluster.live_settings != previous.live_settings:
        flags.append("its nodes, ports or mounts")
    if flags:
        raise ClusterError(restart_error(flags, directory))


def _record_with_settings(
    previous: Cluster | None,
    directory: Path,
    settings: RequestedSettings,
    size: dict[str, int],
    *,
    rng: random.Random | None,
    promises: ExitStack | None,
    can_have_networks: Callable[[], bool],
) -> Cluster:
    """Return a new or changed record, with its network and its ports. Raises ClusterError."""
    kept_ports = _reusable_ports(previous, directory) if previous else {}
    neighbours = _other_clusters(directory)
    try:
        if previous is None:
            network = _choose_network(settings, size, neighbours, rng or ids.system_random(), promises)
            cluster = with_requested_live_settings(_new_cluster_record(settings, size, network), settings)
        elif is_running(directory):  # Only live_change.py completes a change that was interrupted.
            cluster = wanted_record(msgspec.structs.replace(previous, unfinished=[]), settings)
            cluster = msgspec.structs.replace(cluster, unfinished=previous.unfinished)
        else:
            cluster = wanted_record(previous, settings)
        cluster = msgspec.structs.replace(
            cluster, extra_config=_requested_or(settings.extra_config, cluster.extra_config)
        )
        if not is_running(directory):
            cluster = with_networks_if_possible(cluster, can_have_networks, is_stored=previous is not None)
        cluster = _assign_ports(cluster, settings, kept_ports, neighbours)
    except NoFreeAddressError as error:
        raise ClusterError(str(error)) from error
    cluster = _with_changeable_settings(cluster, settings)
    if previous and is_running(directory):
        return cluster  # Its components may be of the last release, and read the record.
    if settings.restates_nodes or (previous and _leaves_nodes_outdated(previous, cluster)):  # The start updates them.
        earlier = previous or msgspec.structs.replace(cluster, node_settings=[])  # as kubelets register their Nodes
        cluster = msgspec.structs.replace(cluster, unfinished=earlier.heading_for(cluster.live_settings).unfinished)
    return msgspec.structs.replace(cluster, format=FORMAT)


def _leaves_nodes_outdated(previous: Cluster, cluster: Cluster) -> bool:
    """Whether a change was interrupted, or flags change a taint, as `--nodes 1` does with that of the control plane."""
    nodes = cluster.node_names[: len(previous.node_settings)]
    has_other_taints = any(previous.settings_of(node).taints != cluster.settings_of(node).taints for node in nodes)
    return bool(previous.unfinished) or has_other_taints


def restore_settings(previous: Cluster, directory: Path) -> bool:
    """Undo what flags have changed in the record. Returns False if they changed nothing. Raises ClusterError, OSError.

    What the start has recorded about the store and other machines is kept.
    """
    cluster = load_cluster(directory)
    if cluster is None:
        return False
    restored = msgspec.structs.replace(cluster, **{name: getattr(previous, name) for name in _CHANGEABLE_FIELDS})
    if cluster.has_own_files != previous.has_own_files:  # Pods depend on the mounts of the conversion.
        paths = {name: getattr(cluster, name) for name in ("mounts", "own_paths", "withheld_paths", "only_read_paths")}
        restored = msgspec.structs.replace(restored, **paths)
    if cluster.api_port != previous.api_port:
        restored = msgspec.structs.replace(restored, ports=api_address.ports_as_before(cluster, previous))
    if restored != cluster:
        save_cluster(restored, directory)
    return restored != cluster


def check_settings(directory: Path, settings: RequestedSettings) -> None:
    """Check that the cluster in `directory`, or a new one there, can have the settings. Changes nothing.

    Raises ClusterError, OSError.
    """
    if settings.engine not in (None, *ENGINES):
        raise ClusterError(f"there is no engine {settings.engine!r}; there are {', '.join(ENGINES)}")
    if settings.kubernetes_version:
        try:
            releases.parse_minor_version(settings.kubernetes_version)
        except ValueError as error:
            raise ClusterError(f"--kubernetes-version: {error}") from None
    if settings.has_fault_injection and settings.store:
        raise ClusterError("--fault-injection needs a store of the cluster's own: leave out --store-endpoints")
    if settings.store and settings.stores is not None:
        raise ClusterError("--stores sets the members of the cluster's own store: leave out it or --store-endpoints")
    api_address.check_certificate_names(settings.certificate_names or ())
    _check_against_record(directory, settings)


def _check_against_record(directory: Path, settings: RequestedSettings) -> tuple[Cluster | None, dict[str, int]]:
    """Return the present record, and the numbers of components that the cluster shall have."""
    if load_cluster(directory) is None and node_record.load(directory):
        raise ClusterError(f"{directory} is for a node of another machine's cluster: give another --name")
    previous = load_cluster(directory)
    size = _requested_size(settings, previous)
    engine = settings.engine or (previous.engine if previous else "process")
    check_name_and_size(settings.name, directory, **size, engine=engine)
    _check_immutable_settings(previous, settings, directory)
    _check_pod_lifecycle(settings.pod_lifecycle, engine)
    _check_simulation(settings.simulation or (previous.simulation if previous else None), engine, size["nodes"])
    if previous:
        size["stores"] = previous.stores  # `replicas` changes the number of a running store.
    if engine != "fake":
        extra_config = previous.extra_config if previous and settings.extra_config is None else settings.extra_config
        check_kubelet_directory(extra_config or {}, size["nodes"])

    cluster = previous or _new_cluster_record(settings, size, network=0)
    check_advertise_address(cluster, size["nodes"])
    check_ip_families(cluster, size["nodes"])
    cluster = with_requested_live_settings(cluster.possible_states[-1], settings)
    if settings.control_plane_endpoint:
        check_endpoint(cluster, settings.control_plane_endpoint)
    if unwritable := why_unwritable(directory):
        raise ClusterError(unwritable)

    _check_requested_ports(cluster, previous, settings, directory)
    return previous, size


def _check_requested_ports(
    cluster: Cluster, previous: Cluster | None, settings: RequestedSettings, directory: Path
) -> None:
    """Check the ports that the user has chosen. `cluster` is a draft of the new record."""
    if api_port := _requested_or(settings.api_port, cluster.api_port):
        has_processes = read_state(directory) is not None
        api_address.check_port(api_port, previous, _other_clusters(directory), has_processes=has_processes)
    draft = _with_requested_ports(cluster, settings)
    published_ports.check_ports(draft)
    # An existing cluster may hold the ports itself. Its start checks them.
    if previous is None and (error := published_port_error(draft, directory)):
        raise ClusterError(error)


def _requested_size(settings: RequestedSettings, previous: Cluster | None) -> dict[str, int]:
    """Return the number of each kind of component: the requested one, the recorded one, or the default."""

    def number_of(kind: str, default: int) -> int:
        return _requested_or(getattr(settings, kind), getattr(previous, kind) if previous else default)

    size = {kind: number_of(kind, default) for kind, default in _DEFAULT_SIZE.items()}
    size["nodes"] = _requested_or(
        settings.node_count, previous.possible_states[-1].nodes if previous else _DEFAULT_NODES
    )
    for kind in _KINDS_WITH_STANDBY:
        size[kind] = number_of(kind, 2 if size["apiservers"] > 1 else 1)
    if previous and previous.machine:
        # It was created on another machine, with stores there.
        size["stores"] = size["stores"] or len(previous.store_names)
    return size


def _with_requested_ports(cluster: Cluster, settings: RequestedSettings) -> Cluster:
    """Return the record with the settings by which the user chooses the ports of components."""
    extra_config = _requested_or(settings.extra_config, cluster.extra_config)
    api_port = _requested_or(settings.api_port, cluster.api_port)
    ports = api_address.ports_with_api_port(cluster.ports, api_port, cluster.api_port)
    return msgspec.structs.replace(cluster, extra_config=extra_config, api_port=api_port, ports=ports)


def published_port_error(cluster: Cluster, directory: Path) -> str:
    """Return why the stopped cluster in `directory` cannot listen at one of its published ports; "" if it can."""
    others = _other_clusters(directory) if cluster.published_ports else []
    running = [other for other in others if is_running(directory.parent / other.name)]
    return published_ports.listening_error(cluster.published_ports, running)


def _other_clusters(directory: Path) -> list[Cluster]:
    """Return the records beside that of a cluster. One that cannot be read stops no other cluster."""
    records = []
    for name in set(list_cluster_names(directory.parent)) - {directory.name}:
        with suppress(ClusterError):
            records.append(load_cluster(directory.parent / name))
    return [record for record in records if record]  # A cluster may have been deleted meanwhile.


def reserve_new_store_member(cluster: Cluster, directory: Path) -> tuple[Cluster, str]:
    """Choose a name and ports for another store member, and record it as changing. Raises ClusterError, OSError."""
    used = {*cluster.initial_store_members, *cluster.store_names}
    names = (f"{cluster.store_prefix}{number}" for number in count())
    # An interrupted restore leaves the data of another store, which the member must neither start from nor delete.
    name = next(name for name in names if name not in used and not ownership.list_entries(directory / name))
    with lock_data_directory(directory.parent):
        ports = {listener: port for listener, port in cluster.ports.items() if not listener.startswith(f"{name}/")}
        taken = _recorded_ports(_other_clusters(directory))
        for listener in cluster.of_store(name):
            try:
                ports[listener] = find_free_port(taken | set(ports.values()), cluster.network)
            except NoFreeAddressError as error:
                raise ClusterError(str(error)) from error
        cluster = msgspec.structs.replace(cluster, ports=ports, changing=name)
        save_cluster(cluster, directory)
    return cluster, name


def _reusable_ports(cluster: Cluster, directory: Path) -> dict[str, int]:
    """Return the ports to keep: all except those for browsers that another program uses now."""
    if read_state(directory) is not None:
        return cluster.ports  # The cluster, or processes of a killed supervisor, may use them.
    ip = cluster.ingress_ip
    return {
        name: port for name, port in cluster.ports.items() if name not in _MOVABLE_LISTENERS or is_port_free(port, ip)
    }


def _recorded_ports(clusters: list[Cluster]) -> set[int]:
    return {port for cluster in clusters for port in cluster.ports.values()}


def _choose_network(
    settings: RequestedSettings,
    size: dict[str, int],
    neighbours: list[Cluster],
    rng: random.Random,
    promises: ExitStack | None,
) -> int:
    """Return the number of a free network for a new cluster. Raises NoFreeAddressError."""
    taken: set[int] = set()
    for neighbour in neighbours:
        taken.update(occupied_network_numbers(neighbour.network, neighbour.pod_networks))
    find = partial(find_free_network_number, taken, rng, promises=promises, pod_networks=_pod_networks(settings, size))
    if settings.engine == "oci":
        return find(occupied_networks())
    if settings.engine != "fake":
        with suppress(NoFreeAddressError):  # An overlap only hides addresses from pods, so it is the last choice.
            return find(occupied_networks())
    return find()


def _resized_record(previous: Cluster, settings: RequestedSettings, size: dict[str, int]) -> Cluster:
    # The directory may have been renamed, or be a copy of another cluster's. Then the name is new.
    kind_name = previous.kind_name if previous.name == settings.name else ""
    return msgspec.structs.replace(
        previous, name=settings.name, kind_name=kind_name, **size, store=settings.store or previous.store
    )


def _assign_ports(
    cluster: Cluster, settings: RequestedSettings, kept_ports: dict[str, int], neighbours: list[Cluster]
) -> Cluster:
    """Return the record with a port for each of its listeners. Raises NoFreeAddressError."""
    cluster = _with_requested_ports(msgspec.structs.replace(cluster, ports=kept_ports), settings)
    user_ports = {*cluster.open_ports, *(published.port for published in cluster.published_ports)}
    taken = _recorded_ports(neighbours) | user_ports

    ports = dict(cluster.ports)
    for listener in cluster.listeners():
        if listener in ports:
            continue
        in_use = taken | set(ports.values())
        usual_port = _USUAL_PORTS.get(listener)
        if usual_port and usual_port not in user_ports:
            ip = _listener_address(cluster, listener)
            ports[listener] = preferred_or_free_port(ip, usual_port, in_use, cluster.network)
        else:
            ports[listener] = find_free_port(in_use, cluster.network)
    if not kept_ports and _needs_other_kubelet_port(cluster):
        ports[KUBELETS] = find_free_port(taken | set(ports.values()), cluster.network)
    return msgspec.structs.replace(cluster, ports=ports)


def _with_changeable_settings(cluster: Cluster, settings: RequestedSettings) -> Cluster:
    return msgspec.structs.replace(
        cluster,
        certificate_names=_requested_or(settings.certificate_names, cluster.certificate_names),
        kubeconfig=settings.kubeconfig or cluster.kubeconfig,
        control_plane_endpoint=_requested_or(settings.control_plane_endpoint, cluster.control_plane_endpoint),
        history_bytes=_requested_or(settings.history_bytes, cluster.history_bytes),
        has_fault_injection=cluster.has_fault_injection or settings.has_fault_injection,
        pod_lifecycle=settings.pod_lifecycle or cluster.pod_lifecycle,
        kubernetes_version=_requested_or(settings.kubernetes_version, cluster.kubernetes_version),
    )


def _needs_other_kubelet_port(cluster: Cluster) -> bool:
    """Whether a program, such as the kubelet of another Kubernetes, has the usual port at the nodes' addresses.

    The Nodes of a copy depend on the usual port.
    """
    if cluster.has_networks or cluster.is_copy or not cluster.node_names:
        return False
    return not is_port_free(KUBELET_PORT, cluster.node_ip(cluster.node_names[0]))


def _pod_networks(settings: RequestedSettings, size: dict[str, int]) -> int:
    """Return how many pod networks a new cluster gets. A copy has room for a fifth more nodes than it begins with."""
    return count_pod_networks(size["nodes"] + (settings.copied_nodes or 0) * 6 // 5)


def _new_cluster_record(settings: RequestedSettings, size: dict[str, int], network: int) -> Cluster:
    return Cluster(
        name=settings.name,
        kind_name=settings.kind_name,
        kind_nodes=settings.kind_nodes,
        has_own_files=True,
        stores=size["stores"],
        apiservers=size["apiservers"],
        nodes=size["nodes"],
        schedulers=size["schedulers"],
        controllers=size["controllers"],
        network=network,
        pod_networks=_pod_networks(settings, size),
        has_ipv6=settings.ip_families == "ipv4,ipv6",
        ports={},
        store=settings.store,
        engine=settings.engine or "process",
        simulation=settings.simulation or "instant",
        is_copy=settings.copied_nodes is not None,
        is_rootless=settings.engine == "oci" and not is_namespace_root(),
        has_cloud=not settings.no_cloud,
        has_fault_injection=settings.has_fault_injection,
        is_compact=settings.is_compact,
        advertise_address=settings.advertise_address or "",
        # With fault injection, no other machine can have a member.
        store_ip=settings.advertise_address
        if settings.advertise_address and not settings.has_fault_injection
        else "127.0.0.1",
    )


def _check_immutable_settings(previous: Cluster | None, settings: RequestedSettings, directory: Path) -> None:
    """Check that the settings do not change what is fixed while the data exists. Raises ClusterError."""
    if previous is None:
        return
    advice = f"give another --name for a second cluster, or run {advised_deletion(directory)}, then up again"
    nodes = settings.node_count
    if previous.machine and nodes:
        raise ClusterError(
            f"--nodes {nodes}: this machine has joined the control plane of another one, whose nodes have the "
            "same names: to run pods here, join with minik8s join --control-plane --node"
        )
    if nodes is not None and count_pod_networks(nodes) > previous.pod_networks:
        nodes_max = max_nodes(previous.pod_networks)
        raise ClusterError(f"cluster {settings.name} has pod networks for {nodes_max} nodes, not {nodes}: {advice}")
    if previous.has_external_store and settings.stores not in (None, previous.stores):
        raise ClusterError(
            f"cluster {settings.name} uses an external store: --stores {settings.stores} needs the cluster's own"
        )
    if settings.engine not in (None, previous.engine):
        raise ClusterError(f"cluster {settings.name} has the engine {previous.engine}, not {settings.engine}: {advice}")
    if settings.simulation not in (None, previous.simulation):
        current = previous.simulation
        raise ClusterError(f"cluster {settings.name} has the simulation {current}, not {settings.simulation}: {advice}")
    ip_families = "ipv4,ipv6" if previous.has_ipv6 else "ipv4"
    if settings.ip_families not in (None, ip_families):
        raise ClusterError(
            f"cluster {settings.name} has the IP families {ip_families}, not {settings.ip_families}: {advice}"
        )
    if settings.has_fault_injection and (refusal := why_flag_is_refused(previous, directory)):
        raise ClusterError(f"cluster {settings.name}: {refusal}")
    if settings.no_cloud and previous.has_cloud:
        raise ClusterError(f"cluster {settings.name} was created with cloud controllers: {advice}")
    if settings.advertise_address not in (None, previous.advertise_address):
        current = f"the address {previous.advertise_address}" if previous.advertise_address else "no address for others"
        move = "to change it, add --force-new-cluster. That keeps the data, but other machines have to join again"
        remedy = move if previous.advertise_address else advice
        raise ClusterError(f"cluster {settings.name} has {current}, not {settings.advertise_address}: {remedy}")
    if settings.store is not None and previous.store is None:
        raise ClusterError(f"cluster {settings.name} has its own store, not --store-endpoints: {advice}")


def _check_pod_lifecycle(lifecycle: str | None, engine: str) -> None:
    """Check that the engine has this lifecycle of pods. Raises ClusterError."""
    if lifecycle not in (None, *POD_LIFECYCLES):
        raise ClusterError(f"there is no pod lifecycle {lifecycle!r}; there are {', '.join(POD_LIFECYCLES)}")
    if lifecycle == "short" and engine != "fake":
        raise ClusterError(f"--pod-lifecycle short needs --engine fake: the engine {engine} runs real containers")


def _check_simulation(simulation: str | None, engine: str, nodes: int) -> None:
    """Check that the engine has this simulation, for so many nodes. Raises ClusterError."""
    if simulation not in (None, *SIMULATIONS):
        raise ClusterError(f"there is no simulation {simulation!r}; there are {', '.join(SIMULATIONS)}")
    if simulation == "realistic" and engine != "fake":
        raise ClusterError(f"--simulation realistic needs --engine fake: the engine {engine} runs real containers")
    if simulation == "realistic" and nodes > NODES_PER_PROCESS:
        raise ClusterError(f"--nodes {nodes}: up to {NODES_PER_PROCESS} with --simulation realistic")


def are_addresses_still_free(cluster: Cluster) -> bool:
    """Whether the ports and the network of a stopped cluster are still free."""
    try:
        with ExitStack() as claims:
            for name in network_lock_names(cluster.network, cluster.pod_networks):
                claims.enter_context(reserve_host_wide_name(name))
            return all(is_port_free(port, _listener_address(cluster, name)) for name, port in cluster.ports.items())
    except OSError:
        return False


def _listener_address(cluster: Cluster, listener: str) -> str:
    """Return the address at which a listener needs a free port."""
    if listener == "advertised":
        return cluster.advertise_address
    if listener.startswith("store-") and listener.endswith(("/client", "/peer")):
        return cluster.store_ip
    return cluster.ingress_ip if listener in _MOVABLE_LISTENERS else "127.0.0.1"


def _requested_or[Value](requested: Value | None, current: Value) -> Value:
    """Return the value of a flag; `current` if the flag was not given."""
    return current if requested is None else requested
