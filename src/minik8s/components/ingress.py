"""`minik8s ingress`: runs the ingress controller."""

from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_address, ip_network
from pathlib import Path
from typing import Any

import click

from minik8s.components.options.client import build_grpc_transport, client_flags
from minik8s.components.options.component import as_component_command, leader_election_flags
from minik8s.components.options.machine_route import current_machine_route, machine_route_flag
from minik8s.components.options.option_types import PORT, validate_ip_address
from minik8s.kit.data import ids
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.process.run import Component
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.client.client import Client
lazy from minik8s.client.leader import LeaderElection, LeaderElectionTiming
lazy from minik8s.node.ingress.gateway.inner_addresses import InnerAddresses
lazy from minik8s.node.ingress.ingress import Config, IngressController
lazy from minik8s.node.ingress.ingresses.nginx_configuration import ListenAddress


@click.command(
    epilog="""\b
Example:
  minik8s ingress --http-port 8080 --https-port 8443 --server 127.0.0.1:6444 \\
    --certificate-authority pki/ca.crt --client-certificate pki/ingress.crt --client-key pki/ingress.key
  curl -H 'Host: web.example' 127.0.0.1:8080"""
)
@client_flags
@leader_election_flags
@click.option(
    "--bind-address",
    default="127.0.0.1",
    callback=validate_ip_address,
    show_default=True,
    metavar="IP",
    help="IP address at which the ingress controller listens, and which it writes to the status of Ingresses.",
)
@click.option(
    "--http-port",
    type=PORT,
    default=80,
    show_default=True,
    help="Port for HTTP requests. Those for hosts with TLS are redirected to HTTPS. Ports below 1024 need root or the "
    "capability CAP_NET_BIND_SERVICE.",
)
@click.option(
    "--https-port",
    type=PORT,
    default=443,
    show_default=True,
    help="Port for HTTPS requests. Ports below 1024 need root or the capability CAP_NET_BIND_SERVICE.",
)
@click.option(
    "--redirect-port",
    type=PORT,
    help="Port in the URL of redirects to HTTPS, if clients reach --https-port through another port.  [default: "
    "--https-port]",
)
@click.option(
    "--extra-addresses",
    default="",
    metavar="IP:PORT[@INTERFACE],…",
    help="Further IPv4 addresses at which Ingresses are served. PORT is that of --http-port or --https-port. With "
    "INTERFACE, only clients behind that network interface, and on this machine, can connect.  [default: none]",
)
@click.option(
    "--gateway-cidr",
    default="",
    metavar="CIDR",
    help="Range of IPv4 addresses at which this machine can already listen, such as 127.0.253.0/24. Each Gateway gets "
    "one of them, at which its routes are served.  [default: Gateways are not served]",
)
@click.option(
    "--gateway-cidr-for-pods",
    default="",
    metavar="CIDR[@INTERFACE]",
    help="Range of the size of --gateway-cidr, to which nodes translate the addresses of Gateways. These are served "
    "there, too, in the network of this process. With INTERFACE, only clients behind that network interface can "
    "connect. Ignored without --gateway-cidr.  [default: none]",
)
@click.option(
    "--gate",
    type=click.Path(path_type=Path),
    help="Unix socket of the process that opens sockets in this machine's network for a rootless cluster. `minik8s "
    "up` creates it as NAME/run/gate.sock in the --data-dir of the cluster. Gateways are then served in both networks. "
    "Ignored without --gateway-cidr.  [default: they are served in the network of this process]",
)
@click.option(
    "--nginx",
    type=click.Path(exists=True, dir_okay=False),
    metavar="FILE",
    help="Program nginx, version 1.19.5 or newer, which serves Ingresses and the ports of Gateways if it supports "
    "their routes. It handles several times as many requests as the built-in proxy.  [default: the built-in proxy "
    "serves all ports]",
)
@click.option(
    "--source-addresses",
    default="",
    metavar="CIDR=IP[,CIDR=IP]",
    help="Address of this machine from which the controller connects to the endpoints in a range, such as that of "
    "all pods. `minik8s policy --ingress-controller` recognizes it by this address.  [default: the kernel chooses]",
)
@machine_route_flag("ingress")
@as_component_command
def command(
    leader_elect: bool,
    timing: LeaderElectionTiming,
    identity: str,
    bind_address: str,
    http_port: int,
    https_port: int,
    redirect_port: int | None,
    extra_addresses: str,
    gateway_cidr: str,
    gateway_cidr_for_pods: str,
    gate: Path | None,
    nginx: str | None,
    source_addresses: str,
    **server: Any,
) -> Component:
    """Run the ingress controller, which forwards HTTP and HTTPS requests to Services.

    It serves Ingresses whose IngressClass has `controller: minik8s.io/ingress-controller`. docs/reference/ingress.md
    lists the supported annotations of ingress-nginx. With --gateway-cidr, it also serves Gateways (docs/ingress.md).
    Several instances may run: all serve, and one updates statuses.
    """
    raise_open_files_limit()
    client = Client(build_grpc_transport(**server), field_manager="ingress-controller", component="ingress")
    if gateway_cidr:
        try:
            IPv4Network(gateway_cidr)
        except ValueError as error:
            raise click.BadParameter(str(error), param_hint="--gateway-cidr") from error
    sources = dict(_parse_source_address(text) for text in source_addresses.split(",") if text)
    extra = tuple(_parse_extra_address(text, (http_port, https_port)) for text in extra_addresses.split(",") if text)
    config = Config(
        ip=bind_address,
        http_port=http_port,
        https_port=https_port,
        redirect_port=redirect_port,
        gateway_cidr=gateway_cidr,
        gate=gate,
        inner_gateway_addresses=_inner_addresses(gateway_cidr, gateway_cidr_for_pods, has_gate=bool(gate)),
        nginx=nginx or "",
        sources=sources,
        extra_addresses=extra,
        machine=current_machine_route(),
    )
    clock = SystemClock()
    rng = ids.system_random()
    election = LeaderElection(client, "ingress-controller", identity=identity, clock=clock, rng=rng, timing=timing)
    return IngressController(config, client, clock=clock, rng=rng, election=election if leader_elect else None)


