"""Reading a live cluster: a scripted server for its failures, and a real one for the ClusterRole of the docs."""

import json
import re
import threading
from collections.abc import Iterator
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest
import yaml

from minik8s.api.kinds import ALL
from minik8s.kit.process.python_command import PYTHON
from minik8s.kubectl.root import main as kubectl
from minik8s.testing import Cluster
from minik8s.tools.cluster_copy.errors import CopyError
from minik8s.tools.cluster_copy.sources.contents import Document, SourceContents
from minik8s.tools.cluster_copy.sources.copied_kinds import COPIED_RESOURCES
from minik8s.tools.cluster_copy.sources.limits import SourceLimits
from minik8s.tools.cluster_copy.sources.live_cluster import read_live_cluster
from tests.tools.cluster_copy.sources.small_dumps import (
    MARK,
    dumped_node,
    dumped_object,
    dumped_pod,
    names_in,
    server_list,
    write_file,
)

FAST = SourceLimits(requests_per_second=10_000, page_size_objects=2)
PODS, BUDGETS = "/api/v1/pods", "/apis/policy/v1/poddisruptionbudgets"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
PAGE = Path(__file__).parents[4] / "docs/reference/cluster-copies.md"


class ScriptedServer:
    """Serves lists in pages. It answers nothing but GET."""

    def __init__(self, kubeconfig: Path) -> None:
        self.kubeconfig, self.version = kubeconfig, "v1.22.4"
        self.lists: dict[str, list[Document]] = {"/api/v1/nodes": [dumped_node()], PODS: []}
        self.statuses: dict[str, list[int]] = {}  # by path, for its next requests
        self.requests: list[tuple[str, dict[str, str]]] = []

    def answer(self, target: str) -> tuple[int, Document]:
        path, query = urlsplit(target).path, dict(parse_qsl(urlsplit(target).query))
        self.requests.append((path, query))
        status = self.statuses[path].pop(0) if self.statuses.get(path) else 200
        if status == 410:
            del self.lists[path][0]  # The cluster has changed since the first page.
        if path == "/version" and status == 200:
            return 200, {"gitVersion": self.version}
        if status != 200 or path not in self.lists:
            status = 404 if status == 200 else status
            return status, {"kind": "Status", "code": status, "reason": "Unauthorized" if status == 401 else ""}
        start = int(query.get("continue", 0))
        end = start + int(query["limit"])
        metadata = {"continue": str(end)} if end < len(self.lists[path]) else {}
        return 200, server_list("Any", self.lists[path][start:end]) | {"metadata": metadata}

    def read(self, limits: SourceLimits = FAST) -> SourceContents:
        return read_live_cluster(self.kubeconfig, "prod", limits)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ScriptedServer]:
    scripted = ScriptedServer(tmp_path / "kubeconfig")

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, document = scripted.answer(self.path)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(document).encode())

        def log_message(self, format: str, *args: Any) -> None:
            """Print nothing."""

    with HTTPServer(("127.0.0.1", 0), Handler) as listening:
        config = {
            "clusters": [{"name": "prod", "cluster": {"server": f"http://127.0.0.1:{listening.server_port}"}}],
            "contexts": [{"name": "prod", "context": {"cluster": "prod"}}],
        }
        write_file(scripted.kubeconfig, json.dumps(config))
        threading.Thread(target=listening.serve_forever, args=(0.01,), daemon=True).start()
        yield scripted
        listening.shutdown()


def some_pods(count: int) -> list[Document]:
    return [dumped_pod(f"web-{number}") for number in range(count)]


def test_lists_are_read_in_pages_and_secrets_are_not_requested(server: ScriptedServer) -> None:
    server.lists[PODS] = some_pods(5)
    contents = server.read()
    assert contents.objects == [dumped_node(), *some_pods(5)]
    assert (contents.description, contents.kubernetes_version) == ("the cluster of the context prod", "v1.22.4")
    assert contents.complete_kinds == {resource.kind for resource in COPIED_RESOURCES}
    assert [query.get("continue") for path, query in server.requests if path == PODS] == [None, "2", "4"]
    assert all("limit" in query and "secret" not in path for path, query in server.requests[1:])


@pytest.mark.parametrize(
    ("version", "nodes", "message"), [("v1.20.15", 1, "needs 1.21"), ("v1.21.0", 1001, "1001 nodes")]
)
def test_an_old_or_huge_cluster_is_refused_before_its_pods_are_read(
    server: ScriptedServer, version: str, nodes: int, message: str
) -> None:
    server.version, server.lists["/api/v1/nodes"] = version, [dumped_node(f"node-{number}") for number in range(nodes)]
    with pytest.raises(CopyError, match=message):
        server.read(SourceLimits(requests_per_second=10_000))
    assert PODS not in dict(server.requests)


def test_list_begins_again_when_its_pages_expire(server: ScriptedServer) -> None:
    server.lists[PODS], server.statuses[PODS] = some_pods(4), [200, 410]
    assert names_in(server.read()) == ["Node/n1", "Pod/web-1", "Pod/web-2", "Pod/web-3"]


@pytest.mark.parametrize("status", [401, 429, 503])
def test_passing_failure_is_retried(status: int, server: ScriptedServer) -> None:
    server.lists[PODS], server.statuses[PODS] = some_pods(3), [200, status, status]
    assert server.read().objects == [dumped_node(), *some_pods(3)]


