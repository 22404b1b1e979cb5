"""Connections that enter or leave a cluster in a user namespace: refusals, load balancers, Gateways and upgrades."""

import json
import os
import shutil
import socket
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.kit.process.cluster_locks import RETIRED_LOCK
from minik8s.kit.process.file_locks import is_locked
from tests.e2e.harness import strays
from tests.e2e.rootless_cluster import Rootless
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("kubectl_or_skip"),
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
]

MACHINE = "host.minik8s.internal"
_SMALL = ("--stores=1", "--apiservers=1", "--nodes=1", "--schedulers=1", "--controllers=1")
_GATEWAY_API = "gateway.networking.k8s.io/v1"
_UPGRADE = b"GET / HTTP/1.1\r\nHost: echo\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
_ECHO = r"""
import socket, threading
def echo(connection):
    while data := connection.recv(9999):
        switch = b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
        connection.sendall(switch if data.startswith(b"GET") else data)
    connection.close()
listener = socket.create_server(("", 7000))
while True:
    threading.Thread(target=echo, args=(listener.accept()[0],)).start()
"""
_CALL = """
import errno, socket, sys
client = socket.socket()
client.settimeout(30)
if code := client.connect_ex((sys.argv[1], int(sys.argv[2]))):
    print(errno.errorcode[code], end="")
else:
    client.sendall(b"echo")
    print(client.recv(9).decode(), end="")
"""
_ASK_NAME_SERVER = r"""
import os, socket, time
server = open("/etc/resolv.conf").read().partition("nameserver")[2].split()[0]
query = b"\0\1\0\0\0\1\0\0\0\0\0\0\7cluster\5local\0\0\6\0\1"
while True:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(0.05)
        client.connect((server, 53))
        client.send(query)
        try:
            client.recv(999)
            print("answered", flush=True)
        except TimeoutError:
            continue
        except OSError:
            print("refused", flush=True)
    time.sleep(0.05)
"""


@pytest.fixture(scope="module")
def open_port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def outer(open_port: int) -> Iterator[Rootless]:
    """Its pod `echo` is behind a Service, an Ingress, and the Gateway `front` at the ports 80 and 7000."""
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    outer = Rootless(directory, has_ids=False)
    try:
        outer.up(*_SMALL, "--gateway-api", f"--open-port={open_port}")
        wait_until(lambda: outer.kubectl_run("get", "serviceaccount/default").returncode == 0, "the account")
        container = {"name": "c", "image": "any", "command": ["python3", "-c", _ECHO]}
        container["readinessProbe"] = {"tcpSocket": {"port": 7000}, "periodSeconds": 1, "timeoutSeconds": 10}
        apply(outer, "v1", "Pod", "echo", {"containers": [container], "terminationGracePeriodSeconds": 0})
        apply(outer, "v1", "Service", "echo", {"selector": {"app": "echo"}, "ports": [{"port": 7000}]})
        backend = {"service": {"name": "echo", "port": {"number": 7000}}}
        apply(outer, "networking.k8s.io/v1", "Ingress", "echo", {"defaultBackend": backend})
        listeners = [{"name": f"p{port}", "port": port, "protocol": "TCP"} for port in (80, 7000)]
        apply(outer, _GATEWAY_API, "Gateway", "front", {"gatewayClassName": "minik8s", "listeners": listeners})
        rules = [{"backendRefs": [{"name": "echo", "port": 7000}]}]
        apply(outer, _GATEWAY_API, "TCPRoute", "echo", {"parentRefs": [{"name": "front"}], "rules": rules})
        outer.kubectl("wait", "pod/echo", "--for=condition=Ready", "--timeout=120s")
        outer.kubectl("wait", "gateway/front", "--for=condition=Programmed", "--timeout=120s")
        yield outer
    finally:
        print(outer.logs())
        outer.down("--delete")
        shutil.rmtree(directory, ignore_errors=True)


def apply(outer: Rootless, version: str, kind: str, name: str, spec: dict[str, Any]) -> None:
    document = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}
    outer.kubectl("apply", "-f-", stdin=json.dumps(document))


def call_from_pod(outer: Rootless, host: str, port: int) -> str:
    return outer.kubectl("exec", "echo", "--", "python3", "-c", _CALL, host, str(port))


def gateway_ip(outer: Rootless) -> str:
    return outer.get("gateway/front")["status"]["addresses"][0]["value"]


def add_balancer(outer: Rootless, name: str, port: int) -> None:
    spec = {"type": "LoadBalancer", "selector": {"app": "echo"}, "ports": [{"port": port, "targetPort": 7000}]}
    apply(outer, "v1", "Service", name, spec)


