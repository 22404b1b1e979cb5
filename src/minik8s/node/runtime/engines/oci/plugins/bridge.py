"""The CNI plugin `bridge`: connects pods to a network bridge on the node. DEL and CHECK are the same as in ptp.py."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from minik8s.api.documents import Document
from minik8s.node.runtime.engines.oci.cni import CniError
from minik8s.node.runtime.engines.oci.plugins import firewall, veth
from minik8s.node.runtime.engines.oci.plugins.protocol import PluginCall, PodAddress, check_version, parse_plugin_result

FIELDS = ("ipam", "ipMasq", "mtu", "bridge", "isGateway", "isDefaultGateway", "hairpinMode")
BRIDGE = "cni0"


def add(call: PluginCall) -> Document:
    """Handles ADD: connects a pod to the bridge. Raises CniError, OSError."""
    configuration = call.configuration
    version = check_version(configuration)
    answer = parse_plugin_result(call.manage_addresses(configuration))
    bridge = str(configuration.get("bridge") or BRIDGE)
    is_gateway = configuration.get("isGateway") or configuration.get("isDefaultGateway")
    if configuration.get("isDefaultGateway"):
        answer = replace(answer, routes=[*answer.routes, *map(_default_route, answer.addresses)])
    create, interfaces = veth.veth_pair_command(call, answer.addresses)
    _create_bridge(bridge, answer.addresses)
    if is_gateway:
        veth.enable_ip_forwarding(answer.addresses)
    plugged = veth.host_interface_name(call)
    hairpin = [f"link set {plugged} type bridge_slave hairpin on"] if configuration.get("hairpinMode") else []
    gateway = _gateway_address_commands(bridge, answer.addresses) if is_gateway else ()
    veth.run_ip_commands(
        [f"link set {bridge} up", *gateway, create, f"link set {plugged} master {bridge} up", *hairpin],
        cwd=Path(call.netns).parent,
    )
    own = [veth.add_address_command(str(each.own), call.interface) for each in answer.addresses]
    veth.run_ip_commands([*own, f"link set {call.interface} up", *veth.route_commands(call, answer)], call.netns)
    if configuration.get("ipMasq"):
        firewall.masquerade(call.owner, answer.addresses)
    switch = {"name": bridge, "mac": veth.read_mac_address(bridge)}
    dns = configuration.get("dns") or answer.dns
    return replace(answer, interfaces=[switch, *interfaces], dns=dns).render(version)


def _create_bridge(bridge: str, addresses: Sequence[PodAddress]) -> None:
    """Creates the bridge with a fixed MAC address, which would otherwise change with its pods. Raises CniError."""
    if not veth.interface_exists(bridge):
        try:
            veth.run_ip_commands(
                [f"link add {bridge} address {veth.derive_mac_address(addresses[0].gateway)} type bridge"]
            )
        except CniError:
            if not veth.interface_exists(bridge):  # created for another pod at the same time
                raise


def _default_route(address: PodAddress) -> Document:
    return {"dst": "0.0.0.0/0" if address.own.version == 4 else "::/0", "gw": address.gateway}


def _gateway_address_commands(bridge: str, addresses: Sequence[PodAddress]) -> Iterator[str]:
    for each in addresses:
        yield veth.add_address_command(f"{each.gateway}/{each.own.network.prefixlen}", bridge)
