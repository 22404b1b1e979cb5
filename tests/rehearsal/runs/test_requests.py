"""Which requests the actions of events send. No cluster runs."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubectl.connection.discovery import DiscoveredResource
from minik8s.rehearsal.observation.cluster_state import Document, reference_to
from minik8s.rehearsal.runs.node_actions import drain
from minik8s.rehearsal.runs.object_writer import ObjectWriter
from minik8s.rehearsal.setup.base_cluster import create_missing_namespace
from minik8s.rehearsal.setup.versions import Installer
from tests.rehearsal.objects import document, nodes, pod, state


class RecordingApi:
    """An API server that has only the namespace `default`, and accepts all writes."""

    def __init__(self) -> None:
        self.writes: list[str] = []

    def send(self, method: str, path: str, *_: Any, **__: Any) -> tuple[int, Document]:
        if method == "GET":
            return (200 if path == "/api/v1/namespaces/default" else 404), {}
        self.writes.append(f"{method} {path}")
        return 201, {}


class ClusterWithTolerantPod:
    """Its only pod tolerates the cordon, so the replacement of an evicted pod returns to the same node."""

    def __init__(self) -> None:
        self.state, self.writer = state([pod("web-0", "node-0")]), self
        self.evicted: list[str] = []

    def evict(self, evicted: Document) -> str:
        self.evicted.append(evicted["metadata"]["name"])
        replacement = evicted | {"metadata": evicted["metadata"] | {"uid": f"replacement-{len(self.evicted)}"}}
        self.state.apply({str(reference_to(evicted)): replacement})
        return ""

    def wait(self, is_done: Callable[[], bool], retry: Callable[[], bool]) -> bool:
        for _ in range(10):
            retry()
            if is_done():
                return True
        raise AssertionError("the drain does not end")

    def patch(self, *_: Any) -> str:
        return ""

    begin_step = observe = patch


def test_a_drain_does_not_evict_a_replacement_that_returns_to_its_node() -> None:
    cluster = ClusterWithTolerantPod()
    drain(cluster, nodes()[0])
    assert cluster.evicted == ["web-0"]


@pytest.mark.parametrize("is_copy", [False, True])
def test_helm_4_only_forces_conflicts_in_a_copy(is_copy: bool) -> None:
    api, served = RecordingApi(), {("v1", "Service"): DiscoveredResource("", "v1", "Service", "services", "", True)}
    ObjectWriter(api, served, {}, Path(), is_copy=is_copy).create(document("v1", "Service", "web"), Installer.HELM_4)
    assert ["force=true" in each for each in api.writes] == [is_copy]


@pytest.mark.parametrize(("name", "writes"), [("default", []), ("shop", ["POST /api/v1/namespaces"])])
def test_a_namespace_that_exists_is_not_sent_through_the_policies_of_a_copy(name: str, writes: list[str]) -> None:
    api = RecordingApi()
    create_missing_namespace(api, name)
    assert api.writes == writes
