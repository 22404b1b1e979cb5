"""Finds the NetworkPolicies that refuse a connection, and the part of their rules that does not match. Pure."""

from collections.abc import Sequence
from ipaddress import ip_address, ip_network
from itertools import product

from minik8s.api.cluster_dns import DNS_NAMESPACE, DNS_POD_LABELS, DNS_QUERY_PORT, DNS_SERVICE
from minik8s.api.documents import Document, all_items, is_active, labels_of, name_of, namespace_of, status_of
from minik8s.api.ingress_controller import PEER_LABELS, PEER_NAMESPACE
from minik8s.api.syntax.selectors import format_label_selector, format_labels, label_selector_matches
from minik8s.tools.why.answers.diagnosis import Diagnosis, Level, healthy_diagnosis, hint_diagnosis
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, display_name, object_names
from minik8s.tools.why.objects.label_selectors import find_nearly_selected_pods, selected_workload_at_zero
from minik8s.tools.why.references.images import runs_in_minik8s

POLICIES = "networkpolicies.networking.k8s.io"
_INGRESS_CONTROLLER: Document = {"metadata": {"namespace": PEER_NAMESPACE, "labels": PEER_LABELS}}
_WITHOUT_NAMED_PORTS: Document = {"spec": {"containers": []}}
_PEERS = {"Ingress": "from", "Egress": "to"}
_NAME = "kubernetes.io/metadata.name"
_CHANGE = "Change the rule, or add a NetworkPolicy that allows this connection."


