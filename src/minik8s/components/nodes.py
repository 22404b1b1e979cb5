"""`minik8s nodes`: runs many simulated nodes in one process (engine `fake`), whose pods are only reported as running.

Each node is a normal kubelet with a runtime, connected by CRI within this process. Only the processes of the
containers are missing.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import click
from click.core import ParameterSource
from msgspec.structs import replace
lazy import yaml

from minik8s.api.syntax import quantity
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.client.in_flight import IN_FLIGHT_MAX
from minik8s.client.transport_grpc import GrpcTransport
from minik8s.cluster.directory.certificates import SIMULATION_USER
from minik8s.components import kubelet as kubelets_command
from minik8s.components.options.client import build_grpc_transport, server_flag
from minik8s.components.options.component import as_component_command, current_faults
from minik8s.components.options.feature_gates import feature_gates_flag
from minik8s.components.options.node import (
    allowed_unsafe_sysctls_flag,
    cloud_provider_flag,
    cluster_dir_flag,
    node_labels_flag,
    restart_backoff_flag,
)
from minik8s.components.options.option_types import (
    FILE,
    POSITIVE_DURATION,
    parse_key_value_pairs,
    parse_named_addresses,
)
from minik8s.components.options.unsupported_flags import ComponentCommand
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.data import ids
from minik8s.kit.net.ip_ranges import Network, parse_ranges
from minik8s.kit.process.injected_faults import ProcessFaults
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.process.run import Component
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.config import Config
from minik8s.node.kubelet.server.router import KubeletRouter
from minik8s.node.simulated_nodes import CONCURRENT_STARTS, SimulatedNodes
lazy from minik8s.client.client import Client
lazy from minik8s.client.injected_cuts import CuttableTransport
lazy from minik8s.kit.data.settings_yaml import parse_document
lazy from minik8s.node.kubelet.devices.simulated_devices import SimulatedDevicePublisher, simulated_slice_specs
lazy from minik8s.node.kubelet.kubelet import Kubelet
lazy from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy
lazy from minik8s.node.kubelet.node.node_object import StaticNodeInfo
lazy from minik8s.node.kubelet.pods.simulated_delays import PodDelays
lazy from minik8s.node.runtime import server as runtime
lazy from minik8s.node.simulation.node_pool import NodeParts, NodePool, NodePoolConfig
lazy from minik8s.node.simulation.storage import make_storage_manager

# Many Helm charts request ephemeral-storage.
_DEFAULT_CAPACITY = {"cpu": "32", "memory": "256Gi", "pods": "110", "ephemeral-storage": "1Ti"}
_MANY_NODES = 250  # Loading the serving certificates of more nodes would delay their start by seconds.
_KEEPALIVE_TIMEOUT_S_MAX = 20.0
_CRASH_LOOP_GROWTH_MAX = 30  # The longest delay before a restart is so many times the first one.
_DELAY_S_MAX = 10**9 - 1


def _accept_ignored_kubelet_flags(command: click.Command) -> click.Command:
    """Makes the command accept the other flags of `minik8s kubelet`, and print that they have no effect."""

    def report_no_effect(context: click.Context, option: click.Parameter, value: object) -> None:
        if option.name and context.get_parameter_source(option.name) is ParameterSource.COMMANDLINE:
            click.echo(f"{option.opts[0]} has no effect on simulated nodes", err=True)

    own_flags = {name for option in command.params for name in option.opts}
    for option in kubelets_command.command.params:
        if isinstance(option, click.Option) and not own_flags.intersection(option.opts):
            is_flag = option.is_flag and not option.secondary_opts
            names = [*option.opts, *option.secondary_opts]
            ignored = click.Option(names, hidden=True, expose_value=False, is_flag=is_flag, callback=report_no_effect)
            command.params.append(ignored)
    return command


@_accept_ignored_kubelet_flags
@click.command(
    cls=ComponentCommand,
    upstream="kubelet",
    epilog="""\b
