"""Nodes, ports and mounts change while the cluster of an ordinary user runs."""

import json
import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.directory.cluster import load_cluster
from tests.e2e.rootless_cluster import Rootless
from tests.helpers.factories import deployment_document, pod_document
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("kubectl_or_skip"),
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
]

_NODE_PORT = 30700
_ECHO = """
import socket, threading
def echo(connection):
    while data := connection.recv(99):
        connection.sendall(data)
listener = socket.create_server(("", 7000))
while True:
    threading.Thread(target=echo, args=(listener.accept()[0],)).start()
"""
_ONE_AVOIDED_NODE = """
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- kubeadmConfigPatches:
  - "{kind: InitConfiguration, nodeRegistration: {taints: [{key: old, effect: PreferNoSchedule}]}}"
"""
_CONNECT = "exec 3<>/dev/tcp/$0/$1 && echo connected"


@pytest.fixture
def owned() -> Iterator[Rootless]:
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    owned = Rootless(directory, has_ids=False)
    try:
        yield owned
    finally:
        print(owned.logs())
        owned.down("--delete")
        shutil.rmtree(directory, ignore_errors=True)


def apply(owned: Rootless, *documents: dict) -> None:
    owned.kubectl("apply", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": documents}))


def connect_to_echo(port: int) -> socket.socket:
    def connect() -> socket.socket | None:
        connection = socket.socket()
        connection.settimeout(60)
        if connection.connect_ex(("127.0.0.1", port)) == 0:
            return connection
        connection.close()
        return None

    return wait_until(connect, f"the port {port}")


def echoes(connection: socket.socket) -> bool:
    connection.sendall(b"echo")
    return connection.recv(9) == b"echo"


def identity_of_echo(owned: Rootless) -> tuple[str, str]:
    status = owned.get("pod/echo")["status"]
    return status["podIP"], status["containerStatuses"][0]["containerID"]


def taints_by_node(owned: Rootless) -> dict[str, list[str]]:
    nodes = owned.get("nodes")["items"]
    return {node["metadata"]["name"]: [taint["key"] for taint in node["spec"].get("taints", [])] for node in nodes}


def start_with_echo(owned: Rootless, port: int) -> None:
    file = owned.data_directory / "cluster.yaml"
    file.write_text(_ONE_AVOIDED_NODE)
    owned.up(f"--config={file}", "--stores=1", "--apiservers=1", f"--publish={port}:{_NODE_PORT}")
    owned.kubectl("taint", "nodes", "node-0", "old-")  # No change by flags may bring it back, nor its completion.
    container = {"image": "any", "command": ["python3", "-c", _ECHO]}
    container["readinessProbe"] = {"tcpSocket": {"port": 7000}, "periodSeconds": 1, "timeoutSeconds": 30}
    pod = pod_document(
        "echo", container=container, metadata={"labels": {"app": "echo"}}, spec={"terminationGracePeriodSeconds": 0}
    )
    spec = {"type": "NodePort", "selector": {"app": "echo"}, "ports": [{"port": 7000, "nodePort": _NODE_PORT}]}
    apply(owned, pod, {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "echo"}, "spec": spec})
    owned.kubectl("wait", "pod/echo", "--for=condition=Ready", "--timeout=120s")


def start_guarded_pod(owned: Rootless) -> None:
    """Runs a pod with the mount /src on node-1. Its budget allows no eviction."""
    deployment = deployment_document("web")
    deployment["spec"]["replicas"] = 1
    mounts = [{"name": "src", "mountPath": "/src"}, {"name": "cache", "mountPath": "/cache"}]
    deployment["spec"]["template"]["spec"] = {
        "containers": [{"name": "main", "image": "any", "command": ["sleep", "999"], "volumeMounts": mounts}],
        "volumes": [{"name": "src", "hostPath": {"path": "/src"}}, {"name": "cache", "emptyDir": {}}],
        "nodeSelector": {"kubernetes.io/hostname": "node-1"},
        "terminationGracePeriodSeconds": 1,
    }
    spec = {"minAvailable": 1, "selector": deployment["spec"]["selector"]}
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"}, "spec": spec}
    apply(owned, deployment, budget)
    owned.kubectl("rollout", "status", "deployment/web", "--timeout=120s")


def test_pod_keeps_its_process_and_its_connection_while_the_cluster_grows_and_shrinks(owned: Rootless) -> None:
    def in_web(*command: str) -> str:
        return owned.kubectl("exec", "deployment/web", "--", *command).strip()

    first, second, ingress = free_port(), free_port(), free_port()
    start_with_echo(owned, first)
    identity = identity_of_echo(owned)
    sources = owned.data_directory / "sources"
    sources.mkdir()
    (sources / "file").write_text("of the machine")

    with connect_to_echo(first) as connection, socket.create_server(("127.0.0.1", 0)) as server:
        assert echoes(connection)
        _, open_port = server.getsockname()
        ports = (f"--publish={second}:{_NODE_PORT}", f"--publish={ingress}:80", f"--open-port={open_port}")
        owned.up("--nodes=2", f"--mount={sources}:/src", *ports)
        for port in (first, second):
            with connect_to_echo(port) as another:
                assert echoes(another)
        start_guarded_pod(owned)
        assert in_web("cat", "/src/file") == "of the machine"
        for address in ((identity[0], 7000), ("host.minik8s.internal", open_port), ("shop.localhost", ingress)):
            assert in_web("bash", "-c", _CONNECT, *map(str, address)) == "connected"

        owned.up("--stores=2")
        assert echoes(connection)

        in_web("touch", "/cache/file")
        record = load_cluster(owned.directory)
        assert "is used by pod default/web-" in owned.up("--unmount=/src", check=False).stdout
        refusal = owned.up("--nodes=1", "--apiservers=2", check=False).stdout
        assert "--apiservers needs a restart" in refusal and "keeps data in the emptyDir cache" in refusal
        assert load_cluster(owned.directory) == record
        in_web("rm", "/cache/file")

        shrink = owned.line("up", "--nodes=1", "--publish=", f"--publish={first}:{_NODE_PORT}", "--wait=240")
        with subprocess.Popen(shrink, env=owned.environment, stdout=subprocess.PIPE, text=True) as killed:
            assert any("cannot be evicted: The disruption budget web" in line for line in killed.stdout)
            killed.kill()
        assert taints_by_node(owned) == {"node-0": [], "node-1": ["minik8s.io/leaving"]}
        owned.kubectl("delete", "poddisruptionbudget/web")
        assert f"remove the published port {second}:{_NODE_PORT}" in owned.up().stdout

        assert taints_by_node(owned) == {"node-0": []}
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", second))
        assert echoes(connection)
    assert identity_of_echo(owned) == identity

    on_any_node = {"spec": {"replicas": 0, "template": {"spec": {"nodeSelector": None}}}}
    owned.kubectl("patch", "deployment/web", "--patch", json.dumps(on_any_node))
    loss = f"Deployment default/web has files in {sources}, and would start with the empty"
    assert loss in owned.up("--unmount=/src", check=False).stdout
    owned.down()
    record = load_cluster(owned.directory)
    assert loss in owned.up("--unmount=/src", check=False).stdout
    assert load_cluster(owned.directory) == record
