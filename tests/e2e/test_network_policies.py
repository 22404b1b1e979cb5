"""Without root, the engines `process` and `oci` block the same connections, and those that the policies name."""

import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from minik8s.cluster.clients.cluster_network import connect_in
from minik8s.cluster.clients.health import health_port
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.kit.rootless.namespace_sockets import NamespaceSockets
from minik8s.node.policy.policy import LOADED_REVISION
from tests.e2e.harness import Cluster
from tests.e2e.network_policy_cases import CASES, Case, Probe, into, namespaces, out_of, pods, ports
from tests.e2e.rootless_cluster import Rootless
from tests.helpers.waiting import wait_until

_MISSING = [program for program in ("runc", "newuidmap") if not shutil.which(program)]

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("kubectl_or_skip"),
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(bool(_MISSING), reason=f"needs what scripts/setup installs (missing: {_MISSING})"),
]

PODS = [f"{namespace}/{name}" for namespace in "xyz" for name in "abc"]
_RESOURCES = {"NetworkPolicy": "networkpolicies", "Namespace": "namespaces", "Pod": "pods"}
PORTS = [(80, "TCP"), (81, "TCP"), (80, "UDP")]
Target = tuple[str, int, str, bool]  # the address, the port, the protocol, and whether it should answer

_SERVER = """
import select, socket, sys
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 80))
servers = [udp, *(socket.create_server(("", port), backlog=256) for port in (80, 81))]
while True:
    for server in select.select(servers, [], [])[0]:
        try:
            if server is udp:
                udp.sendto(sys.argv[1].encode(), udp.recvfrom(9)[1])
            else:
                with server.accept()[0] as client:
                    client.send(sys.argv[1].encode())
        except OSError:
            pass
"""
# Reads lists of targets, and prints for each who has answered: "" if nobody, and "open" if only a handshake succeeded.
# It waits long for those that are expected to answer, so that a busy machine does not make them look blocked.
# Each datagram socket gets a new port. With one of an earlier case, it would continue a flow that was allowed then.
_CLIENT = """
import itertools, json, select, socket, sys, time
unused_ports = itertools.count(40000)
QUERY = bytes.fromhex("0001 0100 0001 0000 0000 0000 096c6f63616c686f737400 0001 0001")
for line in sys.stdin:
    clients, expected, answers = [], set(), {}
    for ip, port, protocol, is_expected in json.loads(line):
        clients.append(client := socket.socket(type=socket.SOCK_STREAM if protocol == "TCP" else socket.SOCK_DGRAM))
        client.setblocking(False)
        if protocol == "UDP":
            client.bind(("", next(unused_ports)))
        client.connect_ex((ip, port))
        if is_expected:
            expected.add(client)
    start = end = next_query = time.monotonic()
    while left := [client for client in clients if client not in answers]:
        now = time.monotonic()
        if now < start + 30 and expected - answers.keys() or end == start:
            end = now + 0.3
        if now > end:
            break
        is_due, next_query = (True, now + 2) if now >= next_query else (False, next_query)
        for client in left if is_due else select.select(left, [], [], 0.05)[0]:
            try:
                if not is_due:
                    answers[client] = client.recv(3).decode("latin-1") or "open"
                elif client.type == socket.SOCK_DGRAM:
                    client.send(QUERY)
            except OSError as error:
                answers[client] = type(error).__name__
    for client in left:
        is_open = client.type == socket.SOCK_STREAM and select.select([], [client], [], 0)[1]
        answers[client] = "open" if is_open else ""
    print(json.dumps([answers[client] for client in clients]), flush=True)
    for client in clients:
        client.close()
"""


