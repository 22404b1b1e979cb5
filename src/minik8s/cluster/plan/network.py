"""The network namespaces of nodes that run containers: one for each node, and one with a switch between them.

    host  m8s-N ── switch ─┬─ eth0  node-0 ── pods
                           └─ eth0  node-1 ── pods

The host reaches nodes, pods and Services with routes only, without firewall rules. The switch has its own namespace, as
the host's firewall may filter bridges of the host (Docker drops unknown packets there). Pure, except
`write_node_cni_configs`: returns the `ip` commands for each namespace, which namespaces.py executes for the supervisor,
and the CNI configuration of pods.
"""

import json
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address
from pathlib import Path
from typing import Any

from minik8s.cluster.directory.cluster import INGRESS_HOST, Cluster
from minik8s.cluster.directory.record import INGRESS_LISTENERS
from minik8s.cluster.processes.namespaces import HOST, OUTSIDE, NetworkNamespace
from minik8s.kit.machine.routes import LINK_PREFIX
from minik8s.kit.net.own_address import MACHINE_HOST
lazy from minik8s.kit.netlink.nft_scripts import base_chain

SWITCH = "switch"
_NODE_TABLE = "ip minik8s-loopback"
_CLOSED_PORT = 1
_NAT_HOOKS = ("prerouting", "output")


def host_interface_name(cluster: Cluster) -> str:
    """Return the name of the host's network interface to the nodes."""
    return f"{LINK_PREFIX}{cluster.network}"


def ingress_source_ipv4(cluster_cidr: str) -> str:
    """Return the address from which the first machine's ingress controller connects to pods: that before `edge_ip`."""
    return str(IPv4Network(cluster_cidr)[-3])  # The last address is for broadcasts, and `edge_ip` is before that.


def first_machine_hosts(cluster_cidr: str) -> dict[str, str]:
    """Return the `fixed_hosts` of a cluster for a machine that has joined it. Both names have its `edge_ip`."""
    return dict.fromkeys((MACHINE_HOST, INGRESS_HOST), str(IPv4Network(cluster_cidr)[-2]))


def ingress_source_addresses(cluster: Cluster) -> dict[str, str]:
    """Return that address in each IP family, with the one that the other programs of the machine use."""
    addresses = {ingress_source_ipv4(cluster.cidr): cluster.edge_ip}
    if cluster.has_ipv6:
        addresses[_ingress_source_ipv6(cluster)] = cluster.edge_ipv6
    return addresses


def _ingress_source_ipv6(cluster: Cluster) -> str:
    return str(IPv6Address(cluster.edge_ipv6) - 1)


def plan_network_namespaces(cluster: Cluster) -> list[NetworkNamespace]:
    """Return the networks in the order in which they are set up."""
    if cluster.machine:
        # If this machine is a node, it uses the machine's network. `minik8s routes` creates the routes to the others.
        return [NetworkNamespace(name=HOST, settings={"net/ipv4/ip_forward": "1"})]
    links = {HOST: host_interface_name(cluster)} | dict.fromkeys(cluster.node_names, "eth0")
    commands = ["link add br0 type bridge", "link set br0 up"]
    # In a command, `{NAME}` stands for the namespace with that name.
    for owner, link in links.items():
        commands.append(f"link add {owner} type veth peer name {link} netns {{{owner}}}")
        commands.append(f"link set {owner} master br0 up")

    namespaces = [_egress_network_namespace(cluster)] if cluster.is_rootless else []
    namespaces.append(NetworkNamespace(name=SWITCH, commands=commands))
    namespaces += [_node_network_namespace(cluster, node) for node in cluster.node_names]
    namespaces.append(_host_network_namespace(cluster))
    return namespaces


def _node_network_namespace(cluster: Cluster, node: str) -> NetworkNamespace:
    settings = {
        # Packets that a node sends back where they came from are correct: its proxy has changed their address.
        "net/ipv4/conf/all/send_redirects": "0",
        "net/ipv4/conf/default/send_redirects": "0",
        "net/ipv4/ip_forward": "1",
    }
    if cluster.engine == "process":  # Root of a pod with hostNetwork has no capability in its node's network.
        settings["net/ipv4/ip_unprivileged_port_start"] = "0"
    commands = [
        "link set lo up",
        f"link set eth0 address {_node_mac(cluster, node)}",
        f"addr add {cluster.node_ip(node)}/24 dev eth0",
        "link set eth0 up",
        f"route add default via {cluster.host_ip}",
    ]
    commands += [_pod_route_command(cluster, other) for other in cluster.node_names if other != node]
    # With the source 127.0.0.1, the packets of a pod with hostNetwork could not leave the node.
    commands += [f"route add local {cidr} dev lo src {cluster.node_ip(node)}" for cidr in _loopback_ranges(cluster)]
    if cluster.has_ipv6:
        settings["net/ipv6/conf/all/forwarding"] = "1"
        commands += _node_ipv6_commands(cluster, node)
    rules = f"add table {_NODE_TABLE}\n{_node_loopback_rules(cluster, node)}{_dns_restart_rules(cluster)}"
    return NetworkNamespace(name=node, settings=settings, commands=commands, rules=rules)


