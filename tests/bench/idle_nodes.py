"""Nodes whose pods run nothing, for measuring the control plane of a cluster without kubelets.

    python -m tests.bench.idle_nodes URL TOKEN NODES LIFECYCLE

For each pod they send the requests of simulated nodes with that lifecycle, `full` or `short`.
"""

import asyncio
import random
import sys
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from minik8s.api.coordination_v1 import LEASES
from minik8s.api.core_v1 import CONFIGMAPS, EVENTS, NODES, PODS, SERVICEACCOUNTS, Node, Pod
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.client.informer import Informer
from minik8s.client.transport_rest import RestTransport
from minik8s.kit.time.clock import SystemClock
from tests.bench import reference

_WORKERS = 16
_RENEW_S, _TIMEOUT_S = 10.0, 60.0
_CAPACITY = {"cpu": "32", "memory": "256Gi", "pods": "110"}
_LEASE_NAMESPACE = "kube-node-lease"


async def serve(client: Client, nodes: int, *, is_full: bool) -> None:
    """Create the nodes, and report them as ready and their pods as running, until cancelled."""
    names = [f"node-{number}" for number in range(nodes)]
    for name in names:
        await client.create(NODES, _node(name))
    changed: asyncio.Queue[Pod | Node] = asyncio.Queue()

    def changes(type_: str, old: Any, new: Pod | Node) -> None:
        is_status = isinstance(old, Pod) and bool(old.metadata.deletionTimestamp) == bool(
            new.metadata.deletionTimestamp
        )
        if type_ != "DELETED" and not is_status:
            changed.put_nowait(new)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(_renew(client, names))
        for _ in range(_WORKERS):
            tasks.create_task(_work(client, changed, is_full=is_full))
        # A busy API server ends watches of slow clients. Informers open them again.
        for kind, selector in ((NODES, ""), (PODS, "spec.nodeName!=")):
            informer: Informer[Any] = Informer(
                client, kind, field_selector=selector, clock=SystemClock(), rng=random.Random()
            )
            informer.add_handler(changes)
            tasks.create_task(informer.run())


async def _work(client: Client, changed: asyncio.Queue[Pod | Node], *, is_full: bool) -> None:
    """Bring nodes and pods to their state. Retries, as a busy API server may not respond in time."""
    while True:
        obj = await changed.get()
        try:
            await (_follow_pod(client, obj, is_full=is_full) if isinstance(obj, Pod) else _follow_node(client, obj))
        except StatusError as error:
            if error.reason not in ("NotFound", "Conflict"):  # Deleted or replaced meanwhile.
                changed.put_nowait(obj)


async def _follow_pod(client: Client, pod: Pod, *, is_full: bool) -> None:
    name, place = pod.metadata.name, {"namespace": pod.metadata.namespace}

    async def report(status: dict[str, Any]) -> None:
        await client.patch(PODS, name, {"status": status}, subresource="status", **place)

    if pod.metadata.deletionTimestamp:
        if is_full:
            await report({"observedGeneration": pod.metadata.generation})
            await _record(client, pod, "Killing")
            await report(_unready(pod, "Failed", {"terminated": {"exitCode": 143, "finishedAt": _now()}}))
        await client.delete(PODS, name, grace_period_s=0, **place)
        return
    if is_full:
        waiting = _unready(pod, "Pending", {"waiting": {"reason": "ContainerCreating"}})
        await report(waiting)
        with suppress(StatusError):  # The controllers may not publish it.
            await client.get(CONFIGMAPS, "kube-root-ca.crt", **place)
        bound = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": pod.metadata.uid}
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"boundObjectRef": bound}}
        await client.create_subresource(SERVICEACCOUNTS, pod.spec.serviceAccountName, "token", request, **place)
        await report({"conditions": [*waiting["conditions"], _condition("PodReadyToStartContainers")]})
        for reason in ("Pulling", "Pulled", "Created", "Started"):
            await _record(client, pod, reason)
    await report(_status(pod))


async def _record(client: Client, pod: Pod, reason: str) -> None:
    meta = pod.metadata
    event = {
        "metadata": {"name": f"{meta.name}.{reason.lower()}"},
        "involvedObject": {"kind": "Pod", "name": meta.name, "namespace": meta.namespace, "uid": meta.uid},
        "source": {"component": "kubelet", "host": pod.spec.nodeName},
        "type": "Normal",
        "reason": reason,
        "message": reason,
    }
    with suppress(StatusError):  # As a kubelet, which drops events that it cannot write.
        await client.create(EVENTS, event, namespace=meta.namespace)


async def _follow_node(client: Client, node: Node) -> None:
    """Report a node as ready again that missed renewals of its Lease."""
    if not _is_ready(node):
        await client.patch(NODES, node.metadata.name, {"status": {"conditions": [_ready()]}}, subresource="status")


def _is_ready(obj: Pod | Node) -> bool:
    return any(each.type == "Ready" and each.status == "True" for each in obj.status.conditions or ())


async def _renew(client: Client, names: list[str]) -> None:
    """Renew the Leases of all nodes."""
    for name in names:
        lease = {"metadata": {"name": name}, "spec": {"holderIdentity": name, "leaseDurationSeconds": 40}}
        await client.create(LEASES, lease, namespace=_LEASE_NAMESPACE)
    while True:
        for name in names:
            spec = {"renewTime": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")}
            with suppress(StatusError):  # A Lease may miss some renewals.
                await client.patch(LEASES, name, {"spec": spec}, namespace=_LEASE_NAMESPACE)
        await asyncio.sleep(_RENEW_S)


def _node(name: str) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "status": {"capacity": _CAPACITY, "allocatable": _CAPACITY, "conditions": [_ready()]},
    }


def _ready() -> dict[str, Any]:
    return _condition("Ready") | {"reason": "KubeletReady", "lastHeartbeatTime": _now()}


def _status(pod: Pod) -> dict[str, Any]:
    running = {"ready": True, "started": True, "restartCount": 0, "state": {"running": {"startedAt": _now()}}}
    conditions = ("PodScheduled", "Initialized", "ContainersReady", "Ready")
    return {
        "phase": "Running",
        "startTime": _now(),
        "podIP": "10.0.0.1",
        "podIPs": [{"ip": "10.0.0.1"}],
        "conditions": [_condition(kind) for kind in conditions],
        "containerStatuses": [
            running | {"name": each.name, "image": each.image, "imageID": each.image} for each in pod.spec.containers
        ],
    }


def _unready(pod: Pod, phase: str, state: dict[str, Any]) -> dict[str, Any]:
    containers = [
        each | {"ready": False, "started": False, "state": state} for each in _status(pod)["containerStatuses"]
    ]
    unready = [_condition(kind) | {"status": "False"} for kind in ("ContainersReady", "Ready")]
    conditions = [_condition("PodScheduled"), _condition("Initialized"), *unready]
    return {"phase": phase, "conditions": conditions, "containerStatuses": containers}


def _condition(kind: str) -> dict[str, Any]:
    return {"type": kind, "status": "True", "lastTransitionTime": _now()}


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


async def main(url: str, token: str, nodes: int, lifecycle: str) -> None:
    """Serve until the process ends."""
    transport = RestTransport(url, tls=reference.tls(), bearer_token=token, timeout_s=_TIMEOUT_S)
    await serve(Client(transport, field_manager="nodes"), nodes, is_full=lifecycle == "full")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]))