def balancer_ip(outer: Rootless, name: str) -> str:
    return outer.kubectl("get", "service", name, "-o=jsonpath={.status.loadBalancer.ingress[*].ip}")


def echoes(connection: socket.socket) -> bool:
    connection.sendall(b"echo")
    return connection.recv(9) == b"echo"


def connect_to_echo(address: tuple[str, int], *, is_http: bool = False) -> socket.socket:
    """Returns a connection that has led to the pod, as soon as there is one."""

    def connect() -> socket.socket | None:
        with ExitStack() as cleanup:
            try:
                connection = cleanup.enter_context(socket.create_connection(address, timeout=30))
                if is_http:
                    connection.sendall(_UPGRADE)
                if (is_http and b" 101 " not in connection.recv(9999)) or not echoes(connection):
                    return None
            except OSError:
                return None
            cleanup.pop_all()
            return connection

    return wait_until(connect, f"an echo from {address}")


def test_closed_port_outside_refuses_a_pod(outer: Rootless, open_port: int) -> None:
    assert call_from_pod(outer, MACHINE, open_port) == "ECONNREFUSED"


def test_pods_and_programs_in_the_network_reach_a_gateway(outer: Rootless) -> None:
    ip = gateway_ip(outer)
    connect_to_echo((ip, 7000)).close()
    assert [call_from_pod(outer, ip, port) for port in (7000, 80, 7001)] == ["echo", "echo", "ECONNREFUSED"]
    assert outer.minik8s("run", "--", "/usr/bin/python3", "-c", _CALL, ip, "7000").stdout == "echo"


def test_load_balancer_has_an_address_only_while_no_other_program_has_its_port(outer: Rootless) -> None:
    def events() -> str:
        return outer.kubectl("get", "events", "--field-selector=involvedObject.name=contested")

    port = free_port()
    with socket.create_server(("", port)):
        add_balancer(outer, "contested", port)
        wait_until(lambda: f"port {port} is in use by" in events(), events)
        assert balancer_ip(outer, "contested") == ""
    ip = wait_until(lambda: balancer_ip(outer, "contested"), "an address")
    connect_to_echo((ip, port)).close()
    inside = ("run", "--", "/usr/bin/python3", "-c", _CALL, ip, str(port))
    wait_until(lambda: outer.minik8s(*inside).stdout == "echo", "an echo in the cluster's network")

    def take_port() -> socket.socket | None:
        try:
            return socket.create_server(("", port))
        except OSError:
            return None

    outer.kubectl("set", "selector", "service/contested", "app=none")  # Without endpoints, the port is closed.
    with wait_until(take_port, "the port to be free"):
        wait_until(lambda: not balancer_ip(outer, "contested"), "the address to be withdrawn")


def test_connections_in_both_directions_outlast_an_upgrade_but_not_the_cluster(outer: Rootless, open_port: int) -> None:
    port = free_port()
    add_balancer(outer, "balanced", port)
    record = load_cluster(outer.directory)
    addresses = [
        (wait_until(lambda: balancer_ip(outer, "balanced"), "an address"), port),
        (gateway_ip(outer), 7000),
    ]
    with ExitStack() as cleanup:
        connections = [cleanup.enter_context(connect_to_echo(address)) for address in addresses]
        connections.append(cleanup.enter_context(connect_to_echo(record.ingress_address(80), is_http=True)))
        server = cleanup.enter_context(socket.create_server(("127.0.0.1", open_port)))
        server.settimeout(60)
        client = f"import socket; c = socket.create_connection(('{MACHINE}', {open_port}))\n"
        client += "while data := c.recv(9): c.sendall(data)"
        for program, output in ((client, "/dev/null"), (_ASK_NAME_SERVER, "/tmp/queries")):
            detached = ("sh", "-c", 'setsid python3 -c "$0" </dev/null >"$1" 2>&1 &', program, output)
            outer.kubectl("exec", "echo", "--", *detached)
        connections.append(cleanup.enter_context(server.accept()[0]))
        connections[-1].settimeout(30)

        outer.minik8s("upgrade")
        assert [echoes(connection) for connection in connections] == [True] * 4
        # A resolver repeats a query without a response, but fails if it is refused.
        assert outer.kubectl("exec", "echo", "--", "sort", "-u", "/tmp/queries").split() == ["answered"]
        for address in addresses:
            connect_to_echo(address).close()
        assert is_locked(outer.directory / RETIRED_LOCK)
        outer.down()
        assert not is_locked(outer.directory / RETIRED_LOCK)
        assert not strays(outer.directory)