def _node_mac(cluster: Cluster, node: str) -> str:
    """Return a fixed MAC address. Other nodes remember it, so they reach a node at once that leaves and comes back."""
    return "02:00:" + IPv4Address(cluster.node_ip(node)).packed.hex(":")


def _loopback_ranges(cluster: Cluster) -> list[str]:
    """Return the parts of 127/8 that appear in the status of objects, and which pods therefore send to their node."""
    ranges = [f"{cluster.ingress_ip}/32", cluster.gateway_cidr]
    if cluster.is_rootless:
        ranges.append(cluster.load_balancer_cidr)
    if cluster.service_cidr.startswith("127."):
        ranges.append(cluster.service_cidr)
    return ranges


def _node_loopback_rules(cluster: Cluster, node: str) -> str:
    """Return the rules for the packets to those ranges that the node's proxy has not sent to a Service.

    No packet keeps its address in 127/8, so neither the node nor the machine has to open its loopback to a link. The
    kernel would drop such a packet silently, while a closed port refuses it.
    """
    ingress_addresses = [cluster.ingress_address(usual_port) for usual_port in INGRESS_LISTENERS]
    ports = ", ".join(str(port) for _, port in ingress_addresses)
    ranges = ", ".join(_loopback_ranges(cluster))
    to_ingress = f"ip daddr {cluster.ingress_ip} tcp dport {{ {ports} }} dnat to {cluster.edge_ip}"
    to_gateways = f"ip daddr {cluster.gateway_cidr} dnat to ip daddr xor {_gateway_address_difference(cluster)}"
    refusal = f"ip daddr {{ {ranges} }} meta l4proto {{ tcp, udp }} dnat to {cluster.node_ip(node)}:{_CLOSED_PORT}"
    rules = [to_ingress, to_gateways, refusal]
    return "".join(base_chain(_NODE_TABLE, hook, f"nat hook {hook} priority -90", rules) for hook in _NAT_HOOKS)


def _dns_restart_rules(cluster: Cluster) -> str:
    """Return the rules that hide from pods that the port of the DNS server is closed while it restarts.

    Resolvers repeat a query that gets no response, but fail at once if it is refused.
    """
    refusal = f"ip saddr {cluster.host_ip} ct state related ct original ip daddr {cluster.dns_ip} drop"
    return base_chain(_NODE_TABLE, "dns-restart", "filter hook prerouting priority -150", [refusal])


def _gateway_address_difference(cluster: Cluster) -> IPv4Address:
    """Return the bits in which a Gateway's address differs from that at which it listens for pods."""
    own, for_pods = (int(IPv4Network(cidr)[0]) for cidr in (cluster.gateway_cidr, cluster.gateway_cidr_for_pods))
    return IPv4Address(own ^ for_pods)


def _host_network_namespace(cluster: Cluster) -> NetworkNamespace:
    link = host_interface_name(cluster)
    commands = [f"addr add {cluster.host_ip}/24 dev {link}", f"link set {link} up"]
    commands.append(f"addr add {ingress_source_ipv4(cluster.cidr)}/24 dev {link}")
    commands.append(f"route add local {cluster.gateway_cidr_for_pods} dev {link}")
    commands += [_pod_route_command(cluster, node) for node in cluster.node_names]
    if cluster.node_names:
        # Any node can forward to Services. Rules remain when a node's proxy stops, so one node is enough.
        first_node_ip = cluster.node_ip(cluster.node_names[0])
        for cidr in (cluster.service_cidr, cluster.load_balancer_cidr):
            if not IPv4Network(cidr).is_loopback:  # The proxy of this network listens at such addresses itself.
                commands.append(f"route add {cidr} via {first_node_ip}")
    if cluster.has_ipv6:
        commands += _host_ipv6_commands(cluster)
    # The pods of other machines are reached through this machine.
    settings = {"net/ipv4/ip_forward": "1"} if cluster.advertise_address or cluster.is_rootless else {}
    if cluster.is_rootless:
        settings["net/ipv4/ping_group_range"] = "0 0"  # for the programs of `minik8s run`
        inside, outside = egress_link_addresses(cluster)
        commands += ["link set lo up", f"addr add {inside}/30 dev {OUTSIDE}", f"link set {OUTSIDE} up"]
        commands += [f"route add default via {outside}"]
    return NetworkNamespace(name=HOST, settings=settings, commands=commands, stale_link=link)


def _node_ipv6_commands(cluster: Cluster, node: str) -> list[str]:
    """Return the commands that give a node its IPv6 address and routes."""
    others = [other for other in cluster.node_names if other != node]
    return [
        f"addr add {_node_ipv6(cluster, node)}/64 dev eth0 nodad",
        f"route add ::/0 via {cluster.edge_ipv6}",
        *(_ipv6_pod_route_command(cluster, other) for other in others),
    ]


