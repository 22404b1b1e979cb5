"""The rule that every cache comes to equal the store: those of all informers, and those of the API servers."""

import random
from collections.abc import Iterator
from typing import Any

import msgspec

from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.api.request import Request
from minik8s.client.client import Client
from minik8s.client.informer import Informer
from minik8s.client.transport import WatchStream
from minik8s.kit.time.clock import LoopClock
from tests.sim.cluster.connections import SERVER_HOSTS
from tests.sim.cluster.goals import Complaint
from tests.sim.cluster.history import UNREAD
from tests.sim.cluster.objects import Object
from tests.sim.cluster.samples import WIDGETS
from tests.sim.cluster.users import Users
from tests.sim.cluster.world import World

_UNCOMPARED = ("leases", *UNREAD)


def stale_informers(world: World) -> Iterator[Complaint]:
    for host in world.hosts.values():
        for informer in host.process.informers if host.process and world.serves(host.name) else ():
            if informer.kind.plural not in _UNCOMPARED and _is_readable(world, informer.kind.name):
                cached = {key: obj.metadata.resourceVersion for key, obj in informer.items.items()}
                yield from _differences(f"the cache of {host.name}", cached, _selected(world, informer))


async def stale_servers(world: World, users: Users) -> list[Complaint]:
    """List the theme's kinds at each API server, from its cache."""
    complaints = []
    for kind in dict.fromkeys(sample.kind for sample in world.theme.samples):
        for host in SERVER_HOSTS if _is_readable(world, kind.name) else ():
            request = Request("list", kind.group, kind.version, kind.plural, query={"resourceVersion": "0"})
            try:
                response = await users.transports[host].call(request)
            except StatusError as error:
                complaints.append(Complaint(f"{host} cannot list {kind.plural}: {error.reason}"))
                continue
            listed = [Object(item | {"kind": kind.name}, 0) for item in msgspec.json.decode(response.body)["items"]]
            cached = {_key(obj): obj["metadata.resourceVersion"] for obj in listed}
            complaints += _differences(f"the cache of {host}", cached, world.history.now.all(kind.name))
    return complaints


def _is_readable(world: World, kind: str) -> bool:
    return kind != "Widget" or (world.history.now.is_served(kind) and world.serves("webhook"))


def _selected(world: World, informer: Informer[Any]) -> list[Object]:
    path, _, value = informer._field_selector.partition("=")
    objects = world.history.now.all(informer.kind.name)
    if path == "status.phase!":
        return [pod for pod in objects if pod["status.phase"] not in ("Succeeded", "Failed")]
    return [obj for obj in objects if not path or obj[path] == value]


def _differences(cache: str, versions: dict[str, str], stored: list[Object]) -> Iterator[Complaint]:
    for obj in stored:
        if (version := versions.pop(_key(obj), None)) != str(obj.revision):
            yield Complaint(f"{cache} has {obj} in the version {version}", obj)
    for key in versions:
        yield Complaint(f"{cache} has {key}, which is gone")


def _key(obj: Object) -> str:
    return f"{obj.namespace}/{obj.name}" if obj.namespace else obj.name


class _Widget(msgspec.Struct):
    """A widget with all its fields."""

    metadata: ObjectMeta
    spec: dict[str, int] = {}


class Operator:
    """A user's program that watches widgets through a load balancer. Their events must have all stored fields."""

    def __init__(self, world: World, users: Users) -> None:
        self._world, self._users, self._rng = world, users, random.Random(world.seed)

    async def run(self) -> None:
        client = Client(self, field_manager="operator")
        informer = Informer(client, WIDGETS.read_as(_Widget), clock=LoopClock(), rng=self._rng)
        informer.add_handler(self._check_event)
        await informer.run()

    async def call(self, request: Request) -> Any:
        return await self._users.transports[self._rng.choice(SERVER_HOSTS)].call(request)

    async def watch(self, request: Request) -> WatchStream:
        return await self._users.transports[self._rng.choice(SERVER_HOSTS)].watch(request)

    def _check_event(self, type_: str, old: _Widget | None, new: _Widget) -> None:
        """A field may be missing only if a definition has lacked it since the object was written."""
        history, revision = self._world.history, int(new.metadata.resourceVersion)
        stored = [
            change.after for change in history.changes_of("Widget", new.metadata.name) if change.revision == revision
        ]
        if type_ == "DELETED" or not stored or stored[0] is None:
            return
        lost = set(stored[0]["spec"] or ()) - set(new.spec)
        for state in history.states(history.times_s[revision]) if lost else ():
            definition = state.get("CustomResourceDefinition", "widgets.example.com")
            schema = definition["spec.versions"][0]["schema"]["openAPIV3Schema"] if definition else None
            lost &= set(schema["properties"]["spec"]["properties"] if schema else ())
        if lost:
            self._world.fail("an event has the stored object", f"that of {stored[0]} lacks {min(lost)}", stored[0])
