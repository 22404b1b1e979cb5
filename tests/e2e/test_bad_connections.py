"""An error of one connection ends only that connection, at every port of a cluster."""

import contextlib
import http.client
import json
import socket
import ssl
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.clients.api import api_client
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.processes.crashes import find_crashes
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority, unverified_context
from tests.e2e.bad_clients import (
    HOST,
    HTTP1,
    GoodClient,
    Port,
    abandoned_connections,
    closing_networks,
    find_good_client,
    listening_ports,
    treat_badly,
    unix_port,
)
from tests.e2e.harness import MINIK8S, Cluster, run
from tests.helpers.root import needs_sys_admin
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.long, needs_sys_admin]

BACKEND = """
import os, socket, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 2\\r\\n\\r\\nok")

class Server(ThreadingHTTPServer):
    request_queue_size = 1024

address = ("", 8080)
echo = socket.socket(type=socket.SOCK_DGRAM)
echo.bind(address)
threading.Thread(target=Server(address, Handler).serve_forever, daemon=True).start()
while True:
    echo.sendto(*echo.recvfrom(65535))
"""

OBJECTS = f"""
apiVersion: v1
kind: Pod
metadata: {{name: web, labels: {{app: web}}}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: web
    image: any
    command: {json.dumps(["python3", "-c", BACKEND])}
    readinessProbe: {{tcpSocket: {{port: 8080}}, periodSeconds: 1, failureThreshold: 100}}
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {{app: web}}
  ports: [{{name: tcp, port: 8080}}, {{name: udp, port: 8080, protocol: UDP}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{name: web}}
spec:
  tls: [{{hosts: [{HOST}], secretName: web}}]
  defaultBackend: {{service: {{name: web, port: {{number: 8080}}}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: front}}
spec:
  gatewayClassName: minik8s
  listeners:
  - {{name: http, protocol: HTTP, port: 8001}}
  - {{name: https, protocol: HTTPS, port: 8002, tls: {{certificateRefs: [{{name: web}}]}}}}
  - {{name: tls, protocol: TLS, port: 8003, tls: {{mode: Terminate, certificateRefs: [{{name: web}}]}}}}
  - {{name: tcp, protocol: TCP, port: 8004}}
  - {{name: udp, protocol: UDP, port: 8005}}
"""
ROUTE = """---
apiVersion: gateway.networking.k8s.io/v1
kind: {kind}
metadata: {{name: web}}
spec:
  parentRefs: [{{name: front}}]
  rules: [{{backendRefs: [{{name: web, port: 8080}}]}}]
"""
ROUTES = "".join(ROUTE.format(kind=kind) for kind in ("HTTPRoute", "TCPRoute", "UDPRoute", "TLSRoute"))
ROUTES += f"  hostnames: [{HOST}]\n"


@pytest.fixture
def busy_cluster(directory: Path) -> Iterator[Cluster]:
    """A cluster with a pod that is reached in every way: by Services, an Ingress, and all kinds of routes."""
    cluster = Cluster(directory)
    kubectl = [MINIK8S, "kubectl", "--kubeconfig", str(cluster.kubeconfig)]
    try:
        cluster.up("--nodes=1", "--fault-injection", "--gateway-api")
        pair = CertificateAuthority(directory, "web-ca").issue("web", user="web", hosts=[HOST])
        run([*kubectl, "create", "secret", "tls", "web", f"--cert={pair.cert_file}", f"--key={pair.key_file}"])
        run([*kubectl, "apply", "-f", "-"], stdin=OBJECTS + ROUTES)
        run([*kubectl, "wait", "--for=condition=Ready", "pod/web", "--timeout=100s"])
        with closing_networks():
            yield cluster
    finally:
        print(cluster.logs())
        cluster.minik8s("down", "--delete", check=False)


@contextlib.contextmanager
def serving_commands(cluster: Cluster, log: Path) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    """The commands that listen at ports, too."""
    kubectl = [MINIK8S, "kubectl", "--kubeconfig", str(cluster.kubeconfig)]
    lines = {
        "ui": [MINIK8S, "ui", "--name", cluster.name, "--data-dir", str(cluster.data_directory)],
        "port-forward": [*kubectl, "port-forward", "pod/web", ":8080"],
        "kubectl proxy": [*kubectl, "proxy", "--port=0"],
    }
    with log.open("ab") as output, contextlib.ExitStack() as stack:
        commands = {}
        for name, line in lines.items():
            commands[name] = stack.enter_context(
                subprocess.Popen(line, stdout=output, stderr=output, env=cluster.environment)
            )
            stack.callback(commands[name].kill)
        for name, command in commands.items():
            wait_until(lambda name=name, pid=command.pid: list(listening_ports(name, pid)), f"the port of {name}")
        yield commands