def _inner_addresses(gateway_cidr: str, for_pods: str, *, has_gate: bool) -> InnerAddresses:
    """Parses --gateway-cidr-for-pods. Raises BadParameter."""
    cidr, _, interface = for_pods.partition("@")
    try:
        network = IPv4Network(cidr) if cidr and gateway_cidr else None
        if network and network.prefixlen != IPv4Network(gateway_cidr).prefixlen:
            raise ValueError(f"{cidr} is not of the size of {gateway_cidr}")
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--gateway-cidr-for-pods") from error
    return InnerAddresses(network, interface, has_own_loopback=has_gate)


def _parse_extra_address(text: str, ports: tuple[int, int]) -> ListenAddress:
    """Parses an item of --extra-addresses. Raises BadParameter."""
    address, _, interface = text.partition("@")
    ip, _, port = address.partition(":")
    try:
        if port not in map(str, ports):
            raise ValueError("the port is neither --http-port nor --https-port")
        return ListenAddress(str(IPv4Address(ip)), int(port), interface)
    except ValueError as error:
        raise click.BadParameter(f"{text!r}: {error}", param_hint="--extra-addresses") from error


def _parse_source_address(text: str) -> tuple[IPv4Network | IPv6Network, str]:
    """Parses an item of --source-addresses. Raises BadParameter."""
    cidr, _, ip = text.partition("=")
    try:
        if ip_network(cidr).version != ip_address(ip).version:
            raise ValueError("their IP families differ")
    except ValueError as error:
        raise click.BadParameter(f"{text!r} is not CIDR=IP: {error}", param_hint="--source-addresses") from error
    return ip_network(cidr), ip
