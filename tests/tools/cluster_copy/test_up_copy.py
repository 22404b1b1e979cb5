"""`minik8s up --from`: its refusals, and that the copy uses nothing that its dump names."""

import base64
import json
import select
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import click
import pytest

from minik8s.cli.up import command
from minik8s.testing.cluster import KubectlError, existing
from tests.e2e.harness import Cluster
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until
from tests.tools.cluster_copy import generated_dump as dump
from tests.tools.cluster_copy.generated_dump import Document

SECRET = "marked-7f3a9c1e"


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--nodes", "3"), "--nodes cannot be used with --from or --context"),
        (("--engine", "process"), "--engine cannot be used with --from or --context"),
        (("--context", "prod"), "--from and --context both name the source"),
        ((), "it has no nodes and no pods"),
    ],
)
def test_refusal_leaves_no_cluster(tmp_path: Path, flags: tuple[str, ...], message: str) -> None:
    (tmp_path / "dump.json").write_text(dump.as_dump([]))
    arguments = ["--from", str(tmp_path / "dump.json"), "--data-dir", str(tmp_path / "clusters"), *flags]
    with pytest.raises(click.ClickException, match=message):
        command.main(arguments, standalone_mode=False)
    assert not (tmp_path / "clusters").exists()


def objects_that_name(port: int, unused_port: int, path: Path) -> list[Document]:
    """Return a cluster that has the address of a listener, and a path, wherever objects can have them."""
    node = dump.node("worker")
    node["status"]["addresses"] = [{"type": "InternalIP", "address": "127.0.0.1"}]
    node["status"]["daemonEndpoints"] = {"kubeletEndpoint": {"Port": port}}
    touch, get = {"command": ["touch", str(path)]}, {"httpGet": {"host": "127.0.0.1", "port": port}}
    container = touch | {"name": "app", "image": "web:1", "readinessProbe": get, "livenessProbe": {"exec": touch}}
    container |= {"lifecycle": {"postStart": {"exec": touch}, "preStop": get}, "ports": [{"containerPort": port}]}
    container |= {"volumeMounts": [{"name": "host", "mountPath": "/host"}]}
    volumes = [{"name": "host", "hostPath": {"path": str(path), "type": "DirectoryOrCreate"}}]
    *workloads, pod = dump.deployment("web", [node], containers=[container], volumes=volumes, hostNetwork=True)
    pod["status"] |= {"podIP": "127.0.0.1", "hostIP": "127.0.0.1"}
    ports = [{"port": port}]
    exposed = {"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80, "nodePort": unused_port}]}
    by_url = {"url": f"https://127.0.0.1:{port}/"}
    by_service = [{"service": {"namespace": "default", "name": name, "port": port}} for name in ("manual", "alias")]
    rules = [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}]
    shared = {"admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": rules}
    webhooks = [shared | {"name": f"w{i}.example.com", "clientConfig": c} for i, c in enumerate([by_url, *by_service])]
    versions = [
        {"name": name, "served": True, "storage": name == "v1", "schema": {"openAPIV3Schema": {"type": "object"}}}
        for name in ("v1", "v2")
    ]
    definition = {"group": "example.com", "names": {"kind": "Toy", "plural": "toys"}, "scope": "Namespaced"}
    conversion = {"strategy": "Webhook", "webhook": {"clientConfig": by_url, "conversionReviewVersions": ["v1"]}}
    remote = by_service[0] | {"group": "remote.example.com", "version": "v1", "insecureSkipTLSVerify": True}
    remote |= {"groupPriorityMinimum": 100, "versionPriority": 100}

    def cluster_wide(kind: str, group: str, name: str, **parts: object) -> Document:
        return dump.document(kind, name, "", apiVersion=f"{group}.k8s.io/v1") | parts

    return [
        *(node, *workloads, pod),
        dump.document("Service", "web", spec=exposed),
        dump.document("Service", "manual", spec={"ports": ports}),
        dump.document("Endpoints", "manual", subsets=[{"addresses": [{"ip": "127.0.0.1"}], "ports": ports}]),
        dump.document("Service", "alias", spec={"type": "ExternalName", "externalName": "localhost"}),
        dump.document("Secret", "password", data={"key": base64.b64encode(SECRET.encode()).decode()}),
        dump.document("Secret", "plain", stringData={"key": SECRET}),
        dump.document("Toy", "ball", apiVersion="example.com/v1"),
        cluster_wide("MutatingWebhookConfiguration", "admissionregistration", "hooks", webhooks=webhooks),
        cluster_wide("ValidatingWebhookConfiguration", "admissionregistration", "hooks", webhooks=webhooks),
        cluster_wide("APIService", "apiregistration", "v1.remote.example.com", spec=remote),
        cluster_wide(
            "CustomResourceDefinition",
            "apiextensions",
            "toys.example.com",
            spec=definition | {"versions": versions, "conversion": conversion},
        ),
    ]


