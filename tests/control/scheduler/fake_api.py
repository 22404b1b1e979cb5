"""A scheduler at work on objects in a dict, for tables of cases in virtual time.

This starts much faster than the API server of `running.py`, and accepts objects in any state. It has no defaults,
validation or preconditions, and names are unique across namespaces. Tests of conflicts need the real server.
"""

import asyncio
import contextlib
import json
import random
from collections import defaultdict

import msgspec

from minik8s.api import errors
from minik8s.api.request import Response, WatchEvent
from minik8s.client.client import Client
from minik8s.client.leader import LeaderElectionTiming
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.scheduler.config.parsing import parse_configuration
from minik8s.control.scheduler.scheduler import Config, Scheduler
from minik8s.kit.data.json_tree import apply_merge_patch
from tests.control.apiserver.harness import running
from tests.control.scheduler.factories import DELETING, node
from tests.control.scheduler.running import HEAD
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import SteeredTransport, settle

MOMENT_S = 0.01  # The scheduler reacts within this time, but no back-off ends.


class FakeApi:
    """A Transport that stores what it is sent. The changes of a test return when the scheduler has reacted."""

    def __init__(self):
        self.objects = defaultdict(dict)  # plural → name → document
        self.revision = 1
        self.transport = SteeredTransport(self)
        self.scheduler = None
        self.refused = set()  # the plurals, names and subresources whose requests fail
        self.unreported = set()  # the plurals whose changes no watch reports
        self._held = {}
        self._watches = {}

    async def add(self, plural, *objects):
        for obj in objects:
            self.store(plural, obj)
        await settle(MOMENT_S)

    async def change(self, plural, name, patch):
        """Applies a merge patch; None deletes the object."""
        if patch is None:
            self._publish(plural, "DELETED", self.objects[plural].pop(name))
        else:
            self._patch(plural, name, patch)
        await settle(MOMENT_S)

    @contextlib.asynccontextmanager
    async def holding(self, *words):
        """Lets the requests for these plurals, names or subresources wait until the end of the block."""
        ended = asyncio.Event()
        self._held |= dict.fromkeys(words, ended)
        yield
        ended.set()
        await settle(MOMENT_S)

    def break_kind(self, plural):
        self.refused.add(plural)
        self._watches[plural].events.put_nowait(None)

    def placed(self):
        return self._of_pods("spec", "nodeName")

    def nominated(self):
        return self._of_pods("status", "nominatedNodeName")

    def terminating(self):
        return set(self._of_pods("metadata", "deletionTimestamp"))

    def refusal(self, name):
        conditions = self._of_pods("status", "conditions").get(name, ())
        return "".join(f"{each['reason']}: {each['message']}" for each in conditions)

    def events(self, name):
        events = [each for each in self.objects["events"].values() if each["involvedObject"]["name"] == name]
        return [f"{each['type']} {each['reason']}: {each['message']}" for each in events]

    def bindings(self):
        """The pods for which the scheduler has sent a binding, in order."""
        return [each.name for each in self.transport.writes if each.subresource == "binding"]

    def metric(self, name, **labels):
        return self.scheduler.registry.get_sample_value(f"scheduler_{name}", labels) or 0

    def attempts(self, result):
        return self.metric("schedule_attempts_total", result=result, profile="default-scheduler")

    def store(self, plural, obj):
        document = json.loads(msgspec.json.encode(obj))
        name = document["metadata"]["name"]
        self._publish(plural, "MODIFIED" if name in self.objects[plural] else "ADDED", document)
        self.objects[plural][name] = document
        return document

    async def call(self, request):
        await self._admit(request)
        return Response(msgspec.json.encode(self._answer(request)), self.revision)

    async def watch(self, request):
        await self._admit(request)
        self._watches[request.resource] = _Watch(self)
        return self._watches[request.resource]

    async def _admit(self, request):
        for word in (request.resource, request.name, request.subresource):
            if word in self._held:
                await self._held[word].wait()
            if word in self.refused:
                raise errors.StatusError("Forbidden", "refused", code=403)

    def _answer(self, request):
        plural, name, body = request.resource, request.name, json.loads(request.body or "{}")
        if request.verb == "list":
            return {"metadata": {"resourceVersion": str(self.revision)}, "items": list(self.objects[plural].values())}
        if request.verb in ("create", "update") and not request.subresource:
            return self.store(plural, body)
        if name not in self.objects[plural]:
            raise errors.not_found(plural, request.group, name)
        if request.verb == "get":
            return self.objects[plural][name]
        if request.subresource == "binding":
            body = {"spec": {"nodeName": body["target"]["name"]}, "status": {"nominatedNodeName": None}}
        return self._patch(plural, name, {"metadata": DELETING} if request.verb == "delete" else body)

    def _patch(self, plural, name, patch):
        return self.store(plural, apply_merge_patch(self.objects[plural][name], patch))

    def _publish(self, plural, type_, document):
        self.revision += 1
        document["metadata"]["resourceVersion"] = str(self.revision)
        if plural not in self.unreported and (watch := self._watches.get(plural)):
            watch.events.put_nowait(WatchEvent(type_, msgspec.json.encode(document), self.revision))

    def _of_pods(self, part, field):
        return {name: value for name, pod in self.objects["pods"].items() if (value := pod.get(part, {}).get(field))}


