"""Finds the NetworkPolicies that refuse a connection, and the part of their rules that does not match. Pure."""

from collections.abc import Sequence
from ipaddress import ip_address, ip_network

from minik8s.api.documents import Document, is_active, labels_of
from minik8s.api.syntax.selectors import format_label_selector, format_labels, label_selector_matches
from minik8s.why.cluster_objects import ClusterObjects, display_name, object_names
from minik8s.why.diagnosis import Diagnosis, unknown_diagnosis
from minik8s.why.label_selectors import find_nearly_selected_pods

POLICIES = "networkpolicies.networking.k8s.io"
_PEERS = {"Ingress": "from", "Egress": "to"}
_NAME = "kubernetes.io/metadata.name"
_CHANGE = "Change the rule, or add a NetworkPolicy that allows this connection."


def diagnose_policy(policy: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a NetworkPolicy has no effect, allows more than it seems to, or cuts its pods off."""
    subject, spec, selector = display_name(policy), policy["spec"], policy["spec"].get("podSelector") or {}
    pods = filter(is_active, objects.list_or_raise("pods", policy["metadata"]["namespace"]))
    if not (pod := next((pod for pod in pods if label_selector_matches(selector, labels_of(pod))), None)):
        near = (
            find_nearly_selected_pods(selector["matchLabels"], policy, objects) if selector.get("matchLabels") else None
        )
        why = f"{subject} has no effect: it selects no pod with {format_label_selector(selector)}"
        return Diagnosis(f"{why}; {near.text}" if near else why, advice="Correct its podSelector.")
    if pod["spec"].get("hostNetwork"):
        return Diagnosis(f"{subject} may have no effect: its pods have hostNetwork", advice="Remove hostNetwork.")
    for direction, field in _PEERS.items():
        if spec.get(direction.lower()) and direction not in spec["policyTypes"]:
            why = f"{subject}: its {direction.lower()} rules have no effect, because its policyTypes lack {direction}"
            return Diagnosis(why, advice=f"Add {direction} to its policyTypes.")
        for other in policies_of(pod, direction, objects) if direction in spec["policyTypes"] else ():
            if other != policy and not all(any(rule.values()) for rule in _rules([other], direction)):
                why = f"{subject} has no effect: the {display_name(other)} allows all {direction.lower()} of its pods"
                return Diagnosis(why, advice="Policies add up. Narrow the other one.")
        for rule in _rules([policy], direction):
            if {("namespaceSelector",), ("podSelector",)} <= {tuple(peer) for peer in rule.get(field) or ()}:
                state = f"{subject} allows each of these alone: {_peers_text([rule], direction, pod)}"
                return unknown_diagnosis(state, "To require both, write both selectors in one item of the list.")
    declared = [each for container in pod["spec"]["containers"] for each in container.get("ports") or ()]
    ports = [(each["containerPort"], each.get("protocol") or "TCP") for each in declared] or [(0, "TCP")]
    if effect := diagnose_name_lookups(pod, objects) or diagnose_admitted_clients(pod, ports, objects):
        return effect
    state = f"{subject} selects the pod {pod['metadata']['name']}"
    return unknown_diagnosis(state, "Check that the network plugin of the cluster enforces NetworkPolicies.")


def policies_of(pod: Document, direction: str, objects: ClusterObjects) -> list[Document]:
    """Returns the policies that restrict the Ingress or Egress of a pod."""
    return [
        policy
        for policy in objects.list_objects(POLICIES, pod["metadata"]["namespace"])
        if direction in policy["spec"]["policyTypes"]
        and label_selector_matches(policy["spec"].get("podSelector") or {}, labels_of(pod))
    ]


def diagnose_connection(client: Document, server: Document, port: int, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if policies refuse a TCP connection to a port of a pod. The port 0 stands for any."""
    for direction, own, peer in (("Egress", client, server), ("Ingress", server, client)):
        policies = policies_of(own, direction, objects)
        rules = _rules(policies, direction)
        to_peer = [rule for rule in rules if _admits_peer(rule, direction, peer, own, objects)]
        if not policies or any(_admits_port(rule, server, port, "TCP") for rule in to_peer):
            continue
        why = f"the NetworkPolicy {_names(policies)} allows "
        if to_peer:
            why += f"only the ports {_ports_text(to_peer)}, but the connection arrives at the pod's port {port}"
        elif rules:
            why += f"{direction.lower()} only {_PEERS[direction]} {_peers_text(rules, direction, own)}"
            why += f"; {_peer_text(peer, objects)}"
        else:
            why += f"no {direction.lower()} of the pod {own['metadata']['name']}"
        return Diagnosis(why, advice=_CHANGE)
    return None


def diagnose_name_lookups(pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if the policies of a pod refuse its DNS queries."""
    policies = policies_of(pod, "Egress", objects)
    system = _namespace_labels("kube-system", objects)
    for rule in _rules(policies, "Egress"):
        is_to_dns = not rule.get("to") or any(
            "ipBlock" in peer or label_selector_matches(peer.get("namespaceSelector"), system) for peer in rule["to"]
        )
        if (is_to_dns or pod["metadata"]["namespace"] == "kube-system") and _admits_port(rule, pod, 53, "UDP"):
            return None
    why = f"the NetworkPolicy {_names(policies)} restricts the pod's egress, and no rule allows DNS"
    advice = "Allow egress to the port 53, UDP and TCP, in the namespace kube-system."
    return Diagnosis(why, advice=advice) if policies else None


def diagnose_admitted_clients(
    pod: Document, ports: Sequence[tuple[int, str]], objects: ClusterObjects
) -> Diagnosis | None:
    """Returns whom the policies admit to these ports of a pod, if not everybody. To admit no pod is a problem."""
    policies = policies_of(pod, "Ingress", objects)
    rules, state = _rules(policies, "Ingress"), f"the NetworkPolicy {_names(policies)} admits"
    if policies and not rules:
        why = f"{state} no connection to its pod {pod['metadata']['name']}"
        return Diagnosis(why, advice="Add a NetworkPolicy that admits the clients.")
    usable = [rule for rule in rules if any(_admits_port(rule, pod, *port) for port in ports)]
    if rules and not usable:
        shown = ", ".join(f"{number}/{protocol}" for number, protocol in ports)
        why = f"{state} only the ports {_ports_text(rules)}, but connections arrive at the pods' port {shown}"
        return Diagnosis(why, advice="A NetworkPolicy names the ports of pods, not those of their Service.")
    if not policies or not all(rule.get("from") for rule in usable):
        return None
    state += f" only {_peers_text(usable, 'Ingress', pod)}"
    others = [each for each in objects.list_objects("pods") if is_active(each) and labels_of(each) != labels_of(pod)]
    peers = [peer for rule in usable for peer in rule["from"]]
    if not objects.is_readable("pods") or any(
        "ipBlock" in peer or any(_is_peer(peer, other, pod, objects) for other in others) for peer in peers
    ):
        return unknown_diagnosis(state, "Compare the rules with your client.")
    return Diagnosis(
        f"{state}, and there is no such client{_near_peer_text(peers[0], policies[0], objects)}", advice=_CHANGE
    )


def _near_peer_text(peer: Document, policy: Document, objects: ClusterObjects) -> str:
    if selector := peer.get("namespaceSelector"):
        if not any(label_selector_matches(selector, labels_of(each)) for each in objects.list_objects("namespaces")):
            return f": no namespace has these labels. Each has the label {_NAME}"
    elif labels := (peer.get("podSelector") or {}).get("matchLabels"):
        near = find_nearly_selected_pods(labels, policy, objects)
        return f": {near.text}" if near else ""
    return ""


def _rules(policies: Sequence[Document], direction: str) -> list[Document]:
    return [rule for policy in policies for rule in policy["spec"].get(direction.lower()) or ()]


def _admits_peer(rule: Document, direction: str, pod: Document, own: Document, objects: ClusterObjects) -> bool:
    peers = rule.get(_PEERS[direction])
    return not peers or any(_is_peer(peer, pod, own, objects) for peer in peers)


def _is_peer(peer: Document, pod: Document, own: Document, objects: ClusterObjects) -> bool:
    """Whether a peer in a policy for the pod `own` selects `pod`."""
    if block := peer.get("ipBlock"):
        address = (pod.get("status") or {}).get("podIP") or ""
        inside = [
            bool(address) and ip_address(address) in ip_network(cidr, strict=False)
            for cidr in (block["cidr"], *(block.get("except") or ()))
        ]
        return inside[0] and not any(inside[1:])
    namespace, selector = pod["metadata"]["namespace"], peer.get("namespaceSelector")
    if selector is None and namespace != own["metadata"]["namespace"]:
        return False
    is_in_namespace = selector is None or label_selector_matches(selector, _namespace_labels(namespace, objects))
    return is_in_namespace and label_selector_matches(peer.get("podSelector") or {}, labels_of(pod))


def _admits_port(rule: Document, server: Document, port: int, protocol: str) -> bool:
    declared = [each for container in server["spec"]["containers"] for each in container.get("ports") or ()]
    names = [each.get("name") for each in declared if each["containerPort"] == port]
    return not (port and rule.get("ports")) or any(
        each.get("protocol", "TCP") == protocol
        and (each.get("port", port) in (port, *names) or each.get("endPort", 0) >= port > each["port"])
        for each in rule["ports"]
    )


def _namespace_labels(name: str, objects: ClusterObjects) -> dict[str, str]:
    return {_NAME: name, **labels_of(objects.get("namespaces", name) or {})}


def _names(policies: Sequence[Document]) -> str:
    return ", ".join(object_names(policies))


def _ports_text(rules: Sequence[Document]) -> str:
    ports = (port for rule in rules for port in rule.get("ports") or ())
    return ", ".join(dict.fromkeys(f"{each.get('port', 'all')}/{each.get('protocol', 'TCP')}" for each in ports))


def _peers_text(rules: Sequence[Document], direction: str, own: Document) -> str:
    texts = []
    for peer in (peer for rule in rules for peer in rule.get(_PEERS[direction]) or ()):
        pods = f"pods with {format_label_selector(peer['podSelector'])}" if peer.get("podSelector") else "pods"
        if "ipBlock" in peer:
            texts.append(peer["ipBlock"]["cidr"])
        elif peer.get("namespaceSelector"):
            texts.append(f"{pods} in namespaces with {format_label_selector(peer['namespaceSelector'])}")
        else:
            texts.append(
                pods if "namespaceSelector" in peer else f"{pods} in the namespace {own['metadata']['namespace']}"
            )
    return " and ".join(dict.fromkeys(texts))


def _peer_text(pod: Document, objects: ClusterObjects) -> str:
    namespace = pod["metadata"]["namespace"]
    return (
        f"the pod {pod['metadata']['name']} has {format_labels(labels_of(pod))}, "
        f"and its namespace has {format_labels(_namespace_labels(namespace, objects))}"
    )
