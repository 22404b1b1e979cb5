"""The pod garbage collector: deletes pods that no kubelet can delete, and the oldest of too many finished pods.

Normally the kubelet completes the deletion of its pods. The controller does so for pods on deleted Nodes, so that their
owners can replace them. As upstream, the Node must have been missing for a while, and its absence is confirmed by the
server. For existing Nodes, the taint `out-of-service` has to say that the machine is off. Deleted pods that were never
scheduled and are kept by a finalizer are marked as failed, too.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from minik8s.api.core_v1 import NODES, PODS, Node, Pod
from minik8s.api.errors import StatusError
from minik8s.api.request import STRATEGIC_MERGE_PATCH
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.control.controllers.nodes.node_health import ready_status
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.concurrent_writes import write_concurrently
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.reconcile_pacing import ReconcilePacing
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import timestamp

log = get_logger(__name__)

QUARANTINE_S = 40.0
ENDED_MAX = 12_500
OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
_ENDED = "*"  # the key for finished pods; no node can have this name
_UNPLACED = "?"  # the key for deleted pods that were never scheduled


def finished_pods_to_delete(ended: Sequence[Pod], *, limit: int = ENDED_MAX) -> list[Pod]:
    """Returns the finished pods beyond the limit: evicted ones first, then the oldest."""

    def rank(pod: Pod) -> tuple[bool, str, str]:
        assert pod.metadata is not None
        is_evicted = pod.status is not None and pod.status.reason == "Evicted"
        return not is_evicted, str(pod.metadata.creationTimestamp), pod.metadata.name or ""

    return sorted(ended, key=rank)[: len(ended) - limit] if len(ended) > limit else []


def is_out_of_service(node: Node) -> bool:
    """Whether the node is not ready and has the taint `out-of-service`, so that no container runs there."""
    taints = (node.spec.taints if node.spec else None) or ()
    return ready_status(node) != "True" and any(taint.key == OUT_OF_SERVICE for taint in taints)


class PodGarbageCollector:
    """Deletes pods that no kubelet can delete, and the oldest finished pods if there are too many.

    Keys are names of nodes, one key for all finished pods, and one for deleted pods without a node.
    """

    name = "podgc"

    def __init__(self, context: Context) -> None:
        self._context = context
        self._nodes = context.informer(COMPACT_NODES)
        self._pods = context.informer(COMPACT_PODS)
        self._pods.add_index("node", lambda pod: [pod.spec.nodeName] if pod.spec and pod.spec.nodeName else [])
        self._pods.add_index("unplaced", lambda pod: [_UNPLACED] if _is_unscheduled_terminating(pod) else [])
        self._pods.add_index("ended", lambda pod: [_ENDED] if _has_ended(pod) else [])
        self._pacing = ReconcilePacing(context.clock, pause_per_object_s=100e-6)
        self._missing: dict[str, float] = {}  # node → since when it has been missing

    def watches(self) -> Iterable[Watch]:
        return (Watch(COMPACT_NODES, lambda node: [node.metadata.name]), Watch(COMPACT_PODS, self._keys_of_pod))

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        if key == _ENDED:
            if left_s := self._pacing.pause_left_s(key):
                return left_s
            ended = self._pods.by_index("ended", _ENDED)
            await self._force_delete_pods(finished_pods_to_delete(ended), writes)
            self._pacing.start_pause(key, len(ended))
            return None
        if key == _UNPLACED:
            await self._force_delete_pods(self._pods.by_index("unplaced", _UNPLACED), writes)
            return None
        pods, node = self._pods.by_index("node", key), self._nodes.get(key)
        if not pods or node is not None:
            self._missing.pop(key, None)
            if node is not None and is_out_of_service(node):
                await self._force_delete_pods(filter(pod_rules.is_terminating, pods), writes)
            return None
        now_s = self._context.clock.monotonic_s()
        left_s = self._missing.setdefault(key, now_s) + QUARANTINE_S - now_s
        if left_s > 0:
            return left_s
        if await self._node_exists(key):
            return QUARANTINE_S
        log.warning("deleting pods of a node that no longer exists", node=key, pods=len(pods))
        await self._force_delete_pods(pods, writes, message="PodGC: node no longer exists")
        return None

    async def _node_exists(self, node: str) -> bool:
        try:
            await self._context.client.get(NODES, node)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            return False
        return True

    async def _force_delete_pods(self, pods: Iterable[Pod], writes: Writes, *, message: str = "") -> None:
        await write_concurrently(pods, lambda pod: self._force_delete_pod(pod, writes, message=message))

    async def _force_delete_pod(self, pod: Pod, writes: Writes, *, message: str = "") -> None:
        """Marks the pod as Failed, because no kubelet will, and deletes it without a grace period."""
        assert pod.metadata is not None
        name, namespace, uid = pod.metadata.name or "", pod.metadata.namespace or "", pod.metadata.uid or ""
        if not _has_ended(pod):
            observed = {"observedGeneration": pod.metadata.generation or 0}
            status: dict[str, Any] = {"phase": "Failed"} | observed
            if message:
                why = {"type": "DisruptionTarget", "status": "True", "reason": "DeletionByPodGC", "message": message}
                status["conditions"] = [why | observed | {"lastTransitionTime": timestamp(self._context.clock)}]
            patch = {"metadata": {"uid": uid}, "status": status}
            try:
                await writes.patch(
                    PODS, name, patch, namespace=namespace, patch_type=STRATEGIC_MERGE_PATCH, subresource="status"
                )
            except StatusError as error:
                if error.reason != "NotFound":
                    raise
                return
        await writes.delete(PODS, name, namespace=namespace, uid=uid, grace_period_s=0)

    def _keys_of_pod(self, pod: Pod) -> Iterable[str]:
        name = pod.spec.nodeName if pod.spec else None
        node = self._nodes.get(name) if name else None
        if name and (node is None or (pod_rules.is_terminating(pod) and is_out_of_service(node))):
            yield name
        if _is_unscheduled_terminating(pod):
            yield _UNPLACED
        if _has_ended(pod) and len(self._pods.store.indexed("ended", _ENDED)) > ENDED_MAX:
            yield _ENDED


def _is_unscheduled_terminating(pod: Pod) -> bool:
    return not (pod.spec and pod.spec.nodeName) and pod_rules.is_terminating_unfinished(pod)


def _has_ended(pod: Pod) -> bool:
    return pod_rules.phase(pod) in ("Succeeded", "Failed")