class _Watch:
    """A WatchStream of the changes since it was opened."""

    def __init__(self, api):
        self._api = api
        self.events = asyncio.Queue()

    async def __aiter__(self):
        while event := await self.events.get():
            yield event

    async def request_progress(self):
        self.events.put_nowait(WatchEvent("BOOKMARK", b"{}", self._api.revision))

    async def close(self):
        pass


@contextlib.asynccontextmanager
async def fake_cluster(*pods, profile=None, plugin=None, config=None, refused=(), **objects):
    """Starts a scheduler on pods, and on other objects by their plural. Without `nodes`, there is n1 with 4 cpus.

    `plugin` is the class of a user's plugin, which is enabled under the name Mine.
    """
    api = FakeApi()
    api.refused.update(refused)
    for plural, listed in {"nodes": [node()], "pods": pods, **objects}.items():
        for obj in listed:
            api.store(plural, obj)
    enabled = {"plugins": {"multiPoint": {"enabled": [{"name": "Mine"}]}}} if plugin else {}
    text = f"{HEAD}profiles: [{json.dumps(apply_merge_patch(enabled, profile or {}))}]"
    options = {"leader_elect": False, "timing": LeaderElectionTiming(5, 3, 1)} | (config or {})
    api.scheduler = Scheduler(
        Config(settings=parse_configuration(text.encode()), **options),
        Client(api.transport, field_manager="kube-scheduler"),
        clock=LoopClock(),
        rng=random.Random(1),
        identity="test",
        compile_selector=compile_selector,
        find={"Mine": plugin}.get,
    )
    async with running(api.scheduler.run()):
        await settle(MOMENT_S)
        yield api


def without(plugin, point="multiPoint"):
    """A profile in which a plugin is disabled."""
    return {"plugins": {point: {"disabled": [{"name": plugin}]}}}


def named(name, **fields):
    """An object in the namespace of the pods of `factories.py`."""
    return {"metadata": {"name": name, "namespace": "d", "uid": name}, **fields}


WITH_VOLUME = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}
LATE_VOLUME = {  # A pod WITH_VOLUME gets a node, and then waits for a provisioner.
    "storageclasses": [
        {"metadata": {"name": "late"}, "provisioner": "a.b", "volumeBindingMode": "WaitForFirstConsumer"}
    ],
    "persistentvolumeclaims": [named("data", spec={"storageClassName": "late"})],
}
WITH_GPU = {"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]}


def gpu_slice(on, *devices):
    pool = {"name": on, "generation": 1, "resourceSliceCount": 1}
    return {"metadata": {"name": on}, "spec": {"driver": "a.b", "nodeName": on, "pool": pool, "devices": devices}}


def gpus(count):
    return {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": count}


def one_gpu(request=None, **device):
    """The objects that a pod WITH_GPU needs: a device on n1, its class, and the claim."""
    requests = [{"name": "gpu"} | (request or {"exactly": gpus(1)})]
    return {
        "deviceclasses": [{"metadata": {"name": "gpu"}, "spec": {}}],
        "resourceslices": [gpu_slice("n1", {"name": "gpu-0", **device})],
        "resourceclaims": [named("gpu", spec={"devices": {"requests": requests}})],
    }
