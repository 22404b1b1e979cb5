"""Reads what NetworkPolicies refer to: the addresses of pods, their named ports, and the networks of ipBlocks. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Any

from minik8s.api.core_v1 import Pod
from minik8s.api.pod_phases import has_ended

Labels = Mapping[str, str]
Network = IPv4Network | IPv6Network

_MIRROR_ANNOTATION = "kubernetes.io/config.mirror"


def pod_addresses(pod: Pod) -> tuple[str, ...]:
    """Returns the pod's addresses; none for pods to which policies do not apply.

    Those are on their node's network, not started yet, or completed.
    """
    if pod.spec.hostNetwork or not pod.status or has_ended(pod):
        return ()
    addresses = [address.ip for address in pod.status.podIPs or ()] or [pod.status.podIP or ""]
    return tuple(address for address in addresses if address)


def static_pod_uid(pod: Pod) -> str:
    """Returns the uid by which the runtime knows the static pod of a mirror; "" for other pods."""
    return (pod.metadata.annotations or {}).get(_MIRROR_ANNOTATION, "")


def subtract_networks(cidr: str, exceptions: Sequence[str]) -> list[Network]:
    """Returns a network without its exceptions, as a list of networks."""
    remaining: list[Network] = [ip_network(cidr, strict=False)]
    for text in exceptions:
        hole = ip_network(text, strict=False)
        remaining = [part for network in remaining for part in _exclude_network(network, hole)]
    return sorted(remaining)  # All have the version of the first network.


def _exclude_network(network: Any, hole: Any) -> list[Network]:
    if network.version != hole.version:
        return [network]
    if network.subnet_of(hole):
        return []
    return list(network.address_exclude(hole)) if hole.subnet_of(network) else [network]


def named_port_numbers(pod: Pod, name: str, protocol: str) -> Iterator[int]:
    """Yields the numbers that a port's name has in the containers of a pod, and in its sidecars."""
    sidecars = [init for init in pod.spec.initContainers or () if init.restartPolicy == "Always"]
    for container in (*pod.spec.containers, *sidecars):
        for port in container.ports or ():
            if port.name == name and (port.protocol or "TCP") == protocol:
                yield port.containerPort
