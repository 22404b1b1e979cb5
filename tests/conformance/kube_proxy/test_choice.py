"""The proxy chooses the same endpoints as kube-proxy, whose answers record.py has written down."""

import json
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import Node, Service
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.packet_rules import PacketSource, packet_rules
from minik8s.node.proxy.rules import HEALTH, FrontendRule, RuleRenderer, ServiceFrontend
from minik8s.node.proxy.traffic_policy import node_sets_for_single_node
from tests.conformance.kube_proxy.services import NODE, NODE_IPS, UDP_TARGET_PORT, Case, Document, generate

ANSWERS = Path(__file__).with_name("answers.jsonl")
CLIENTS = {
    "new": {PacketSource.ALL, PacketSource.NOT_PODS},
    "pod": {PacketSource.ALL, PacketSource.PODS},
    "node": {PacketSource.ALL, PacketSource.NOT_PODS, PacketSource.NODE},
}


def new_endpoints(rule: FrontendRule, client: str) -> list[str]:
    if rule.is_forwarded and client == "new":
        return []  # As the design page says, we forward to other nodes what kube-proxy drops.
    rules = (each for each in packet_rules(rule) if each.source in CLIENTS[client] and each.endpoints is not None)
    return sorted(map(str, next(rules).endpoints))


def kept_flows(case: Case, frontend: ServiceFrontend, rule: FrontendRule, answer: Document) -> tuple[set, set]:
    """Returns the pods whose flows we keep, and those of kube-proxy but for the differences on the design page."""
    pods = {pod for *address, pod in case.udp_flows() if address == [frontend.ip, frontend.port]}
    ours = {pod for pod in pods if rule.keeps_flows_to(ServiceEndpoint(pod, UDP_TARGET_PORT))}
    slices = [each for each in case.slices if each["addressType"] != "FQDN" and each["ports"][1]["protocol"] == "UDP"]
    endpoints = [endpoint for each in slices for endpoint in each["endpoints"] if endpoint["addresses"][0] in pods]
    is_served = any(endpoint["conditions"]["serving"] is not False for endpoint in endpoints)
    new = {*answer["new"], *answer.get("pod", ())}
    get_new_flows = {pod for pod in pods if str(ServiceEndpoint(pod, UDP_TARGET_PORT)) in new}
    return ours, get_new_flows.union(answer["kept"] if is_served or frontend.ip not in NODE_IPS.values() else ())


def differences(case: Case, answer: Document) -> list[str]:
    host = node_sets_for_single_node([msgspec.convert(NODE, Node)], "n1")
    service, slices = msgspec.convert(case.service, Service), msgspec.convert(case.slices, list[EndpointSlice])
    rules = RuleRenderer().render([service], slices, host)
    compared = []
    for frontend in (ServiceFrontend(*each) for each in case.frontends()):
        rule, theirs = rules.get(frontend), answer[str(frontend)]
        for client in CLIENTS:
            ours = new_endpoints(rule, client) if rule else []
            compared.append((f"{frontend} {client}", ours, theirs.get(client, theirs["new"])))
        if rule and frontend.protocol == "UDP":
            compared.append((f"{frontend} kept", *kept_flows(case, frontend, rule, theirs)))
    # kube-proxy also counts endpoints without any port of the Service, and so attracts connections that it drops.
    ports = {(port.name, port.protocol) for port in service.spec.ports}
    has_useless_slice = any(ports.isdisjoint((port.name, port.protocol) for port in each.ports) for each in slices)
    for frontend, rule in rules.items():
        if frontend.protocol == HEALTH and str(frontend) in answer and not has_useless_slice:
            compared.append((str(frontend), len({each.ip for each in rule.endpoints}), answer[str(frontend)]))
    name = service.metadata.name
    return [f"{name} {what}: {ours}, but kube-proxy {theirs}" for what, ours, theirs in compared if ours != theirs]


def test_generated_services_get_the_endpoints_that_kube_proxy_chose():
    _, *answers = map(json.loads, ANSWERS.read_text().splitlines())
    assert len(answers) >= 100
    cases = zip(generate(len(answers)), answers, strict=True)
    assert [difference for case, answer in cases for difference in differences(case, answer)] == []