def tls_context(identity: Identity) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(identity.cert_file, identity.key_file)
    return context


def wait_until_all_ways_lead_to_the_pod(cluster: Cluster) -> None:
    def are_served(component: str, ports: set[int], count: int) -> bool:
        found = listening_ports(component, cluster.processes()[component].pid)
        clients = [find_good_client(port, [unverified_context()]) for port in found if port.address[1] in ports]
        return sum(client is not None and client.answer in (b"HTTP/1.1 200", bytes(12)) for client in clients) >= count

    # The Service has its load balancer in two networks, each for TCP and UDP. The Gateway is also served for pods.
    wait_until(lambda: are_served("proxy", {8080}, 4), "the Service", failures=OSError)
    wait_until(lambda: are_served("ingress", set(range(8001, 8006)), 15), "the Gateway", failures=OSError)


def stays_inside(port: Port) -> bool:
    """Whether it is none of the ports at which the egress relay sends what it gets to other machines."""
    return port.owner != "egress" or port.address[0] == "127.0.0.1"


def request_on(connection: socket.socket) -> tuple[int, bool]:
    """Returns the status of a response, and whether the connection stays open."""
    connection.sendall(HTTP1)
    with http.client.HTTPResponse(connection) as response:
        response.begin()
        response.read()
        return response.status, not response.will_close


def treat_badly_beside_other_clients(port: Port, good: GoodClient | None) -> int:
    """A connection from before stays usable, and a new one is served while the bad clients still hold theirs."""
    with contextlib.ExitStack() as held:
        is_http = good is not None and good.answer.startswith(b"HTTP/")
        earlier = held.enter_context(port.connect(good.tls)) if good and is_http else None
        status, stays_open = request_on(earlier) if earlier else (0, False)
        cases = treat_badly(port, good, held)
        assert good is None or good.is_served(), port
        if earlier and stays_open:
            assert request_on(earlier) == (status, True), port
    return cases


def test_bad_clients_at_every_port_disturb_no_component_and_no_other_client(busy_cluster: Cluster) -> None:
    cluster, record = busy_cluster, load_cluster(busy_cluster.directory)
    assert record
    certificates = ClusterCertificates(record, cluster.directory / "pki")
    identities = (
        certificates.admin_identity(),
        certificates.store_client_identity(),
        certificates.front_proxy_identity(),
    )
    contexts = [tls_context(identity) for identity in identities if identity]
    api = api_client(record.api_url, certificates.admin_identity())
    wait_until_all_ways_lead_to_the_pod(cluster)
    with serving_commands(cluster, cluster.directory / "logs/commands.log") as commands:
        processes = cluster.processes()
        pids = {name: process.pid for name, process in (processes | commands).items()}
        owners = {pid: name for name, pid in pids.items()}  # Some components share a process.
        ports = [port for pid, name in owners.items() for port in listening_ports(name, pid) if stays_inside(port)]
        run_directory = cluster.directory / "run"
        ports += [unix_port(path) for path in run_directory.iterdir() if path.is_socket() and path.name != "gate.sock"]
        assert {port.pid for port in ports} >= {pid for name, pid in pids.items() if name != "supervisor"}
        watch = api.watch("/api/v1/namespaces/default/configmaps", timeout_s=100)
        next(watch)

        # The egress relay's UDP port responds only to the datagrams that the kernel redirects to it.
        (egress,) = (port for port in ports if (port.owner, port.protocol) == ("egress", "udp"))
        clients = {port: None if port == egress else find_good_client(port, contexts) for port in ports}
        cases = sum(treat_badly_beside_other_clients(port, good) for port, good in clients.items())
        print(f"{len(ports)} ports ({dict(Counter(port.protocol for port in ports))}), {cases} cases")

        # Only members of the store may use the ports for peers.
        peer_ports = {record.ports[f"{name}/peer"] for name in record.store_names}
        assert {port.address[1] for port, good in clients.items() if not good and port != egress} == peer_ports
        assert [good.port for good in clients.values() if good and not good.is_served()] == []
        api.create("/api/v1/namespaces/default/configmaps", {"metadata": {"name": "afterwards"}})
        assert "afterwards" in (event["object"]["metadata"]["name"] for event in watch)
        assert cluster.processes() == processes
        assert [name for name, command in commands.items() if command.poll() is not None] == []
        assert Counter(find_crashes(cluster.directory)) == {}

        def leaks() -> dict[str, int]:
            return {name: count for name, pid in pids.items() if (count := abandoned_connections(pid))}

        wait_until(lambda: not leaks(), lambda: f"the processes to close the connections of bad clients: {leaks()}")
