"""What a story can do and expect in its namespace. It also plays the scheduler and the kubelets."""

import asyncio
import json

from minik8s.api.request import MERGE_PATCH, Request
from minik8s.control.controllers.shared.builtin_kinds import KINDS
from minik8s.kit.time.clock import timestamp
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import node_document, pod_document

STEP_S = 5
WEB = {"app": "web"}
HELD = {"finalizers": ["example.com/test"]}
_KINDS = {kind.plural: kind for kind in KINDS}


async def next_step():
    await asyncio.sleep(STEP_S - (asyncio.get_running_loop().time() + 0.001) % STEP_S + 0.001)


def template(image="app:1", **spec):
    return {
        "metadata": {"labels": WEB},
        "spec": pod_document(container={"image": image}, spec={"nodeName": "n1"} | spec)["spec"],
    }


class Story:
    """The first read after a write waits for the next step, in which the controllers converge and are checked."""

    def __init__(self, transport, name):
        self.name = name
        self._transport = transport
        self._has_written = False

    async def create(self, plural, name="w", *, metadata=None, **fields):
        kind = _KINDS[plural]
        metadata = {"name": name, "labels": {"story": self.name}} | (metadata or {})
        return await self._send(
            "create", plural, "", fields | {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata}
        )

    async def patch(self, plural, name="w", subresource="", **patch):
        subresource = "status" if "status" in patch else subresource
        await self._send("patch", plural, name, patch, subresource=subresource, content_type=MERGE_PATCH)

    async def delete(self, plural, name="w", **options):
        await self._send("delete", plural, name, {"propagationPolicy": "Background"} | options)

    async def add_node(self, name, labels=None, **metadata):
        metadata["labels"] = {"story": self.name} | (labels or {})
        await self.create("nodes", **node_document(name, metadata=metadata))

    async def add_pod(self, name="w", metadata=None, **spec):
        return await self.create(
            "pods", name, metadata={"labels": WEB} | (metadata or {}), spec=template(**spec)["spec"]
        )

    async def report(self, *pods, phase="Running", ready=True, **status):
        condition = {
            "type": "Ready",
            "status": str(ready and phase == "Running"),
            "lastTransitionTime": timestamp(LoopClock()),
        }
        for name in pods:
            await self.patch("pods", name, status={"phase": phase, "conditions": [condition]} | status)

    async def remove(self, *pods):
        for name in pods:
            await self.delete("pods", name, gracePeriodSeconds=0)

    async def pods(self, state):
        """The names of the pods in a phase, or of those that are Terminating."""
        return [pod["metadata"]["name"] for pod in await self.read("pods") if _state(pod) == state]

    async def run_kubelets(self):
        pending = await self.pods("Pending")
        await self.remove(*await self.pods("Terminating"))
        await self.report(*pending)

    async def wait(self, steps=1):
        self._has_written = False
        for _ in range(steps):
            await next_step()

    async def read(self, plural, path=""):
        """All values at a path in the story's objects of a kind. Lists on the way are flattened."""
        if self._has_written:
            await self.wait()
        is_labeled = not _KINDS[plural].namespaced and plural != "volumeattachments"
        query = {"labelSelector": f"story={self.name}"} if is_labeled else {}
        values = (await self._send("list", plural, query=query))["items"]
        for key in filter(None, path.split(".")):
            found = [value[key] for value in values if value.get(key) is not None]
            values = []
            for value in found:
                values += value if isinstance(value, list) else [value]
        return values

    async def expect(self, plural, path, *expected):
        found = await self.read(plural, path)
        assert sorted(found, key=str) == sorted(expected, key=str), f"{plural} {path}: {found}"

    async def expect_status(self, plural, **expected):
        [status] = await self.read(plural, "status")
        assert {name: status.get(name) or 0 for name in expected} == expected, status

    async def expect_pods(self, states):
        found = sorted(map(_state, await self.read("pods")))
        assert found == sorted(states.split()), found

    async def _send(self, verb, plural, name="", body=None, **fields):
        kind = _KINDS[plural]
        self._has_written |= verb != "list"
        namespace = self.name if kind.namespaced else ""
        encoded = json.dumps(body).encode() if body else b""
        request = Request(verb, kind.group, kind.version, plural, namespace, name, body=encoded, **fields)
        return json.loads((await self._transport.call(request)).body)


def _state(pod):
    return "Terminating" if pod["metadata"].get("deletionTimestamp") else pod["status"]["phase"]