@pytest.fixture
def directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="m8s-") as name:  # The paths of sockets below it have a limit.
        yield Path(name)


def use_everything(directory: Path, unused_port: int) -> None:
    copy = existing(directory)
    name = copy.kubectl("get", "pods", "-o", "jsonpath={.items[0].metadata.name}")
    with suppress(KubectlError):  # Only the pod that replaces the copied one has a log.
        copy.kubectl("logs", name)
    for target in (f"pods/{name}", "services/manual"):
        with pytest.raises(KubectlError, match="connects to no pod or Service"):
            copy.kubectl("get", "--raw", f"/api/v1/namespaces/default/{target}/proxy/")
    assert copy.kubectl("get", "--raw", "/api/v1/nodes/worker/proxy/healthz") == "ok"
    assert "ball" in copy.kubectl("get", "toys.v2.example.com")
    copy.kubectl("delete", "pod", name, "--wait=false")

    def is_replaced() -> bool:
        copy.later("40s")
        pods = json.loads(copy.kubectl("get", "pods", "-o", "json"))["items"]
        return [each["metadata"]["name"] != name and each["status"]["phase"] for each in pods] == ["Running"]

    wait_until(is_replaced)
    with socket.create_server(("127.0.0.1", unused_port)):
        pass


@pytest.mark.long
def test_copy_uses_no_address_port_path_or_secret_of_its_dump(directory: Path, tmp_path: Path) -> None:
    cluster, unused_port = Cluster(directory, "copy"), free_port()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        objects = objects_that_name(listener.getsockname()[1], unused_port, tmp_path / "created")
        (tmp_path / "dump.json").write_text(dump.as_dump(objects))
        try:
            started = cluster.up("--from", str(tmp_path / "dump.json"))
            use_everything(cluster.directory, unused_port)
            cluster.down()
            refused = cluster.up("--from", str(tmp_path / "dump.json"), check=False)
            cluster.up()
            use_everything(cluster.directory, unused_port)
            cluster.down()
            files = b"".join(each.read_bytes() for each in directory.rglob("*") if each.is_file())
        finally:
            cluster.minik8s("down", "--delete", check=False)
        assert select.select([listener], [], [], 0)[0] == []
    assert not (tmp_path / "created").exists()
    assert "Copied 1 node and 1 pod from the dump dump.json" in started.stdout
    assert "a copy calls no URL" in started.stdout
    assert "cluster copy exists already" in refused.stdout
    everything = files + started.stdout.encode()
    assert b"web-5d8f7" in files
    assert SECRET.encode() not in everything
    assert base64.b64encode(SECRET.encode()) not in everything


@pytest.mark.long
def test_pytest_fixture_starts_from_a_dump(directory: Path) -> None:
    (directory / "dump.json").write_text(dump.as_dump(dump.generate(1, 3)))
    (directory / "pytest.ini").write_text("[pytest]\nminik8s_from = dump.json\nminik8s_kubernetes_version = 1.24\n")
    test = "def test_it(minik8s, namespace):\n    assert 'app-0-5d8f7-0' in minik8s.kubectl('get', 'pods', '-A')\n"
    test += "    assert 'batch/v1beta1' in minik8s.kubectl('api-versions')\n"
    (directory / "test_it.py").write_text(test)
    line = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"]
    done = subprocess.run(line, cwd=directory, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout
