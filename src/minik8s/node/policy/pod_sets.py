"""Keeps the addresses of the pods that selectors match in sets of nftables, so that a pod changes no rule. Pure."""

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.api.syntax.selectors import ParsedLabelSelector
from minik8s.kit.net.canonical_address import canonical_address
from minik8s.node.policy.allowed_traffic import Labels, pod_addresses
from minik8s.node.policy.table_changes import TableChanges, TableObject, TableObjects

ADDRESS_TYPES = {"ip": "ipv4_addr", "ip6": "ipv6_addr"}


class PodSet(msgspec.Struct, frozen=True, cache_hash=True):
    """The addresses of selected pods. With `port_name`, each address has the pod's number for that port."""

    namespaces: str | ParsedLabelSelector  # a name, or a selector of namespaces
    pods: ParsedLabelSelector
    node: str = ""  # "": pods of all nodes
    port_name: str = ""
    protocol: str = ""  # of the port

    def name(self) -> str:
        """Returns the name of the set in nftables."""
        return f"pods-{name_digest(self)}"


def name_digest(value: object) -> str:
    """Returns a short text that stands for a value in a name of nftables."""
    return hashlib.sha256(msgspec.json.encode(value)).hexdigest()[:24]


def family_of(address: str) -> str:
    """Returns the name that nftables has for the IP family of an address or network."""
    return "ip6" if ":" in address else "ip"


def addresses_in_families(pod: Pod, families: Collection[str]) -> list[str]:
    """Returns the addresses of a pod to which policies apply, in canonical form."""
    return [canonical_address(address) for address in pod_addresses(pod) if family_of(address) in families]


class PodSets:
    """Fills the sets that rules use. A change of a pod looks at no other pod."""

    def __init__(self, table: TableChanges, families: Collection[str]) -> None:
        self._table, self._families = table, families
        self._pods: dict[str, dict[str, Pod]] = {}  # by namespace and name
        self._namespaces: dict[str, Labels] = {}
        self._users: Counter[PodSet] = Counter()  # never 0
        # The sets in use, with their names. Those with a selector of namespaces are under None.
        self._by_namespace: dict[str | None, dict[PodSet, str]] = {}

    def set_pod(self, namespace: str, name: str, pod: Pod | None) -> None:
        """Adds or replaces a pod. None removes it."""
        pods = self._pods.setdefault(namespace, {})
        if pod:
            pods[name] = pod
        else:
            pods.pop(name, None)
        if not pods:
            del self._pods[namespace]
        for place in (namespace, None):
            for pod_set, set_name in self._by_namespace.get(place, {}).items():
                is_included = self._has_namespace(pod_set, namespace)
                elements = self._elements(pod_set, set_name, pod) if pod and is_included else {}
                self._table.set_objects((set_name, namespace, name), elements)

    def set_namespace(self, namespace: str, labels: Labels) -> None:
        """Sets the labels of a namespace."""
        selecting = self._by_namespace.get(None, {})
        before = {pod_set: self._has_namespace(pod_set, namespace) for pod_set in selecting}
        self._namespaces[namespace] = labels
        if not labels:
            del self._namespaces[namespace]
        for pod_set, set_name in selecting.items():
            if self._has_namespace(pod_set, namespace) != before[pod_set]:
                self._set_members(pod_set, set_name, namespace, are_included=not before[pod_set])

    def change_use(self, used: Iterable[PodSet], unused: Iterable[PodSet]) -> None:
        """Counts one more user for some sets, and one less for others. A set exists while it has users."""
        for pod_set in used:
            self._users[pod_set] += 1
            if self._users[pod_set] == 1:
                self._set_existence(pod_set, exists=True)
        for pod_set in unused:
            self._users[pod_set] -= 1
            if not self._users[pod_set]:
                del self._users[pod_set]
                self._set_existence(pod_set, exists=False)

    def _set_existence(self, pod_set: PodSet, *, exists: bool) -> None:
        set_name, place = pod_set.name(), pod_set.namespaces if isinstance(pod_set.namespaces, str) else None
        sets = self._by_namespace.setdefault(place, {})
        if exists:
            sets[pod_set] = set_name
        else:
            del sets[pod_set]
        if not sets:
            del self._by_namespace[place]
        port = " . inet_service" if pod_set.port_name else ""
        types = {TableObject("set", family, set_name): ADDRESS_TYPES[family] + port for family in self._families}
        self._table.set_objects(pod_set, types if exists else {})
        for namespace in self._pods if place is None else [place]:
            if self._has_namespace(pod_set, namespace):
                self._set_members(pod_set, set_name, namespace, are_included=exists)

    def _set_members(self, pod_set: PodSet, set_name: str, namespace: str, *, are_included: bool) -> None:
        for name, pod in self._pods.get(namespace, {}).items():
            if elements := self._elements(pod_set, set_name, pod):
                self._table.set_objects((set_name, namespace, name), elements if are_included else {})

    def _has_namespace(self, pod_set: PodSet, namespace: str) -> bool:
        if isinstance(pod_set.namespaces, str):
            return pod_set.namespaces == namespace
        return pod_set.namespaces.matches(self._namespaces.get(namespace, {}))

    def _elements(self, pod_set: PodSet, set_name: str, pod: Pod) -> TableObjects:
        """Returns the elements for a pod of one of the set's namespaces."""
        if not pod_set.pods.matches(pod.metadata.labels or {}) or pod_set.node not in ("", pod.spec.nodeName):
            return {}
        ports = [f" . {number}" for number in _port_numbers(pod, pod_set)] if pod_set.port_name else [""]
        return {
            TableObject("element", family_of(address), set_name, address + port): ""
            for address in addresses_in_families(pod, self._families)
            for port in ports
        }


def _port_numbers(pod: Pod, pod_set: PodSet) -> list[int]:
    return [
        port.containerPort
        for container in pod.spec.containers
        for port in container.ports or ()
        if port.name == pod_set.port_name and (port.protocol or "TCP") == pod_set.protocol
    ]