Example:
  minik8s nodes --instances n1=127.0.1.1,n2=127.0.1.2 --root-dir /tmp/nodes \\
    --server 127.0.0.1:6444 --certificates-dir pki""",
)
@click.option(
    "--instances",
    required=True,
    metavar="NAME=ADDRESS,…",
    help="Nodes to simulate: names with IP addresses of this machine, such as n1=127.0.1.1, separated by commas. Each "
    "node listens at --port of its address. A node that also has an IPv6 address is in the list a second time.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=10250,
    show_default=True,
    help="Port at which each node serves logs, commands and metrics to the API servers.",
)
@click.option(
    "--root-dir",
    required=True,
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory for the data of all nodes, one subdirectory for each. It is created if it does not exist.",
)
@server_flag
@click.option(
    "--certificates-dir",
    required=True,
    type=click.Path(path_type=Path, file_okay=False),
    help="Existing directory with the CA certificate ca.crt, and the kubelet certificate NAME.crt of each node with "
    "its key NAME.key, such as `pki` in the data directory of a cluster. Nodes serve with them, and connect to the API "
    "servers with them.",
)
@click.option(
    "--proxy-client-cert-file",
    type=FILE,
    help="Client certificate with which all nodes share one connection to each API server, so that many nodes start "
    "faster. Its CA must be in --requestheader-client-ca-file of the API servers. Must be used together with "
    "--proxy-client-key-file.  [default: each node connects with its own certificate]",
)
@click.option(
    "--proxy-client-key-file",
    type=FILE,
    help="Private key of the certificate in --proxy-client-cert-file, with which all nodes share one connection to "
    "each API server. Must be used together with that flag.  [default: each node connects to the API servers with its "
    "own certificate]",
)
@click.option(
    "--node-capacity",
    default="",
    metavar="NAME=QUANTITY,…",
    help="Capacity that each node reports. The scheduler compares it with the requests of pods. Resources "
    "that you leave out keep their default.  [default: cpu=32,memory=256Gi,pods=110,ephemeral-storage=1Ti]",
)
@click.option(
    "--devices",
    default="",
    metavar="DRIVER=COUNT,…",
    help="Number of devices of each driver that each node offers to ResourceClaims, such as gpu.example.com=8. Claims "
    "need a DeviceClass: `minik8s up --extra-config nodes.devices=…` creates one with the name of each driver; "
    "otherwise create it yourself.  [default: none]",
)
@click.option(
    "--device-slices",
    type=FILE,
    help="YAML file with more devices that each node offers, whose attributes, capacities and taints you choose: a "
    "list of ResourceSlice specs with the fields `driver` and `devices`. Create their DeviceClasses yourself.  "
    "[default: none]",
)
@click.option(
    "--node-lease-duration",
    type=POSITIVE_DURATION,
    default="40s",
    show_default=True,
    help="Duration of the Lease of each node, rounded up to whole seconds. A node renews it after a quarter of this "
    "time, which must be shorter than --node-monitor-grace-period of the controllers. A shared connection gives up "
    "on an unresponsive API server after a twentieth of this time, but after at least 2 and at most 20 seconds.",
)
@click.option(
    "--node-status-report-frequency",
    type=POSITIVE_DURATION,
    default="5m",
    show_default=True,
    help="Interval at which each node sends its status if that does not change. A node looks for new images to report "
    "ten times as often, but at most every 30 seconds.",
)
@click.option(
    "--concurrent-starts",
    type=click.IntRange(min=1),
    default=CONCURRENT_STARTS,
    show_default=True,
    help="Number of nodes that start at the same time. If hundreds do, their requests wait for each other until they "
    "time out.",
)
@click.option(
    "--concurrent-requests",
    type=click.IntRange(min=1),
    default=IN_FLIGHT_MAX,
    show_default=True,
    help="Number of requests for each verb and resource that nodes with a shared connection send at once; four times "
    "as many if they take over a second. Further requests wait in this process.",
)
@node_labels_flag
@restart_backoff_flag
@cloud_provider_flag
@click.option(
    "--missing",
    type=click.Choice(["wait", "ignore"]),
    default="wait",
    show_default=True,
    help="What pods do if their ConfigMaps or Secrets do not exist. `wait`: start when these exist. `ignore`: start "
    "without them. The annotation fake.minik8s.io/missing of a pod takes precedence.",
)
@cluster_dir_flag
@allowed_unsafe_sysctls_flag
@click.option(
    "--completion",
    type=click.Choice(["at-once", "never"]),
    default="at-once",
    show_default=True,
    help="When containers of pods with the restartPolicy OnFailure or Never succeed. `at-once`: at their start. "
    "`never`: they run until they are stopped, except init containers and those of Jobs. The annotation "
    "fake.minik8s.io/completion of a pod takes precedence.",
)
@click.option(
    "--pod-lifecycle",
    type=click.Choice(["full", "short"]),
    default="full",
    show_default=True,
    help="What clients see of a pod's start and end. `full`: the states, conditions and events of a real kubelet. "
    "`short`, for large simulations: a pod is running and ready with its first status, is deleted without a last "
    "one, and has events only about problems.",
)
@click.option(
    "--simulation",
    type=click.Choice(["instant", "realistic"]),
    default="instant",
    show_default=True,
    help="`instant`: run the nodes of --instances, whose pods start and end at once. `realistic`: create these Nodes "
    "once, and run every Node with the annotation fake.minik8s.io/simulated. Pods take time, and volumes are created "
    "and attached. Needs --node-cidr, --proxy-client-cert-file, and ca.key in --certificates-dir.",
)
@click.option(
    "--node-cidr",
    default="",
    metavar="CIDR[,CIDR]",
    help="Addresses of this machine for the Nodes that clients create, such as 127.0.1.0/24, and optionally a range "
    "of IPv6 addresses. Only used with --simulation realistic.  [default: none]",
)
@click.option(
    "--startup-seconds",
    type=click.IntRange(0, _DELAY_S_MAX),
    default=5,
    show_default=True,
    help="Seconds after its start at which a container becomes ready, unless its probes begin later. Init containers "
    "and containers of Jobs succeed after this time. The annotation fake.minik8s.io/startup-seconds of a pod takes "
    "precedence. Only used with --simulation realistic.",
)
@click.option(
    "--shutdown-seconds",
    type=click.IntRange(0, _DELAY_S_MAX),
    default=2,
    show_default=True,
    help="Seconds that a container needs to end after its preStop hook, within the grace period of its pod. The "
    "annotation fake.minik8s.io/shutdown-seconds of a pod takes precedence. Only used with --simulation realistic.",
)
@click.option(
    "--imitate-machines",
    type=bool,
    default=False,
    show_default=True,
    help="For the copy of a cluster: start pods whatever they require of their machine or image, such as an operating "
    "system, sysctls or a runtime class, and ignore their readiness gates. These nodes have no Leases, "
    "so the controllers need --trust-simulated-nodes.",
)
@feature_gates_flag
@as_component_command
def command(
    instances: str,
    port: int,
    root_dir: Path,
    server: str,
    certificates_dir: Path,
    proxy_client_cert_file: Path | None,
    proxy_client_key_file: Path | None,
    node_capacity: str,
    devices: str,
    device_slices: Path | None,
    node_lease_duration: float,
    node_status_report_frequency: float,
    concurrent_starts: int,
    concurrent_requests: int,
    node_labels: str,
    container_restart_backoff: float,
    cloud_provider: str,
    missing: str,
    cluster_dir: str,
    allowed_unsafe_sysctls: tuple[str, ...],
    completion: str,
    pod_lifecycle: str,
    simulation: str,
    node_cidr: str,
    startup_seconds: int,
    shutdown_seconds: int,
    imitate_machines: bool,
) -> Component:
    """Run simulated nodes, for tests of software that only uses the API: operators, controllers, schedulers.

    Pods of any image are reported as running and ready. docs/fake.md describes annotations that make them fail.
    """
    raise_open_files_limit()
    template = StaticNodeInfo(
        name="",
        ip="",
        port=port,
        capacity=_parse_node_capacity(node_capacity),
        labels=parse_key_value_pairs("--node-labels", node_labels, has_empty_values=True),
        os_image="none",
        has_cloud=cloud_provider == "external",
    )
    slices = _resource_slice_specs(devices, device_slices)
    ips_by_node = parse_named_addresses("--instances", instances)
    authority = _certificate_path(certificates_dir, "ca.crt")

    if bool(proxy_client_cert_file) != bool(proxy_client_key_file):
        raise click.UsageError("--proxy-client-cert-file and --proxy-client-key-file must be used together")
    shared_transport = None
    if proxy_client_cert_file:
        shared_transport = build_grpc_transport(
            server=server,
            certificate_authority=authority,
            client_certificate=proxy_client_cert_file,
            client_key=proxy_client_key_file,
            in_flight_max=concurrent_requests,
            # If a busy server were taken for a failed one, all nodes would list and watch again, and make it busier.
            keepalive_timeout_s=min(node_lease_duration / 20, _KEEPALIVE_TIMEOUT_S_MAX),
        )

    is_realistic = simulation == "realistic"
    new_kubelet_config = partial(
        Config,
        crash_loop=CrashLoopPolicy(
            first_s=container_restart_backoff, max_s=_CRASH_LOOP_GROWTH_MAX * container_restart_backoff
        ),
        has_fake_runtime=True,
        missing=missing,
        allowed_sysctls=allowed_unsafe_sysctls,
        completion=completion,
        has_short_lifecycle=pod_lifecycle == "short",
        lease_duration_s=math.ceil(node_lease_duration),
        status_report_s=node_status_report_frequency,
        loads_certificate_lazily=is_realistic or len(ips_by_node) > _MANY_NODES,
        realistic_delays=PodDelays(startup_seconds, shutdown_seconds) if is_realistic else None,
        is_in_copy=imitate_machines,
    )
    builder = _NodeBuilder(
        server=server,
        certificates_dir=certificates_dir,
        authority=authority,
        shared_transport=shared_transport,
        faults=current_faults(),
        new_kubelet_config=new_kubelet_config,
        slices=slices,
        router=KubeletRouter(),
    )

    if is_realistic:
        if shared_transport is None:
            raise click.UsageError("--simulation realistic needs --proxy-client-cert-file and --proxy-client-key-file")
        _certificate_path(certificates_dir, "ca.key")  # This only checks that the key can be read.
        issuer = CertificateAuthority(certificates_dir)
        pool_config = NodePoolConfig(
            root=root_dir,
            default=template,
            instances=ips_by_node,
            ranges=_parse_node_ranges(node_cidr),
            concurrent_starts=concurrent_starts,
        )
        return builder.build_pool(pool_config, issuer)

    machines = [
        replace(template, name=name, ip=ips[0], secondary_ip=ips[1] if len(ips) > 1 else "")
        for name, ips in ips_by_node.items()
    ]
    return builder.build_fixed_nodes(machines, root_dir, cluster_dir=cluster_dir, concurrent_starts=concurrent_starts)


@dataclass(frozen=True, kw_only=True)
class _NodeBuilder:
    """Creates simulated nodes, each a kubelet with a runtime, from what all nodes of this process share."""

    server: str
    certificates_dir: Path
    authority: Path
    shared_transport: GrpcTransport | None  # None: each node connects with its own certificate
    faults: ProcessFaults | None
    new_kubelet_config: Callable[..., Config]  # takes the settings that differ between nodes
    slices: list[dict[str, Any]]
    router: KubeletRouter
    clock: SystemClock = field(default_factory=SystemClock)
    rng: Random = field(default_factory=ids.system_random)

    def build_fixed_nodes(
        self, machines: list[StaticNodeInfo], root_dir: Path, *, cluster_dir: str, concurrent_starts: int
    ) -> SimulatedNodes:
        """Returns the nodes of --simulation instant, whose certificates exist already."""
        nodes: dict[str, NodeParts] = {}
        for machine in machines:
            identity = self._read_identity(machine.name)
            # All components are on this machine, so the first node shows them.
            shown_cluster_dir = "" if nodes else cluster_dir
            nodes[machine.name] = self._build_node(machine, root_dir / machine.name, identity, shown_cluster_dir)
        kubelets = {name: node.kubelet for name, node in nodes.items()}
        runtimes = [node.runtime for node in nodes.values()]
        services = [service for node in nodes.values() for service in node.services]
        return SimulatedNodes(kubelets, runtimes, services, concurrent_starts)

    def build_pool(self, config: NodePoolConfig, issuer: CertificateAuthority) -> NodePool:
        """Returns the pool of --simulation realistic, which starts a node for each simulated Node in the API."""

        def build_with_certificate(machine: StaticNodeInfo, node_dir: Path) -> NodeParts:
            hosts = [*machine.ips, machine.name, "127.0.0.1", "localhost"]
            identity = issuer.issue(f"simulated-{machine.ip}", user="simulated-node", hosts=hosts)
            return self._build_node(machine, node_dir, identity)

        assert self.shared_transport is not None
        client = Client(
            self.shared_transport.acting_as(SIMULATION_USER, ("system:masters",)),
            field_manager="simulation",
            component="simulation",
        )
        storage = make_storage_manager(client, clock=self.clock, rng=self.rng)
        return NodePool(config, client, build_with_certificate, clock=self.clock, rng=self.rng, services=[storage])

    def _build_node(
        self, machine: StaticNodeInfo, node_dir: Path, identity: Identity, cluster_dir: str = ""
    ) -> NodeParts:
        """With `cluster_dir`, the node shows the components of that cluster as pods."""
        client = self._new_client(machine.name)
        config = self.new_kubelet_config(
            machine=machine,
            root=node_dir / "kubelet",
            runtime_endpoint=f"unix://{node_dir}/cri.sock",
            identity=identity,
            components=kubelets_command.host_component_watcher(cluster_dir, machine.name) if cluster_dir else None,
        )
        # Stopping simulated containers would only take time. Pods are unchanged when the nodes start again.
        runtime_config = runtime.Config(
            listen=node_dir / "cri.sock", root=node_dir / "runtime", engine="fake", stop_grace_s=None
        )
        runtime_server = runtime.RuntimeServer(runtime_config, clock=self.clock, rng=self.rng, has_metrics=False)

        # This file exists if the API may have ResourceSlices of this or an earlier start.
        devices_mark = node_dir / "offers-devices"
        if self.slices:
            node_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
            devices_mark.touch()
        publishers = []
        if devices_mark.exists():
            publishers.append(SimulatedDevicePublisher(client, machine.name, self.slices, self.rng))

        kubelet = Kubelet(
            config, client, clock=self.clock, rng=self.rng, connection=runtime_server.connection, router=self.router
        )
        return NodeParts(kubelet, runtime_server, publishers)

    def _new_client(self, node: str) -> Client:
        if self.shared_transport is None:
            identity = self._read_identity(node)
            transport = build_grpc_transport(
                server=self.server,
                certificate_authority=identity.ca_file,
                client_certificate=identity.cert_file,
                client_key=identity.key_file,
            )
            return Client(transport, field_manager="kubelet", component="kubelet")
        as_node = self.shared_transport.acting_as(f"system:node:{node}", ("system:nodes",))
        if self.faults:
            return Client(
                CuttableTransport(as_node, self.faults, node, self.server), field_manager="kubelet", component="kubelet"
            )
        return Client(as_node, field_manager="kubelet", component="kubelet")

    def _read_identity(self, node: str) -> Identity:
        certificate = _certificate_path(self.certificates_dir, f"{node}.crt")
        key = _certificate_path(self.certificates_dir, f"{node}.key")
        return Identity(certificate, key, self.authority)


def _parse_node_ranges(text: str) -> Sequence[Network]:
    """Returns the ranges of --node-cidr. Raises click.UsageError."""
    if not text:
        raise click.UsageError("--simulation realistic needs --node-cidr")
    try:
        return parse_ranges(text)
    except ValueError as error:
        raise click.UsageError(f"--node-cidr: {error}") from None


def _certificate_path(directory: Path, name: str) -> Path:
    """Returns a file of --certificates-dir. Raises click.UsageError if it cannot be read."""
    file = directory / name
    try:
        file.read_bytes()
    except OSError as error:
        raise click.UsageError(f"--certificates-dir: cannot read {file}: {error.strerror}") from error
    return file


def _parse_node_capacity(text: str) -> dict[str, str]:
    """Returns the capacity of each node."""
    capacity = parse_key_value_pairs("--node-capacity", text)
    for name, amount in capacity.items():
        try:
            quantity.parse(amount)
        except ValueError:
            raise click.UsageError(f"--node-capacity: {name}={amount}: {amount!r} is not a quantity") from None
    return _DEFAULT_CAPACITY | capacity


def _resource_slice_specs(devices: str, file: Path | None) -> list[dict[str, Any]]:
    """Returns the ResourceSlice specs of each node."""
    counts = {}
    for driver, count in parse_key_value_pairs("--devices", devices).items():
        if not count.isdecimal() or dns_subdomain_errors(driver):
            raise click.UsageError(f"--devices: {driver}={count}: expected the domain of a driver and a number")
        counts[driver] = int(count)
    specs = simulated_slice_specs(counts)
    return specs if file is None else specs + _read_slice_specs(file)


def _read_slice_specs(file: Path) -> list[dict[str, Any]]:
    """Returns the ResourceSlice specs in the file of --device-slices. Raises click.UsageError."""
    try:
        specs = parse_document(file.read_bytes())
    except (OSError, ValueError, yaml.YAMLError) as error:
        raise click.UsageError(f"--device-slices {file}: {error}") from error
    if not isinstance(specs, list) or not all(isinstance(spec, dict) and spec.get("driver") for spec in specs):
        raise click.UsageError(f"--device-slices {file}: expected a list of ResourceSlice specs, each with a `driver`")
    return specs
