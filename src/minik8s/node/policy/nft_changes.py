"""Renders for nftables only what a change of a pod, a policy or a namespace changes for one node. Pure.

    forward ─▶ egress  ─ by source ─────▶ egress-POD  ─▶ its policies' chains, which accept; else drop
    forward ─▶ ingress ─ by destination ▶ ingress-POD ─▶ likewise

Both have to accept. Traffic from the node itself to its pods is not forwarded, and so always allowed, as upstream.
IPv4 and IPv6 have a table each. A policy has chains while it selects a pod of the node.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.api.core_v1 import Pod
from minik8s.api.networking_v1 import NetworkPolicy
from minik8s.api.syntax.selectors import ParsedLabelSelector
from minik8s.node.policy.allowed_traffic import Labels, pod_addresses
from minik8s.node.policy.pod_sets import ADDRESS_TYPES, PodSet, PodSets, addresses_in_families, family_of, name_digest
from minik8s.node.policy.policy_rules import ENDS, accept_rules, directions_of, pod_selector_of
from minik8s.node.policy.table_changes import TABLE, TableChanges, TableObject

_NAME_MAX = 120


@dataclass(slots=True, eq=False)
class _KnownPolicy:
    """A policy, and its state on the node."""

    policy: NetworkPolicy
    selector: ParsedLabelSelector
    chains: dict[str, str]  # direction → name
    selected: int = 0  # the number of its pods on the node
    pod_sets: set[PodSet] = field(default_factory=set)  # that its chains use


@dataclass(slots=True, eq=False)
class _LocalPod:
    """A pod of the node, and the policies that select it."""

    labels: Labels
    addresses: list[str]
    policies: set[_KnownPolicy] = field(default_factory=set)


class IncrementalPolicyRenderer:
    """Returns the scripts that take the kernel from one state of the cluster to the next. Each must be loaded."""

    def __init__(self, node: str, dns_ip: str = "", *, has_ipv6: bool = False) -> None:
        """DNS queries to the Service `dns_ip`, if it is given, are always allowed."""
        self._node, self._dns_ip = node, dns_ip
        self._families = ("ip", "ip6") if has_ipv6 else ("ip",)
        self._table = TableChanges()
        self._pod_sets = PodSets(self._table, self._families)
        self._policies: dict[str, dict[str, _KnownPolicy]] = {}  # by namespace and name, as the next
        self._local_pods: dict[str, dict[str, _LocalPod]] = {}
        self._by_address: dict[str, set[_LocalPod]] = {}  # A new pod can have the address of one that is still known.

    @property
    def has_changes(self) -> bool:
        """Whether the tables may have changed since the last script."""
        return self._table.has_changes

    def set_namespace(self, namespace: str, labels: Labels) -> None:
        """Sets the labels of a namespace. A deleted one has none."""
        self._pod_sets.set_namespace(namespace, labels)

    def set_pod(self, namespace: str, name: str, pod: Pod | None) -> None:
        """Adds or replaces a pod. None removes it."""
        pod = pod if pod and pod_addresses(pod) else None
        self._pod_sets.set_pod(namespace, name, pod)
        local_pods = self._local_pods.setdefault(namespace, {})
        old = local_pods.pop(name, None)
        if pod and pod.spec.nodeName == self._node:
            local_pods[name] = self._add_local_pod(namespace, pod)
        if old:
            self._remove_local_pod(old)  # After the new one, so that policies keep their chains and sets.
        if not local_pods:
            del self._local_pods[namespace]

    def set_policy(self, namespace: str, name: str, policy: NetworkPolicy | None) -> None:
        """Adds or replaces a policy. None removes it."""
        policies, local_pods = self._policies.setdefault(namespace, {}), self._local_pods.get(namespace, {}).values()
        old, changed = policies.pop(name, None), list[_LocalPod]()
        if policy:
            # Names of policies may be longer than nftables allows for chains.
            suffix = f"{name_digest((namespace, name))}-{namespace}/{name}"
            chains = {direction: f"{direction.lower()}-{suffix}"[:_NAME_MAX] for direction in directions_of(policy)}
            new = policies[name] = _KnownPolicy(policy, pod_selector_of(policy), chains)
            for local in local_pods:
                if new.selector.matches(local.labels):
                    self._select(new, local)
                    changed.append(local)
        for local in local_pods:
            if old in local.policies:
                self._deselect(old, local)
                changed.append(local)
        for address in {address for local in changed for address in local.addresses}:
            self._update_pod_chains(address)
        if not policies:
            del self._policies[namespace]

    def render_whole_script(self) -> str:
        """Returns the input for `nft -f` that replaces the tables."""
        frames = [line for family in self._families for line in self._frame(family)]
        return "".join(f"{line}\n" for line in (*frames, *self._table.take_commands(is_empty=True)))

    def render_update_script(self) -> str:
        """Returns the input for `nft -f` with the changes since the last script; "" if there are none."""
        return "".join(f"{line}\n" for line in self._table.take_commands())

    def _add_local_pod(self, namespace: str, pod: Pod) -> _LocalPod:
        local = _LocalPod(pod.metadata.labels or {}, addresses_in_families(pod, self._families))
        for known in self._policies.get(namespace, {}).values():
            if known.selector.matches(local.labels):
                self._select(known, local)
        for address in local.addresses:
            self._by_address.setdefault(address, set()).add(local)
            self._update_pod_chains(address)
        return local

    def _remove_local_pod(self, local: _LocalPod) -> None:
        for known in list(local.policies):
            self._deselect(known, local)
        for address in set(local.addresses):
            self._by_address[address].remove(local)
            if not self._by_address[address]:
                del self._by_address[address]
            self._update_pod_chains(address)

    def _select(self, known: _KnownPolicy, local: _LocalPod) -> None:
        local.policies.add(known)
        known.selected += 1
        if known.selected == 1:
            self._update_policy_chains(known)

    def _deselect(self, known: _KnownPolicy, local: _LocalPod) -> None:
        local.policies.remove(known)
        known.selected -= 1
        if not known.selected:
            self._update_policy_chains(known)

    def _update_policy_chains(self, known: _KnownPolicy) -> None:
        chains, used = {}, set[PodSet]()
        for direction, chain in known.chains.items() if known.selected else ():
            rules = list(accept_rules(known.policy, direction, self._node))
            used.update(pod_set for rule in rules for pod_set in rule.pod_sets())
            for family in self._families:
                lines = filter(None, (rule.render(direction, family) for rule in rules))
                chains[TableObject("chain", family, chain)] = "\n".join(lines)
        self._table.set_objects(known, chains)
        self._pod_sets.change_use(used, known.pod_sets)
        known.pod_sets = used

    def _update_pod_chains(self, address: str) -> None:
        policies = {known for local in self._by_address.get(address, ()) for known in local.policies}
        objects, family = {}, family_of(address)
        for direction, (_, peer) in ENDS.items():
            if jumps := sorted({f"jump {known.chains[direction]}" for known in policies if direction in known.chains}):
                chain = f"{direction.lower()}-{address.replace(':', '_')}"  # nftables allows no colons in names.
                to_itself = f"{family} {peer} {address} accept"
                objects[TableObject("chain", family, chain)] = "\n".join([to_itself, *jumps, "drop"])
                objects[TableObject("element", family, f"{direction.lower()}-pods", address)] = f"goto {chain}"
        self._table.set_objects(address, objects)

    def _frame(self, family: str) -> Iterator[str]:
        table = f"{family} {TABLE}"
        yield from (f"add table {table}", f"delete table {table}", f"table {table} {{")
        for direction, (own, _) in ENDS.items():
            prefix = direction.lower()
            yield f"  map {prefix}-pods {{ type {ADDRESS_TYPES[family]} : verdict; }}"
            yield f"  chain {prefix} {{"
            yield "    type filter hook forward priority filter + 10;"
            yield "    ct state established,related accept;"
            if family == "ip6":
                yield "    icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, packet-too-big } accept;"
            if direction == "Egress" and self._dns_ip and family_of(self._dns_ip) == family:
                yield f"    ct original {family} daddr {self._dns_ip} accept;"
            yield f"    {family} {own} vmap @{prefix}-pods;"
            yield "  }"
        yield "}"