def diagnose_policy(policy: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a NetworkPolicy selects no pod, or whom it admits."""
    subject = display_name(policy)
    selector = policy["spec"].get("podSelector") or {}
    pods = filter(is_active, objects.list_or_raise("pods", namespace_of(policy)))
    pod = next((pod for pod in pods if label_selector_matches(selector, labels_of(pod))), None)
    if pod is None and (idle := selected_workload_at_zero(selector, namespace_of(policy), objects)):
        why = f"{subject} selects no pod: {display_name(idle)} is scaled to 0"
        return Diagnosis(why, advice="It applies as soon as there are pods.", level=Level.NOTE)
    if pod is None:
        why = f"{subject} has no effect: it selects no pod with {format_label_selector(selector)}"
        labels = selector.get("matchLabels")
        near = find_nearly_selected_pods(labels, policy, objects) if labels else None
        return hint_diagnosis(f"{why}; {near.text}" if near else why, advice="Correct its podSelector.")
    declared = all_items(pod["spec"]["containers"], "ports")
    ports = [(port["containerPort"], port.get("protocol") or "TCP") for port in declared] or [(0, "TCP")]
    if effect := diagnose_name_lookups(pod, objects) or diagnose_admitted_clients(pod, ports, objects):
        return effect.with_level(max(effect.level, Level.HINT))
    return healthy_diagnosis(f"{subject} selects the pod {name_of(pod)}", "its rules, but not that they are enforced")


def policies_of(pod: Document, direction: str, objects: ClusterObjects) -> list[Document]:
    """Returns the policies that restrict the Ingress or Egress of a pod."""
    return [
        policy
        for policy in objects.list_objects(POLICIES, namespace_of(pod))
        if direction in policy["spec"]["policyTypes"]
        and label_selector_matches(policy["spec"].get("podSelector") or {}, labels_of(pod))
    ]


def diagnose_connection(client: Document, server: Document, port: int, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if policies refuse a TCP connection to a port of a pod. The port 0 stands for any."""
    for direction, restricted, peer in (("Egress", client, server), ("Ingress", server, client)):
        policies = policies_of(restricted, direction, objects)
        rules = _rules(policies, direction)
        to_peer = [rule for rule in rules if _admits_peer(rule, direction, peer, restricted, objects)]
        if not policies or any(_admits_any_port(rule, server, [(port, "TCP")]) for rule in to_peer):
            continue
        why = f"the NetworkPolicy {_names(policies)} allows "
        if to_peer:
            why += f"only the ports {_ports_text(to_peer)}, but the connection arrives at the pod's port {port}"
        elif rules:
            why += f"{direction.lower()} only {_PEERS[direction]} {_peers_text(rules, direction, restricted)}"
            why += f"; {_peer_text(peer, objects)}"
        else:
            why += f"no {direction.lower()} of the pod {name_of(restricted)}"
        return Diagnosis(why, advice=_CHANGE)
    return None


def diagnose_ingress_controller_access(pod: Document, port: int, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if policies keep the ingress controller of minik8s from a TCP port of a pod."""
    policies = policies_of(pod, "Ingress", objects)
    rules = [rule for rule in _rules(policies, "Ingress") if _admits_any_port(rule, pod, [(port, "TCP")])]
    has_addresses = any("ipBlock" in peer for peer in all_items(rules, "from"))  # The controller's is not known.
    if not policies or has_addresses:
        return None
    if any(_admits_peer(rule, "Ingress", _INGRESS_CONTROLLER, pod, objects) for rule in rules):
        return None
    why = f"the NetworkPolicy {_names(policies)} does not admit the ingress controller to the pod {name_of(pod)}"
    return Diagnosis(why, advice=f"Admit the pod's port {port} from the namespace with {_NAME}={PEER_NAMESPACE}.")


def diagnose_name_lookups(pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if the policies of a pod refuse its DNS queries."""
    policies = policies_of(pod, "Egress", objects)
    if not policies or pod["spec"].get("hostNetwork"):
        return None
    if any(_admits_dns(rule, pod, objects) for rule in _rules(policies, "Egress")):
        return None
    why = f"the NetworkPolicy {_names(policies)} restricts the pod's egress, and no rule allows DNS"
    return Diagnosis(why, advice="Allow egress to the port 53, UDP and TCP, in the namespace kube-system.")


def diagnose_admitted_clients(
    pod: Document, ports: Sequence[tuple[int, str]], objects: ClusterObjects
) -> Diagnosis | None:
    """Returns whom the policies admit to these ports of a pod, if not everybody."""
    policies = policies_of(pod, "Ingress", objects)
    if not policies:
        return None
    state = f"the NetworkPolicy {_names(policies)} admits"
    rules = _rules(policies, "Ingress")
    if not rules:
        why = f"{state} no connection to its pod {name_of(pod)}"
        return hint_diagnosis(why, advice="Add a NetworkPolicy that admits the clients.")
    usable = [rule for rule in rules if _admits_any_port(rule, pod, ports)]
    if not usable:
        ports_text = ", ".join(f"{number}/{protocol}" for number, protocol in ports)
        why = f"{state} only the ports {_ports_text(rules)}, but connections arrive at the pods' port {ports_text}"
        return hint_diagnosis(why, advice="A NetworkPolicy names the ports of pods, not those of their Service.")
    if not all(rule.get("from") for rule in usable):
        return None
    state += f" only {_peers_text(usable, 'Ingress', pod)}"
    return Diagnosis(state, advice="Compare the rules with your client.", level=Level.NOTE)


def _rules(policies: Sequence[Document], direction: str) -> list[Document]:
    return all_items([policy["spec"] for policy in policies], direction.lower())


def _admits_peer(rule: Document, direction: str, pod: Document, restricted: Document, objects: ClusterObjects) -> bool:
    peers = rule.get(_PEERS[direction])
    return not peers or any(_is_peer(peer, pod, restricted, objects) for peer in peers)


def _is_peer(peer: Document, pod: Document, restricted: Document, objects: ClusterObjects) -> bool:
    """Whether a peer in a policy for the pod `restricted` selects `pod`."""
    if block := peer.get("ipBlock"):
        return _block_contains(block, status_of(pod).get("podIP"))
    selector = peer.get("namespaceSelector")
    if selector is None:
        is_in_namespace = namespace_of(pod) == namespace_of(restricted)
    else:
        is_in_namespace = label_selector_matches(selector, _namespace_labels(namespace_of(pod), objects))
    return is_in_namespace and label_selector_matches(peer.get("podSelector") or {}, labels_of(pod))


def _admits_dns(rule: Document, pod: Document, objects: ClusterObjects) -> bool:
    """Whether a rule lets a pod reach its name servers. What is not known about these counts in favour of the rule."""
    server = _usual_dns_pod(beside=pod)
    has_port = _admits_any_port(rule, server, [(DNS_QUERY_PORT.number, DNS_QUERY_PORT.protocol)])
    if has_port and _admits_peer(rule, "Egress", server, pod, objects):
        return True
    if _uses_built_in_dns(pod, objects):
        return _admits_dns_endpoint(rule, pod, objects)
    return has_port and any(_may_be_name_server(peer, pod, objects) for peer in rule["to"])


def _usual_dns_pod(*, beside: Document) -> Document:
    """Returns a pod of CoreDNS. It borrows the address of another pod, because no object shows the pod network."""
    port = {"name": DNS_QUERY_PORT.name, "containerPort": DNS_QUERY_PORT.number}
    return {
        "metadata": {"namespace": DNS_NAMESPACE, "labels": DNS_POD_LABELS},
        "spec": {"containers": [{"ports": [port]}]},
        "status": {"podIP": status_of(beside).get("podIP")},
    }


def _uses_built_in_dns(pod: Document, objects: ClusterObjects) -> bool:
    """Whether a pod has been started by minik8s, and asks only the DNS server of minik8s."""
    spec = pod["spec"]
    has_own_servers = spec.get("dnsPolicy") == "Default" or (spec.get("dnsConfig") or {}).get("nameservers")
    if has_own_servers or not status_of(pod).get("podIP") or not runs_in_minik8s(pod, objects):
        return False
    service = objects.get("services", DNS_SERVICE, DNS_NAMESPACE)
    return service is not None and not service["spec"].get("selector")


def _admits_dns_endpoint(rule: Document, pod: Document, objects: ClusterObjects) -> bool:
    """Whether a rule admits the real address and port of the built-in DNS server."""
    endpoint_slice = objects.get("endpointslices.discovery.k8s.io", DNS_SERVICE, DNS_NAMESPACE) or {}
    addresses = all_items(endpoint_slice.get("endpoints") or (), "addresses")
    ports = [(port.get("port", 0), "UDP") for port in endpoint_slice.get("ports") or () if port["protocol"] == "UDP"]
    if not _admits_any_port(rule, _WITHOUT_NAMED_PORTS, ports):
        return False
    peers = rule.get("to")
    if not peers:
        return True
    blocks = [peer["ipBlock"] for peer in peers if "ipBlock" in peer]
    return any(_block_contains(block, address) for block, address in product(blocks, addresses))


def _may_be_name_server(peer: Document, pod: Document, objects: ClusterObjects) -> bool:
    """Other clusters can have name servers at any address, and give their pods other labels."""
    if "ipBlock" in peer:
        return True
    whole_namespace: Document = peer | {"podSelector": {}}
    return _is_peer(whole_namespace, _usual_dns_pod(beside=pod), pod, objects)


def _block_contains(block: Document, address: str | None) -> bool:
    if not address or ip_address(address) not in ip_network(block["cidr"], strict=False):
        return False
    exceptions = block.get("except") or ()
    return not any(ip_address(address) in ip_network(cidr, strict=False) for cidr in exceptions)


def _admits_any_port(rule: Document, server: Document, ports: Sequence[tuple[int, str]]) -> bool:
    """Whether a rule admits one of these numbers and protocols, also by a name that `server` has for it."""
    declared = all_items(server["spec"]["containers"], "ports")
    for number, protocol in ports:
        if not number or not rule.get("ports"):
            return True
        names = [port.get("name") for port in declared if port["containerPort"] == number]
        for allowed in rule["ports"]:
            first = allowed.get("port", number)
            is_covered = first in (number, *names) or allowed.get("endPort", 0) >= number > first
            if is_covered and allowed.get("protocol", "TCP") == protocol:
                return True
    return False


def _namespace_labels(name: str, objects: ClusterObjects) -> dict[str, str]:
    return {_NAME: name, **labels_of(objects.get("namespaces", name) or {})}


def _names(policies: Sequence[Document]) -> str:
    return ", ".join(object_names(policies))


def _ports_text(rules: Sequence[Document]) -> str:
    texts = [f"{port.get('port', 'all')}/{port.get('protocol', 'TCP')}" for port in all_items(rules, "ports")]
    return ", ".join(dict.fromkeys(texts))


def _peers_text(rules: Sequence[Document], direction: str, restricted: Document) -> str:
    texts = []
    for peer in all_items(rules, _PEERS[direction]):
        pods = f"pods with {format_label_selector(peer['podSelector'])}" if peer.get("podSelector") else "pods"
        if "ipBlock" in peer:
            texts.append(peer["ipBlock"]["cidr"])
        elif peer.get("namespaceSelector"):
            texts.append(f"{pods} in namespaces with {format_label_selector(peer['namespaceSelector'])}")
        elif "namespaceSelector" in peer:
            texts.append(pods)
        else:
            texts.append(f"{pods} in the namespace {namespace_of(restricted)}")
    return " and ".join(dict.fromkeys(texts))


def _peer_text(pod: Document, objects: ClusterObjects) -> str:
    of_namespace = format_labels(_namespace_labels(namespace_of(pod), objects))
    return f"the pod {name_of(pod)} has {format_labels(labels_of(pod))}, and its namespace has {of_namespace}"