@pytest.mark.parametrize(("status", "reason"), [(403, "forbidden"), (500, "HTTP status 500")])
def test_kind_that_cannot_be_listed_is_named(status: int, reason: str, server: ScriptedServer) -> None:
    server.statuses[BUDGETS] = [status] * 9
    contents = server.read()
    assert contents.unreadable_kinds == {("policy", "PodDisruptionBudget"): reason}
    assert ("policy", "PodDisruptionBudget") not in contents.complete_kinds


@pytest.mark.parametrize(
    ("path", "status", "message"),
    [(PODS, 403, r"its pods cannot be listed \(forbidden\)"), ("/version", 401, "You must be logged in")],
)
def test_cluster_without_access_is_refused(path: str, status: int, message: str, server: ScriptedServer) -> None:
    server.statuses[path] = [status]
    with pytest.raises(CopyError, match=f"^cannot read the cluster of the context prod: {message}"):
        server.read()


def test_unknown_context_is_refused(server: ScriptedServer) -> None:
    with pytest.raises(CopyError, match="context was not found for specified context: other"):
        read_live_cluster(server.kubeconfig, "other")


@pytest.mark.parametrize("limits", [replace(FAST, objects_max=3), replace(FAST, size_bytes_max=3000)])
def test_cluster_beyond_a_limit_is_refused_before_its_last_page(limits: SourceLimits, server: ScriptedServer) -> None:
    server.lists[PODS] = some_pods(50)
    with pytest.raises(CopyError, match="more than the limit"):
        server.read(limits)
    assert sum(path == PODS for path, _ in server.requests) < 10


def test_old_cluster_is_read_in_the_version_that_it_serves(server: ScriptedServer) -> None:
    autoscaler = dumped_object("autoscaling/v2", "HorizontalPodAutoscaler", "web", "shop")
    server.lists["/apis/autoscaling/v2beta2/horizontalpodautoscalers"] = [autoscaler]
    assert autoscaler in server.read().objects


def test_only_custom_kinds_that_own_workloads_are_listed(server: ScriptedServer) -> None:
    def owned_by(api_version: str, kind: str) -> dict[str, Any]:
        return {"ownerReferences": [{"apiVersion": api_version, "kind": kind, "name": "a"}]}

    versions = [{"name": "v2", "served": True, "storage": False}, {"name": "v1", "served": True, "storage": True}]
    server.lists[DEFINITIONS] = []
    for kind, metadata in {"Shard": owned_by("example.com/v2", "Database"), "Database": {}, "Report": {}}.items():
        spec = {"group": "example.com", "names": {"kind": kind, "plural": f"{kind.lower()}s"}, "versions": versions}
        server.lists[DEFINITIONS].append(dumped_object("", "", kind, spec=spec))
        server.lists[f"/apis/example.com/v1/{kind.lower()}s"] = [dumped_object("", "", "a", metadata=metadata)]
    server.lists[PODS] = [
        dumped_pod("a", **owned_by("example.com/v2", "Shard")),
        dumped_pod("b", **owned_by("aggregated.example.com/v1", "Build")),
    ]
    contents = server.read()
    assert [path for path, _ in server.requests if "example.com" in path] == [
        "/apis/example.com/v1/shards",
        "/apis/example.com/v1/databases",
    ]
    assert {"Shard/a", "Database/a"} < set(names_in(contents))
    assert list(contents.unreadable_kinds) == [("aggregated.example.com", "Build")]


def test_plurals_are_those_of_the_api() -> None:
    plurals = {(kind.group, kind.name): kind.plural for kind in ALL.values()}
    assert [each for each in COPIED_RESOURCES if plurals[each.kind] != each.plural] == []


@pytest.mark.long
def test_cluster_role_of_the_docs_allows_every_request(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    role = re.findall(r"```yaml\n(apiVersion: rbac.*?)```", PAGE.read_text(), re.DOTALL)[0]
    with Cluster(stores=1, apiservers=1, nodes=1, engine="fake") as cluster:

        def run(command: str) -> str:
            kubectl([f"--kubeconfig={cluster.kubeconfig}", *command.split()])
            return capsys.readouterr().out.strip()

        run(f"apply -f {write_file(tmp_path / 'role.yaml', role)}")
        run("create serviceaccount reader")
        run("create clusterrolebinding reader --clusterrole=minik8s-cluster-copy --serviceaccount=default:reader")
        assert run(f"create secret generic db --from-literal=password={MARK}") == "secret/db created"
        credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential"}
        credential_text = json.dumps(credential | {"status": {"token": run("create token reader")}})
        command, *arguments = *PYTHON, "-c", f"print({credential_text!r})"
        config = yaml.safe_load(Path(cluster.kubeconfig).read_text())
        plugin = {"apiVersion": credential["apiVersion"], "command": command, "args": arguments}
        config["users"][0]["user"] = {"exec": plugin | {"interactiveMode": "Never"}}
        kubeconfig = write_file(tmp_path / "kubeconfig", json.dumps(config))
        contents = read_live_cluster(kubeconfig, limits=replace(FAST, page_size_objects=20))
        assert run("auth can-i list secrets --as=system:serviceaccount:default:reader") == "no"
    assert (contents.unreadable_kinds, contents.skipped) == ({}, ())
    assert {"ClusterRole/minik8s-cluster-copy", "ServiceAccount/reader"} < set(names_in(contents))
    assert not [name for name in names_in(contents) if name.startswith("Secret/")]
