"""`minik8s proxy`: runs the service proxy, one per host, or one per node with its own network."""

import platform
from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Network, IPv6Network
from pathlib import Path
from typing import Any

import click
import msgspec

from minik8s.components.options.client import build_grpc_transport, client_flags
from minik8s.components.options.component import as_component_command
from minik8s.components.options.feature_gates import feature_gates_flag
from minik8s.components.options.option_types import PORT
from minik8s.components.options.unsupported_flags import ComponentCommand
from minik8s.kit.data import ids
from minik8s.kit.net.canonical_address import split_host_port
from minik8s.kit.process.live_flags import follow_flags
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.process.run import Component
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.client.client import Client
lazy from minik8s.node.endpoints.slices import ServiceEndpoint
lazy from minik8s.node.proxy.mapped_ports import MappedPort
lazy from minik8s.node.proxy.proxy import Config, ServiceProxy
lazy from minik8s.node.proxy.rules import FrontendRule, ServiceFrontend


@click.command(
    cls=ComponentCommand,
    upstream="kube-proxy",
    epilog="""\b
Example:
  minik8s proxy --server 127.0.0.1:6444 \\
    --certificate-authority pki/ca.crt --client-certificate pki/proxy.crt --client-key pki/proxy.key""",
)
@client_flags
@click.option(
    "--proxy-mode",
    type=click.Choice(["userspace", "nftables", "iptables"]),
    default="userspace",
    show_default=True,
    help="What forwards connections to Services. `userspace`: this process. `nftables` and `iptables`: rules in the "
    "kernel, which remain when the proxy stops. They need root, possibly of a user namespace, for iptables "
    "`iptables-restore`, and --cluster-cidr.",
)
@click.option(
    "--nodeport-address",
    default="127.0.0.1",
    show_default=True,
    metavar="IP",
    help="IP address of this machine at which NodePorts are served, in addition to the loopback addresses of nodes. "
    'With --gate, it is the only one, and must be a loopback address. "": serve no NodePorts. Ignored with '
    "--proxy-mode nftables and iptables.",
)
@click.option(
    "--nodeports-for",
    type=IPv4Network,
    metavar="CIDR",
    help="Listen only at --nodeport-address, on behalf of the nodes in this range of IPv4 addresses, which other "
    "machines cannot reach. --proxy-mode is then always userspace.  [default: serve all addresses of Services]",
)
@click.option(
    "--hostname-override",
    default=platform.node,
    help="Name of the node on which the proxy runs, and whose addresses serve NodePorts. Ignored with --proxy-mode "
    "userspace, the default.  [default: this machine's host name]",
)
@click.option(
    "--cluster-cidr",
    default="",
    metavar="CIDR[,CIDR]",
    help="Range of all pod addresses, IPv4, such as 10.244.0.0/16. With --proxy-mode nftables, an IPv6 range may "
    "follow after a comma; without it, Services are not served at IPv6 addresses. Connections to cluster IPs from "
    "other addresses get the node's address as source. Required with --proxy-mode nftables or iptables. With "
    "--gate, it lets the proxy's own network reach external IPs. Otherwise ignored.",
)
@click.option(
    "--skip-silent-nodes",
    type=bool,
    default=False,
    show_default=True,
    help="Forward no new connections to pods on nodes that stop responding to pings, or whose kubelet has ended, even "
    "before the API reports these as NotReady. Ignored with --proxy-mode userspace, the default.",
)
@click.option(
    "--check-listeners",
    type=bool,
    default=False,
    show_default=True,
    help="For pods with loopback addresses, as without user namespaces: refuse TCP connections to a Service while "
    "none of its pods listens, and forward none to another program that listens on all addresses. Ignored unless "
    "--proxy-mode is userspace, the default.",
)
@click.option(
    "--gate",
    type=click.Path(path_type=Path),
    help="Unix socket of the process that opens sockets in this machine's network for a rootless cluster. `minik8s "
    "up` creates it as NAME/run/gate.sock in the --data-dir of the cluster. With it, the proxy makes Services "
    "reachable from this machine, but only at loopback addresses: those of NodePorts and load balancers. Cluster IPs "
    "need another proxy on each node, with --proxy-mode nftables, which `minik8s up` also starts. Ignored unless "
    "--proxy-mode is userspace, the default.  [default: serve all addresses in the proxy's own network]",
)
@click.option(
    "--forward",
    default="",
    metavar="IP:PORT[/UDP]=IP:PORT[,…]",
    help="TCP or UDP addresses to forward in addition to those of Services, separated by commas. Connections to the "
    "first address go to the second. With --proxy-mode nftables or iptables, the first one must not be a loopback "
    "address, which is not forwarded.  [default: none]",
)
@click.option(
    "--forward-sources",
    type=IPv4Network,
    metavar="CIDR",
    help="Range of the IPv4 addresses of clients that may use --forward.  [default: all clients]",
)
@click.option(
    "--machine-servers",
    default="",
    metavar="HOST:PORT[,…]",
    help="TCP servers that the proxy's own network must reach, separated by commas. For those on this machine's "
    "loopback, the proxy relays from the same address of its own loopback. Ignored without --gate.  [default: none]",
)
@click.option(
    "--publish",
    default="",
    metavar="IP:PORT=NODEPORT[,…]",
    help="Further TCP addresses of this machine at which node ports are served, separated by commas. Ignored unless "
    "--proxy-mode is userspace, the default.  [default: none]",
)
@click.option(
    "--map-ports",
    default="",
    metavar="IP:PORT/PROTOCOL=IP:PORT[=IP:PORT][,…]",
    help="TCP or UDP addresses of this machine, each with the address of a node to which it leads. A third address "
    "gets the TCP connections that the node refuses, while no pod has that hostPort; the proxy must then be allowed "
    "to watch pods. Ignored unless --proxy-mode is userspace, the default.  [default: none]",
)
@feature_gates_flag
@as_component_command
def command(
    proxy_mode: str,
    nodeport_address: str,
    nodeports_for: IPv4Network | None,
    hostname_override: str,
    cluster_cidr: str,
    skip_silent_nodes: bool,
    check_listeners: bool,
    gate: Path | None,
    forward: str,
    forward_sources: IPv4Network | None,
    machine_servers: str,
    publish: str,
    map_ports: str,
    **server: Any,
) -> Component:
    """Run the service proxy, which makes Services reachable at their cluster IPs.

    In the mode userspace, cluster IPs are addresses of 127.0.0.0/8; only ports below 1024 need root, and connections
    end when the proxy stops. In the other modes the kernel forwards connections, even while the proxy is stopped.
    """
    if nodeports_for:
        proxy_mode = "userspace"
    uses_kernel_rules = proxy_mode != "userspace"
    if uses_kernel_rules or (gate and cluster_cidr):
        _check_cluster_cidr(cluster_cidr, proxy_mode)
    raise_open_files_limit()
    client = Client(build_grpc_transport(**server), field_manager="kube-proxy", component="proxy")
    config = Config(
        mode=proxy_mode,
        node_ports_ip=nodeport_address,
        node_ports_for=nodeports_for,
        node=hostname_override.lower() if uses_kernel_rules else "",
        cluster_cidr=cluster_cidr,
        skips_silent=skip_silent_nodes,
        checks_listeners=check_listeners and not uses_kernel_rules,
        gate=None if uses_kernel_rules else gate,
        machine_servers=tuple(_parse_server(text) for text in machine_servers.split(",") if text),
    )
    config = _with_ports(config, forward, forward_sources, publish=publish, map_ports=map_ports)
    proxy = ServiceProxy(config, client, clock=SystemClock(), rng=ids.system_random())

    def set_ports(flags: Mapping[str, str]) -> None:
        sources = IPv4Network(flags["forward-sources"]) if flags["forward-sources"] else None
        proxy.set_ports(
            _with_ports(config, flags["forward"], sources, publish=flags["publish"], map_ports=flags["map-ports"])
        )

    if not uses_kernel_rules:
        follow_flags("proxy", set_ports)
    return proxy


