"""Keeps the addresses of the pods that selectors match in sets of nftables, so that a pod changes no rule. Pure."""

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable, Iterator

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.api.syntax.selectors import ParsedLabelSelector
from minik8s.kit.net.canonical_address import canonical_address
from minik8s.node.policy.allowed_traffic import Labels, named_port_numbers, pod_addresses
from minik8s.node.policy.label_matching import ItemsByLabels, ItemsBySelector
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

    def has_namespace(self, name: str, labels: Labels) -> bool:
        """Returns whether the pods of a namespace can be in the set."""
        return self.namespaces == name if isinstance(self.namespaces, str) else self.namespaces.matches(labels)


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
        self._table = table
        self._families = families
        self._pods: dict[tuple[str, str], Pod] = {}  # by namespace and name
        self._pod_names: dict[str, ItemsByLabels[str]] = {}  # by namespace
        self._namespaces: dict[str, Labels] = {}
        self._users: Counter[PodSet] = Counter()  # never 0
        self._names: dict[PodSet, str] = {}  # of the sets in use
        # The same sets. Those with a selector of namespaces are under None.
        self._by_namespace: dict[str | None, ItemsBySelector[PodSet]] = {}
        self._selecting_namespaces: set[PodSet] = set()

    def set_pod(self, namespace: str, name: str, pod: Pod | None) -> None:
        """Adds or replaces a pod. None removes it."""
        names = self._pod_names.setdefault(namespace, ItemsByLabels())
        if old := self._pods.pop((namespace, name), None):
            names.remove(name)
        if pod:
            self._pods[namespace, name] = pod
            names.add(name, pod.metadata.labels or {})
        if not names.labels:
            del self._pod_names[namespace]
        for pod_set in {*self._sets_of(namespace, old), *self._sets_of(namespace, pod)}:
            set_name = self._names[pod_set]
            self._table.set_objects((set_name, namespace, name), self._elements(pod_set, set_name, pod) if pod else {})

    def _sets_of(self, namespace: str, pod: Pod | None) -> Iterator[PodSet]:
        """Yields the sets in use whose selectors match a pod of this namespace."""
        for scope in (namespace, None):
            if pod and (sets := self._by_namespace.get(scope)):
                matching = sets.matching(pod.metadata.labels or {})
                yield from (pod_set for pod_set in matching if self._has_namespace(pod_set, namespace))

    def set_namespace(self, namespace: str, labels: Labels) -> None:
        """Sets the labels of a namespace."""
        was_selected = {pod_set: self._has_namespace(pod_set, namespace) for pod_set in self._selecting_namespaces}
        self._namespaces[namespace] = labels
        if not labels:
            del self._namespaces[namespace]
        for pod_set in self._selecting_namespaces:
            if self._has_namespace(pod_set, namespace) != was_selected[pod_set]:
                self._set_members(pod_set, self._names[pod_set], namespace, are_included=not was_selected[pod_set])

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
        """Creates a set with its elements, or deletes it."""
        set_name = pod_set.name()
        scope = pod_set.namespaces if isinstance(pod_set.namespaces, str) else None
        sets = self._by_namespace.setdefault(scope, ItemsBySelector())
        if exists:
            self._names[pod_set] = set_name
            sets.add(pod_set, pod_set.pods)
            if scope is None:
                self._selecting_namespaces.add(pod_set)
        else:
            del self._names[pod_set]
            sets.remove(pod_set, pod_set.pods)
            self._selecting_namespaces.discard(pod_set)
        if not sets:
            del self._by_namespace[scope]

        port = " . inet_service" if pod_set.port_name else ""
        types = {TableObject("set", family, set_name): ADDRESS_TYPES[family] + port for family in self._families}
        self._table.set_objects(pod_set, types if exists else {})
        namespaces = self._pod_names if scope is None else [scope]
        for namespace in namespaces:
            if self._has_namespace(pod_set, namespace):
                self._set_members(pod_set, set_name, namespace, are_included=exists)

    def _set_members(self, pod_set: PodSet, set_name: str, namespace: str, *, are_included: bool) -> None:
        names = self._pod_names.get(namespace)
        if names is None:
            return
        for name in names.matching(pod_set.pods):
            if elements := self._elements(pod_set, set_name, self._pods[namespace, name]):
                self._table.set_objects((set_name, namespace, name), elements if are_included else {})

    def _has_namespace(self, pod_set: PodSet, namespace: str) -> bool:
        return pod_set.has_namespace(namespace, self._namespaces.get(namespace, {}))

    def _elements(self, pod_set: PodSet, set_name: str, pod: Pod) -> TableObjects:
        """Returns the elements for a pod of one of the set's namespaces."""
        if not pod_set.pods.matches(pod.metadata.labels or {}) or pod_set.node not in ("", pod.spec.nodeName):
            return {}
        numbers = named_port_numbers(pod, pod_set.port_name, pod_set.protocol)
        # An element is "10.244.0.5", or "10.244.0.5 . 8080" in a set with ports.
        ports = [f" . {number}" for number in numbers] if pod_set.port_name else [""]
        return {
            TableObject("element", family_of(address), set_name, address + port): ""
            for address in addresses_in_families(pod, self._families)
            for port in ports
        }
