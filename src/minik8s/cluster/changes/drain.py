"""Evicts the pods of nodes that leave a running cluster, as far as their PodDisruptionBudgets allow."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus

from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.documents import Document, is_terminating, name_of, namespace_of
from minik8s.client.blocking.rest import RestClient
from minik8s.cluster.changes.file_users import is_evicted
from minik8s.cluster.changes.node_patches import LEAVING, node_patch
from minik8s.cluster.changes.usage import list_nodes, list_objects
from minik8s.cluster.clients.api import false_on_api_failure
from minik8s.cluster.directory.record import NodeSettings

_NODES_LISTED_APART_MAX = 8  # With more nodes, one list of all pods is faster.


@dataclass(slots=True)
class NodeDrain:
    """The drain of some Nodes. Each method makes one attempt, and returns whether its work is done."""

    api: RestClient
    nodes: Sequence[str]
    report: Callable[[str], None]
    obstacles: list[str] = field(default_factory=list)  # what the last attempt to evict has left
    _reported: set[str] = field(default_factory=set)

    @false_on_api_failure
    def keep_pods_away(self) -> bool:
        """Taint the Nodes."""
        for node in list_nodes(self.api):
            if name_of(node) in self.nodes and (patch := node_patch(node, (), NodeSettings(taints=[LEAVING]))):
                self.api.patch(NODES.path(name_of(node)), patch)
        return True

    @false_on_api_failure
    def evict_pods(self) -> bool:
        """Ask for the eviction of each pod that is left."""
        self.obstacles = [self._evict(pod) for pod in self._list_pods() if is_evicted(pod)]
        return not self.obstacles

    def _list_pods(self) -> list[Document]:
        if len(self.nodes) > _NODES_LISTED_APART_MAX:
            nodes = set(self.nodes)
            return [pod for pod in list_objects(self.api, PODS.path()) if pod["spec"].get("nodeName") in nodes]
        selectors = (f"spec.nodeName={node}" for node in self.nodes)
        return [pod for selector in selectors for pod in list_objects(self.api, PODS.path(), fieldSelector=selector)]

    def _evict(self, pod: Document) -> str:
        """Return why the pod is still there."""
        name, namespace = name_of(pod), namespace_of(pod)
        if is_terminating(pod):
            return f"pod {namespace}/{name} has not ended"
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name, "namespace": namespace},
            "deleteOptions": {"preconditions": {"uid": pod["metadata"]["uid"]}},
        }
        code, status = self.api.send("POST", PODS.path(name, "eviction", namespace=namespace), eviction)
        if code < HTTPStatus.BAD_REQUEST or code in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
            self._report_once(f"evicting pod {namespace}/{name}")
            return f"pod {namespace}/{name} has not ended"
        causes = (status.get("details") or {}).get("causes") or [status]
        obstacle = f"pod {namespace}/{name} cannot be evicted: {causes[0].get('message', code)}"
        self._report_once(f"waiting, as {obstacle}")
        return obstacle

    def _report_once(self, line: str) -> None:
        if line not in self._reported:
            self._reported.add(line)
            self.report(line)
