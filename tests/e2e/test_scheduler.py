"""`minik8s up` with a scheduler of one's own making: an installed plugin and an extender each place pods."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster, strays

pytestmark = pytest.mark.long

PLUGIN = '''
from minik8s.control.scheduler.extension import Plugin


class CheapNodes(Plugin):
    """The lower the price of a node, the better."""

    def score(self, state, pod, node):
        return 100 - int(node.labels.get("example.com/price", self.args["unknown"]))
'''
CONFIG = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
- schedulerName: default-scheduler
- schedulerName: thrifty
  plugins:
    multiPoint: {{enabled: [{{name: CheapNodes, weight: 20}}]}}
  pluginConfig:
  - name: CheapNodes
    args: {{unknown: 90}}
extenders:
- urlPrefix: http://127.0.0.1:{port}/scheduler
  filterVerb: filter
  nodeCacheCapable: true
  managedResources: [{{name: example.com/licence, ignoredByScheduler: true}}]
"""
PODS = """
apiVersion: v1
kind: Pod
metadata: {name: plain}
spec: {containers: [{name: c, image: any}]}
---
apiVersion: v1
kind: Pod
metadata: {name: cheap}
spec: {schedulerName: thrifty, containers: [{name: c, image: any}]}
---
apiVersion: v1
kind: Pod
metadata: {name: licensed}
spec: {containers: [{name: c, image: any, resources: {limits: {example.com/licence: 1}}}]}
---
apiVersion: v1
kind: Pod
metadata: {name: nobodys}
spec: {schedulerName: nobody, containers: [{name: c, image: any}]}
"""


class _Extender(BaseHTTPRequestHandler):
    """Knows of licences on one node."""

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        names = [name for name in asked["NodeNames"] if name == "node-3"]
        body = json.dumps({"NodeNames": names, "FailedNodes": {}, "Error": ""}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args: object) -> None:
        """Nobody reads it."""


@pytest.fixture
def extender() -> Iterator[int]:
    """The port of one that runs."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), _Extender)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield server.server_port
    server.shutdown()
    server.server_close()


def test_a_plugin_and_an_extender_place_pods(directory: Path, extender: int, kubectl_or_skip: None) -> None:
    packages = directory / "packages"
    info = packages / "thrift-1.dist-info"
    info.mkdir(parents=True)
    (packages / "thrift.py").write_text(PLUGIN)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: thrift\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[minik8s.scheduler.plugins]\nCheapNodes = thrift:CheapNodes\n")
    config = directory / "scheduler.yaml"
    config.write_text(CONFIG.format(port=extender))
    cluster = Cluster(directory, "scheduler")
    cluster.environment |= {"PYTHONPATH": str(packages)}
    try:
        few = ("--engine", "fake", "--stores", "1", "--apiservers", "1", "--nodes", "5")
        cluster.up(*few, "--extra-config", f"scheduler.config={config}")
        cluster.kubectl("label", "node", "node-2", "example.com/price=5")
        cluster.kubectl("apply", "-f", "-", stdin=PODS)
        names = ("plain", "cheap", "licensed")
        cluster.kubectl("wait", "--for=condition=Ready", "--timeout=60s", *(f"pod/{name}" for name in names))
        places = {name: cluster.get("pod", name)["spec"]["nodeName"] for name in names}
        assert places | {"plain": ""} == {"plain": "", "cheap": "node-2", "licensed": "node-3"}
        assert "nodeName" not in cluster.get("pod", "nobodys")["spec"]
        events = cluster.get("events", "--field-selector", "reason=Scheduled,involvedObject.name=cheap")["items"]
        assert [event["source"]["component"] for event in events] == ["thrifty"]
    except BaseException:
        print(cluster.logs())
        raise
    finally:
        cluster.down("--delete")
    assert strays(cluster.directory) == []
