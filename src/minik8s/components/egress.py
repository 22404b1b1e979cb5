"""`minik8s egress`: forwards outgoing connections of a rootless cluster to the network of this machine."""

from collections.abc import Mapping
from ipaddress import IPv4Address
from pathlib import Path

import click

from minik8s.components.options.component import as_component_command
from minik8s.components.options.option_types import PORT
from minik8s.kit.process.live_flags import follow_flags
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.process.run import Component
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.kit.rootless.socket_broker import SocketBroker
lazy from minik8s.node.proxy.egress import EgressRelay
lazy from minik8s.node.proxy.machine_address import MachineAddress


@click.command(
    epilog="""\b
Example:
  minik8s egress --gate run/gate.sock --port 7070"""
)
@click.option(
    "--gate",
    required=True,
    type=click.Path(path_type=Path),
    help="Unix socket of the process that opens sockets in this machine's network for a rootless cluster. `minik8s "
    "up` creates it as NAME/run/gate.sock in the --data-dir of the cluster.",
)
@click.option(
    "--port",
    required=True,
    type=PORT,
    help="TCP and UDP port at which this process receives outgoing connections and DNS queries. The nftables rules in "
    "the cluster's network, which `minik8s up` creates, must redirect them to this port.",
)
# These have no effect. The records of clusters may have them as extra configuration.
@click.option("--way", hidden=True, expose_value=False)
@click.option("--link-cidr", hidden=True, expose_value=False)
@click.option(
    "--machine-address",
    type=IPv4Address,
    metavar="IP",
    help="IPv4 address that stands for this machine in the cluster. It leads to the servers that do not only listen on "
    "loopback.  [default: none]",
)
@click.option(
    "--open-ports",
    default="",
    metavar="PORT,…",
    help="TCP ports at which --machine-address leads to this machine's 127.0.0.1.  [default: none]",
)
@click.option(
    "--nameserver",
    type=IPv4Address,
    metavar="IP",
    help="IPv4 address whose port 53 leads to this machine's name servers.  [default: none]",
)
@click.option(
    "--cluster-link",
    default="",
    metavar="INTERFACE",
    help="Network interface with --machine-address, by which the cluster's connections arrive. They are accepted or "
    "refused as by their destinations. Ignored without --machine-address.  [default: all are accepted at first]",
)
@as_component_command
def command(
    gate: Path,
    port: int,
    machine_address: IPv4Address | None,
    open_ports: str,
    nameserver: IPv4Address | None,
    cluster_link: str,
) -> Component:
    """Forward outgoing connections and DNS queries of a rootless cluster to this machine's network."""
    raise_open_files_limit()
    ports = _parse_ports(open_ports)

    def set_open_ports(flags: Mapping[str, str]) -> None:
        ports[:] = _parse_ports(flags["open-ports"])

    follow_flags("egress", set_open_ports)
    machine = MachineAddress(str(machine_address or ""), ports)
    return EgressRelay(
        port,
        SocketBroker(gate),
        clock=SystemClock(),
        machine=machine,
        nameserver=str(nameserver or ""),
        link=cluster_link,
    )


def _parse_ports(text: str) -> list[int]:
    return [PORT(port) for port in text.split(",") if port]
