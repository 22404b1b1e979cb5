"""Pods, nodes and clusters for tests of any area. CONTRIBUTING.md has an example.

The objects have the fields that the API server requires, and little else. A test passes the fields that it is about, in
the form that they have in a manifest.
"""

import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any

import msgspec

from minik8s.api.core_v1 import NODES, PODS, Node, Pod
from minik8s.client.client import Client
from tests.control.apiserver.harness import ADMIN, local_api
from tests.control.controllers import running
from tests.scenario import scenario

__all__ = ["in_process_cluster", "make_node", "make_pod", "scenario"]

Fields = Mapping[str, Any]
_NONE: Fields = MappingProxyType({})


def make_pod(
    name: str = "web", *, node: str = "", metadata: Fields = _NONE, spec: Fields = _NONE, status: Fields = _NONE
) -> Pod:
    """Return a pod with one container in the namespace `default`. It is running and ready if it has a `node`.

    The fields in `metadata`, `spec` and `status` replace the default fields of the same names.
    """
    placement = {"nodeName": node} if node else {}
    state = {"phase": "Running", "conditions": [_ready()]} if node else {"phase": "Pending"}
    document = {
        "metadata": {"name": name, "namespace": "default", **metadata},
        "spec": {"containers": [{"name": "main", "image": "any"}], **placement, **spec},
        "status": {**state, **status},
    }
    return msgspec.convert(document, Pod)


def make_node(name: str = "node-0", *, metadata: Fields = _NONE, spec: Fields = _NONE, status: Fields = _NONE) -> Node:
    """Return a ready node with 4 CPUs and 8 GiB of memory. The arguments work as those of `make_pod`."""
    resources = {"cpu": "4", "memory": "8Gi", "pods": "110"}
    document = {
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}, **metadata},
        "spec": dict(spec),
        "status": {"capacity": resources, "allocatable": resources, "conditions": [_ready()], **status},
    }
    return msgspec.convert(document, Node)


@contextlib.asynccontextmanager
async def in_process_cluster(*objects: Pod | Node, controllers: Sequence[Any] = ()) -> AsyncIterator[Client]:
    """Run an API server in this process, and yield an administrator's client for it.

    The `objects` are stored with their status before the `controllers`, a list of classes, start. There is no scheduler
    and no kubelet. As in any cluster, a new node is tainted as not ready until a controller removes the taint.
    """
    async with local_api() as api:
        client = Client(api.as_user(ADMIN), field_manager="test")
        for obj in objects:
            await _store(client, obj)
        async with running.controllers(api, *controllers):
            yield client


async def _store(client: Client, obj: Pod | Node) -> None:
    if isinstance(obj, Node):
        await client.create(NODES, obj)
        return
    # The API server keeps the status of a new Node, but not that of a new Pod.
    metadata = (await client.create(PODS, obj)).metadata
    patch = {"status": msgspec.to_builtins(obj.status)}
    await client.patch(PODS, metadata.name, patch, namespace=metadata.namespace, subresource="status")


def _ready() -> dict[str, str]:
    return {"type": "Ready", "status": "True"}