class NinePods:
    """The pods of network_policy_cases.py, each with a Service and a client that is steered through `kubectl exec`."""

    def __init__(self, cluster: Cluster, cleanup: ExitStack) -> None:
        self.cluster = cluster
        self._step = 0
        self.apply([*(document for pod in PODS for document in _documents_of(pod)), *_marker_documents(self._step)])
        self.ips: dict[str, str] = {}
        self.service_ips: dict[str, str] = {}
        for namespace in "xyz":
            cluster.kubectl("wait", f"-n{namespace}", "pods", "--all", "--for=condition=Ready", "--timeout=120s")
            for item in cluster.get(f"-n{namespace}", "pods,services")["items"]:
                addresses = self.ips if item["kind"] == "Pod" else self.service_ips
                addresses[f"{namespace}/{item['metadata']['name']}"] = (
                    item["status"].get("podIP") or item["spec"]["clusterIP"]
                )
        self._clients = {}
        for pod in PODS:
            line = cluster.kubectl_line("exec", "-i", f"-n{pod[0]}", pod[-1], "--", "python3", "-c", _CLIENT)
            client = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
            self._clients[pod] = cleanup.enter_context(client)
            # After a minute without input, kubectl fails to pass on its end, and waits another minute for an answer.
            cleanup.callback(client.kill)
        self._labelled: Sequence[str] = ()
        self._networks = {
            node: cleanup.enter_context(closing(NamespaceSockets(cluster.processes()[f"policy-{node}"].pid)))
            for node in ("node-0", "node-1")
        }

    def apply(self, documents: Sequence[dict[str, Any]]) -> None:
        self.cluster.kubectl("apply", "-f-", stdin="\n".join(map(json.dumps, documents)))

    def set_case(self, case: Case) -> None:
        """Replaces the policies and labels of the case before, and waits until both nodes have loaded them."""
        all_but_marker = ("-A", "--field-selector=metadata.namespace!=m")
        self.cluster.kubectl("delete", "networkpolicies", *all_but_marker, "--wait=false")
        for labelled in self._labelled:
            self.cluster.kubectl("label", *labelled.split(), "extra-")
        documents = []
        for number, (namespace, spec) in enumerate(case.policies):
            text = re.sub(r"\{(\w/\w)\}", lambda match: self.ips[match[1]], json.dumps(spec))
            documents.append(
                _document("networking.k8s.io/v1", "NetworkPolicy", f"{namespace}/p{number}", json.loads(text))
            )
        if documents:
            self.apply(documents)
        self._labelled = case.labels
        for labelled in case.labels:
            self.cluster.kubectl("label", *labelled.split(), "extra=yes")
        self._wait_for_nodes()

    def _wait_for_nodes(self) -> None:
        """A node sees the changes of a kind in order. So it has all earlier ones when it has that of a marker."""
        self._step += 1
        markers = "\n".join(map(json.dumps, _marker_documents(self._step)))
        applied = json.loads(self.cluster.kubectl("apply", "-f-", "-o=json", stdin=markers))["items"]
        wanted = {
            _RESOURCES[item["kind"]]: int(item["metadata"]["resourceVersion"])
            for item in applied
            if item["kind"] in _RESOURCES
        }
        for node in ("node-0", "node-1"):

            def has_loaded(node: str = node) -> bool:
                loaded = self._loaded_revisions(node)
                return all(loaded.get(resource, 0) >= revision for resource, revision in wanted.items())

            wait_until(has_loaded, f"{node} to load {wanted}")

    def _loaded_revisions(self, node: str) -> dict[str, float]:
        agent = f"policy-{node}"
        port = health_port(load_cluster(self.cluster.directory), agent)
        with closing(HTTPConnection("127.0.0.1")) as connection:
            connection.sock = connect_in(self._networks[node], ("127.0.0.1", port), timeout_s=30)
            connection.request("GET", "/metrics")
            families = text_string_to_metric_families(connection.getresponse().read().decode())
        samples = [sample for family in families for sample in family.samples if sample.name == LOADED_REVISION]
        return {sample.labels["resource"]: sample.value for sample in samples}

    def ask(self, targets: dict[str, list[Target]]) -> dict[str, list[str]]:
        """Lets pods connect, all at once, and returns the answers that each has got."""
        for pod, addresses in targets.items():
            print(json.dumps(addresses), file=self._clients[pod].stdin)
        return {pod: json.loads(self._clients[pod].stdout.readline()) for pod in targets}

    def wrong_results(self, case: Case) -> list[str]:
        """Tries each port of each other pod, at the pod's address and at that of its Service."""
        tries: dict[str, list[tuple[Probe, str]]] = {pod: [] for pod in PODS}
        for (client, server), port in itertools.product(itertools.permutations(PODS, 2), PORTS):
            tries[client] += [(Probe(client, server, *port), ips[server]) for ips in (self.ips, self.service_ips)]
        answers = self.ask(
            {pod: [(ip, p.port, p.protocol, not case.blocks(p)) for p, ip in tries[pod]] for pod in PODS}
        )
        wrong = []
        for client in PODS:
            for (probe, ip), answer in zip(tries[client], answers[client], strict=True):
                if answer != ("" if case.blocks(probe) else probe.server):
                    wrong.append(f"{probe} at {ip}: {answer!r}")
        return wrong


def _document(version: str, kind: str, key: str, spec: dict[str, Any], **labels: str) -> dict[str, Any]:
    namespace, _, name = key.rpartition("/")
    metadata = {"name": name, "namespace": namespace, "labels": labels}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def _documents_of(pod: str) -> Iterator[dict[str, Any]]:
    namespace, name = pod.split("/")
    named = list(zip(("http", "admin", "datagrams"), PORTS, strict=True))
    container = {"name": "c", "image": "any", "command": ["python3", "-c", _SERVER, pod]}
    container["ports"] = [{"name": each, "containerPort": port, "protocol": kind} for each, (port, kind) in named]
    container["readinessProbe"] = {"tcpSocket": {"port": 81}, "periodSeconds": 2, "timeoutSeconds": 5}
    service_ports = [{"name": each, "port": port, "protocol": kind} for each, (port, kind) in named]
    if name == "a":
        yield _document("v1", "Namespace", namespace, {}, ns=namespace)
        yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "pods", "namespace": namespace}}
    spec = {"containers": [container], "terminationGracePeriodSeconds": 0, "serviceAccountName": "pods"}
    yield _document("v1", "Pod", pod, spec | {"nodeName": f"node-{PODS.index(pod) % 2}"}, pod=name)
    yield _document("v1", "Service", pod, {"selector": {"pod": name}, "ports": service_ports})


