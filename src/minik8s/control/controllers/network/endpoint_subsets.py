"""Keeps the addresses of a Service's pods in order, and renders those that fit into its Endpoints object. Pure."""

import heapq
import math
from collections.abc import Sequence
from itertools import islice
from typing import NamedTuple

import msgspec
from sortedcontainers import SortedList

from minik8s.api.core_v1 import Pod, Service
from minik8s.api.documents import Document
from minik8s.api.meta_v1 import is_terminating
from minik8s.control.controllers.network.pod_endpoints import endpoint_of, ip_families_of, ports_of

ADDRESSES_MAX = 1000
KINDS = ("addresses", "notReadyAddresses")

_Ports = tuple[bytes, ...]  # the ports of a pod, each as JSON
_AddressLists = dict[str, SortedList]  # the addresses of each of KINDS


class _Address(NamedTuple):
    """The address of a pod. Addresses are sorted by their first two fields."""

    ip: str
    uid: str
    name: str
    hostname: str
    node: str


class _Entry(NamedTuple):
    """The address of a pod, and the list in which it is kept."""

    ports: _Ports
    kind: str  # one of KINDS
    address: _Address


class _Subset(NamedTuple):
    """Ports, and the addresses of all groups of pods that have them."""

    ports: list[Document]
    groups: list[_AddressLists]


class ServiceAddresses:
    """The addresses of the pods of one Service, in its primary IP family. A change of a pod looks at no other pod."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self._family = ip_families_of(service)[0]
        self._entries: dict[str, _Entry | None] = {}  # by the pod's name; None: it has no address
        self._groups: dict[_Ports, _AddressLists] = {}  # of the pods with the same ports; never without an address

    @property
    def pod_count(self) -> int:
        """The number of pods, with and without an address."""
        return len(self._entries)

    def add(self, pod: Pod) -> None:
        """Adds a pod that the Service selects, or replaces the one of its name."""
        self.remove(pod.metadata.name)
        entry = self._entry_of(pod)
        self._entries[pod.metadata.name] = entry
        if entry:
            if entry.ports not in self._groups:
                self._groups[entry.ports] = {kind: SortedList() for kind in KINDS}
            self._groups[entry.ports][entry.kind].add(entry.address)

    def remove(self, name: str) -> None:
        """Removes a pod, if it is known."""
        if entry := self._entries.pop(name, None):
            group = self._groups[entry.ports]
            group[entry.kind].remove(entry.address)
            if not any(group.values()):
                del self._groups[entry.ports]

    def subsets(self, *, is_limited: bool = True) -> tuple[list[Document], bool]:
        """Returns the subsets, and whether addresses are left out. Ports with the same addresses share a subset."""
        subsets = self._join_ports()
        counts = [_count_addresses(subset) for subset in subsets]
        kept_counts = counts_within_limit(counts) if is_limited else counts
        documents = [self._subset_document(subset, kept) for subset, kept in zip(subsets, kept_counts, strict=True)]
        return documents, kept_counts != counts

    def _subset_document(self, subset: _Subset, counts: dict[str, int]) -> Document:
        """Renders a subset with so many of its first addresses of each kind."""
        document: Document = {"ports": subset.ports} if subset.ports else {}
        for kind in KINDS:
            if counts[kind]:
                addresses = heapq.merge(*(group[kind] for group in subset.groups))
                document[kind] = [self._address_document(address) for address in islice(addresses, counts[kind])]
        return document

    def _join_ports(self) -> list[_Subset]:
        """Returns one subset for all ports that the same groups of pods have."""
        groups_by_port: dict[bytes, list[_Ports]] = {}
        for group_key in self._groups:
            for port in dict.fromkeys(group_key):
                groups_by_port.setdefault(port, []).append(group_key)

        ports_by_groups: dict[tuple[_Ports, ...], list[Document]] = {}
        for port, group_keys in groups_by_port.items():
            ports = ports_by_groups.setdefault(tuple(group_keys), [])
            if document := {name: value for name, value in msgspec.json.decode(port).items() if value}:
                ports.append(document)

        subsets = [_Subset(ports, [self._groups[key] for key in keys]) for keys, ports in ports_by_groups.items()]
        return sorted(subsets, key=lambda subset: msgspec.json.encode(subset.ports))

    def _entry_of(self, pod: Pod) -> _Entry | None:
        service = self._service
        if is_terminating(pod) and not service.spec.publishNotReadyAddresses:
            return None
        if (endpoint := endpoint_of(service, pod, self._family)) is None:
            return None
        ports = ports_of(service, pod) if service.spec.ports else [{}]  # A headless Service may have no ports.
        kind = "addresses" if endpoint["conditions"]["ready"] else "notReadyAddresses"
        address = _Address(
            ip=endpoint["addresses"][0],
            uid=pod.metadata.uid,
            name=pod.metadata.name,
            hostname=endpoint.get("hostname", ""),
            node=endpoint.get("nodeName", ""),
        )
        return _Entry(tuple(map(msgspec.json.encode, ports)), kind, address)

    def _address_document(self, address: _Address) -> Document:
        namespace = self._service.metadata.namespace
        target = {"kind": "Pod", "namespace": namespace, "name": address.name, "uid": address.uid}
        document = {"ip": address.ip, "targetRef": target}
        if address.hostname:
            document["hostname"] = address.hostname
        if address.node:
            document["nodeName"] = address.node
        return document


def _count_addresses(subset: _Subset) -> dict[str, int]:
    return {kind: sum(len(group[kind]) for group in subset.groups) for kind in KINDS}


def counts_within_limit(counts: Sequence[dict[str, int]]) -> list[dict[str, int]]:
    """Returns how many addresses of each kind the subsets keep. Each keeps its share, ready addresses first."""
    kept_counts = [dict(subset_counts) for subset_counts in counts]
    room = ADDRESSES_MAX
    for kind in KINDS:
        total = sum(subset_counts[kind] for subset_counts in counts)
        if total > room:
            unassigned = room
            for kept in kept_counts:
                share = math.ceil(kept[kind] * room / total)
                kept[kind] = min(unassigned, share)
                unassigned -= kept[kind]
        room = max(0, room - total)
    return kept_counts