def _with_ports(config: Config, forward: str, sources: IPv4Network | None, *, publish: str, map_ports: str) -> Config:
    """Returns the configuration with the ports of these flags. Raises BadParameter."""
    mappings = map_ports.split(",") if config.mode == "userspace" else []
    return msgspec.structs.replace(
        config,
        forwards=dict(_parse_forward_flag(text, sources) for text in forward.split(",") if text),
        published=dict(_parse_publish_flag(text, config.node_ports_ip) for text in publish.split(",") if text),
        mapped=tuple(_parse_mapped_port(text) for text in mappings if text),
    )


def _check_cluster_cidr(cidrs: str, proxy_mode: str) -> None:
    ipv4, _, ipv6 = cidrs.partition(",")
    try:
        IPv4Network(ipv4)
        if ipv6:
            IPv6Network(ipv6)
            if proxy_mode == "iptables":
                raise ValueError("the mode iptables supports no IPv6")
    except ValueError as error:
        raise click.BadParameter(f"{proxy_mode} needs one of IPv4: {error}", param_hint="--cluster-cidr") from error


def _parse_server(text: str) -> tuple[str, int]:
    try:
        return split_host_port(text)
    except ValueError:
        raise click.BadParameter(f"{text!r} is not HOST:PORT", param_hint="--machine-servers") from None