def _marker_documents(step: int) -> Iterator[dict[str, Any]]:
    """Yields an object of each kind that policies depend on, with this step's label. The pod never runs."""
    yield _document("v1", "Namespace", "m", {}, step=str(step))
    yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "pods", "namespace": "m"}}
    yield _document("networking.k8s.io/v1", "NetworkPolicy", "m/marker", {"podSelector": {}}, step=str(step))
    spec = {"containers": [{"name": "c", "image": "any"}], "schedulerName": "none", "serviceAccountName": "pods"}
    yield _document("v1", "Pod", "m/marker", spec, step=str(step))


@pytest.fixture(scope="module", params=["process", "oci"])
def nine(request: pytest.FixtureRequest) -> Iterator[NinePods]:
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    cluster = Rootless(directory, has_ids=request.param == "oci")
    try:
        sizes = ("--stores=1", "--apiservers=1", "--schedulers=1", "--controllers=1", "--nodes=2")
        cluster.up(f"--engine={request.param}", *sizes)
        with ExitStack() as cleanup:
            yield NinePods(cluster, cleanup)
    finally:
        print(cluster.logs(), cluster.down("--delete").stdout)
        shutil.rmtree(directory, ignore_errors=True)


@pytest.mark.parametrize("name", CASES)
def test_policies_block_exactly_the_expected_connections(nine: NinePods, name: str) -> None:
    nine.set_case(CASES[name])
    assert nine.wrong_results(CASES[name]) == []


def test_egress_rules_find_the_dns_server_and_the_api_server_where_kubeadm_has_them(nine: NinePods) -> None:
    dns_ip = nine.cluster.get("-nkube-system", "service/kube-dns")["spec"]["clusterIP"]
    api_ip = nine.cluster.get("service/kubernetes")["spec"]["clusterIP"]
    dns_pods = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}
    to_dns = {"to": [dns_pods]} | ports({"port": 53, "protocol": "UDP"})
    nine.set_case(Case([out_of("x"), out_of("x/a", to_dns), out_of("x/b", ports(6443))], lambda _: False))

    expected = {"x/a": [True, False], "x/b": [False, True], "x/c": [False, False], "y/a": [True, True]}

    def reached() -> dict[str, list[bool]]:
        # The API server waits for its client to speak, so it counts as reached if its port is open.
        targets = {pod: [(dns_ip, 53, "UDP", expected[pod][0]), (api_ip, 443, "TCP", False)] for pod in expected}
        return {pod: list(map(bool, answers)) for pod, answers in nine.ask(targets).items()}

    assert reached() == expected


def test_connections_fail_for_which_a_service_chooses_a_forbidden_pod(nine: NinePods) -> None:
    nine.apply([_document("v1", "Service", "y/all", {"selector": {"extra": "yes"}, "ports": [{"port": 80}]})])
    policies = [out_of("x/a", {"to": [namespaces("y") | pods("b")]}), into("y/b", {"from": [namespaces("x")]})]
    nine.set_case(Case(policies, lambda _: False, labels=["-ny pod/b pod/c"]))
    targets = [(nine.cluster.get("-ny", "service/all")["spec"]["clusterIP"], 80, "TCP", False)] * 20

    def servers() -> dict[str, set[str]]:
        answers = nine.ask(dict.fromkeys(["x/a", "x/b", "z/a"], targets))
        found = {pod: {answer if answer in PODS else "failed" for answer in answers[pod]} for pod in answers}
        return found | {"x/b": set(answers["x/b"]) - {""}}  # On a busy machine, some of its answers come too late.

    expected = {"x/a": {"y/b", "failed"}, "x/b": {"y/b", "y/c"}, "z/a": {"y/c", "failed"}}
    wait_until(lambda: servers() == expected, servers)


def test_node_port_is_closed_to_the_machine_while_probes_of_the_kubelet_pass(nine: NinePods) -> None:
    nine.set_case(Case([], lambda _: False))
    spec = {"type": "NodePort", "selector": {"pod": "a"}, "ports": [{"port": 80}], "externalTrafficPolicy": "Local"}
    nine.apply([_document("v1", "Service", "x/outside", spec)])
    port = nine.cluster.get("-nx", "service/outside")["spec"]["ports"][0]["nodePort"]

    def answer() -> bytes:
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=1) as client:
                return client.recv(3)
        except OSError:
            return b""

    wait_until(lambda: answer() == b"x/a", "the node port")
    nine.set_case(Case([into("x")], lambda _: False))
    assert not answer()
    pod, _service = _documents_of("x/b")
    nine.apply([pod | {"metadata": {"name": "late", "namespace": "x"}}])
    nine.cluster.kubectl("wait", "-nx", "pod/late", "--for=condition=Ready", "--timeout=60s")