def _host_ipv6_commands(cluster: Cluster) -> list[str]:
    """Return the commands with which this machine reaches the IPv6 addresses of nodes, pods and Services."""
    link = host_interface_name(cluster)
    commands = [f"addr add {cluster.edge_ipv6}/64 dev {link} nodad"]
    # The kernel does not choose a deprecated address for other programs.
    commands.append(f"addr add {_ingress_source_ipv6(cluster)}/64 dev {link} nodad preferred_lft 0")
    commands += [_ipv6_pod_route_command(cluster, node) for node in cluster.node_names]
    if cluster.node_names:
        first_node_ip = _node_ipv6(cluster, cluster.node_names[0])
        for dual_stack in (cluster.service_cidrs, cluster.load_balancer_cidrs):
            _, ipv6_cidr = dual_stack.split(",")
            commands.append(f"route add {ipv6_cidr} via {first_node_ip}")
    return commands


def _ipv6_pod_route_command(cluster: Cluster, node: str) -> str:
    _, ipv6_cidr = cluster.node_pod_cidrs(node).split(",")
    return f"route add {ipv6_cidr} via {_node_ipv6(cluster, node)}"


def _node_ipv6(cluster: Cluster, node: str) -> str:
    _, ipv6 = cluster.node_ips(node)
    return ipv6


def _egress_network_namespace(cluster: Cluster) -> NetworkNamespace:
    """Return the outside world of a rootless cluster: a network in which `minik8s egress` has all addresses."""
    inside, outside = egress_link_addresses(cluster)
    return NetworkNamespace(
        name=OUTSIDE,
        settings={"net/ipv4/icmp_echo_ignore_all": "1"},  # Otherwise every address would seem to respond.
        commands=[
            "link set lo up",
            f"link add {HOST} type veth peer name {OUTSIDE} netns {{{HOST}}}",
            f"addr add {outside}/30 dev {HOST}",
            f"link set {HOST} up",
            f"route add {cluster.cidr} via {inside}",
            "route add local default dev lo",
        ],
        rules=_egress_rules(cluster, outside),
    )


def _egress_rules(cluster: Cluster, outside: str) -> str:
    """Return the rules that redirect TCP, and the queries to the machine's name servers, to `minik8s egress`."""
    port = cluster.ports["egress"]
    # Runtimes pull from within this network. `redirect` would send their queries to 127.0.0.1, and the relay would
    # answer from another address.
    redirects = [
        f"ip daddr 127.0.0.1 tcp dport {cluster.ports['egress/health']} accept",
        f"ip daddr {outside} udp dport 53 dnat to {outside}:{port}",
        f"meta l4proto tcp redirect to :{port}",
    ]
    table = "ip minik8s"
    parts = [
        f"add table {table}\n",
        *(base_chain(table, hook, f"nat hook {hook} priority -100", redirects) for hook in _NAT_HOOKS),
    ]
    return "".join(parts)


def egress_link_addresses(cluster: Cluster) -> tuple[str, str]:
    """Return the two ends of the link to the outside: in the cluster's network, and outside."""
    prefix = _edge_prefix(cluster)
    return f"{prefix}.253.1", f"{prefix}.253.2"


def _edge_prefix(cluster: Cluster) -> str:
    """Return the first two bytes of the host's address: "10.43" for 10.43.255.254."""
    prefix, _, _ = cluster.host_ip.rpartition(".255.")
    return prefix


def _pod_route_command(cluster: Cluster, node: str) -> str:
    return f"route add {cluster.node_pod_cidr(node)} via {cluster.node_ip(node)}"


def write_node_cni_configs(cluster: Cluster, directory: Path) -> None:
    """Write the CNI configuration of each node's container runtime. Raises OSError."""
    for node in cluster.node_names:
        file = directory / "cni" / node / "minik8s.conflist"
        file.parent.mkdir(parents=True, exist_ok=True)
        state_directory = directory / "cni" / node / "addresses"
        config = pod_cni_config(cluster.node_pod_cidrs(node), state_directory, _loopback_ranges(cluster))
        file.write_text(json.dumps(config, indent=2))


def pod_cni_config(pod_cidrs: str, state: Path, loopback_ranges: Sequence[str] = ()) -> dict[str, Any]:
    """Return a CNI configuration list in which each pod has its own link to its node, which routes between them.

    So the node's firewall rules see the packets between pods, which a bridge would hide. `pod_cidrs` has a range for
    each IP family, separated by a comma. Pods also send the packets for `loopback_ranges` to their node.
    """
    cidrs = pod_cidrs.split(",")
    default_routes = ["::/0" if ":" in cidr else "0.0.0.0/0" for cidr in cidrs]
    ipam = {
        "type": "host-local",
        "dataDir": str(state),
        "ranges": [[{"subnet": cidr}] for cidr in cidrs],
        "routes": [{"dst": cidr} for cidr in (*default_routes, *loopback_ranges)],
    }
    host_ports = {"type": "portmap", "capabilities": {"portMappings": True}, "snat": True}
    return {"cniVersion": "1.0.0", "name": "minik8s", "plugins": [{"type": "ptp", "ipam": ipam}, host_ports]}