def _parse_publish_flag(text: str, node_ports_ip: str) -> tuple[ServiceFrontend, ServiceFrontend]:
    """Parses an item of the flag --publish. Raises BadParameter."""
    address, _, node_port = text.partition("=")
    ip, _, port = address.partition(":")
    try:
        return ServiceFrontend(str(IPv4Address(ip)), PORT(port)), ServiceFrontend(node_ports_ip, PORT(node_port))
    except ValueError, click.BadParameter:
        raise click.BadParameter(f"{text!r} is not IP:PORT=NODEPORT", param_hint="--publish") from None


def _parse_mapped_port(text: str) -> MappedPort:
    """Parses an item of the flag --map-ports. Raises BadParameter."""

    def parse_address(address: str) -> tuple[str, int]:
        ip, _, port = address.partition(":")
        return str(IPv4Address(ip)), PORT(port)

    source, _, targets = text.partition("=")
    address, _, protocol = source.partition("/")
    target, _, fallback = targets.partition("=")
    if protocol not in ("TCP", "UDP"):
        raise click.BadParameter(f"{text!r} needs the protocol TCP or UDP", param_hint="--map-ports")
    try:
        return MappedPort(
            frontend=ServiceFrontend(*parse_address(address), protocol),
            target=ServiceEndpoint(*parse_address(target)),
            fallback=ServiceEndpoint(*parse_address(fallback)) if fallback and protocol == "TCP" else None,
        )
    except ValueError, click.BadParameter:
        raise click.BadParameter(f"{text!r} is not IP:PORT/PROTOCOL=IP:PORT", param_hint="--map-ports") from None


def _parse_forward_flag(text: str, sources: IPv4Network | None = None) -> tuple[ServiceFrontend, FrontendRule]:
    """Parses the flag --forward. Raises BadParameter."""
    try:
        (ip, port), target = map(split_host_port, text.replace("/UDP=", "=").split("="))
    except ValueError:
        raise click.BadParameter(f"{text!r} is not IP:PORT=IP:PORT", param_hint="--forward") from None
    endpoints = (ServiceEndpoint(*target),)
    # The rule is external, as the address may have other uses. The other ports of a cluster IP would be refused.
    rule = FrontendRule(text, endpoints, sources=(sources,) if sources else (), is_external=True, hides_client=True)
    return ServiceFrontend(ip, port, "UDP" if "/UDP=" in text else "TCP"), rule
