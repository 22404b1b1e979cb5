"""The rule that every cache comes to equal the store: those of all informers, and those of the API servers."""

from collections.abc import Iterator
from typing import Any

import msgspec

from minik8s.api.errors import StatusError
from minik8s.api.request import MERGE_PATCH, Request
from minik8s.client.informer import Informer
from tests.sim.cluster.api.clients import Clients
from tests.sim.cluster.api.library import selection_of
from tests.sim.cluster.api.reads import key_of
from tests.sim.cluster.connections import SERVER_HOSTS
from tests.sim.cluster.goals import Complaint
from tests.sim.cluster.history import UNREAD, USER
from tests.sim.cluster.objects import Object
from tests.sim.cluster.world import World

_UNCOMPARED = ("leases", *UNREAD)


def stale_informers(world: World) -> Iterator[Complaint]:
    for name, informer, _ in _informers(world):
        cached = {key: obj.metadata.resourceVersion for key, obj in informer.items.items()}
        yield from _differences(f"the cache of {name}", cached, _selected(world, informer))


def damaged_informers(world: World) -> Iterator[Complaint]:
    """Of informers that have caught up, compare the content, the indexes, and what their handlers were told."""
    for name, informer, handled in _informers(world):
        cache = f"the cache of {informer.kind.plural} of {name}"
        if handled != informer.items:
            yield Complaint(f"{cache} has not told its handlers of a change")
        for obj in _selected(world, informer) if informer.kind.name != "Widget" else ():
            is_as_stored = informer.kind.api_version == obj["apiVersion"]
            if is_as_stored and informer.get(key_of(obj)) != informer._decode(msgspec.json.encode(obj.document)):
                yield Complaint(f"{cache} has {obj} with another content", obj)
        for index, values_of in informer.store._indexes.items():
            entries = set()
            for obj in informer.items.values():
                entries.update((value, id(obj)) for value in values_of(obj))
            if _indexed(informer, index) != entries:
                yield Complaint(f"{cache} has an outdated index «{index}»")


async def stale_servers(world: World, clients: Clients) -> list[Complaint]:
    """List the theme's kinds at each API server, from its cache. Each server must also complete a write."""
    complaints = []
    for kind in dict.fromkeys(sample.kind for sample in (*world.theme.samples, *clients.traffic.samples)):
        for host in SERVER_HOSTS if _is_readable(world, kind.name) else ():
            transport, place = clients.transport(USER, host), (kind.group, kind.version, kind.plural)
            try:
                response = await transport.call(Request("list", *place, query={"resourceVersion": "0"}))
                listed = [Object(item | {"kind": kind.name}, 0) for item in msgspec.json.decode(response.body)["items"]]
                cached = {key_of(obj): obj["metadata.resourceVersion"] for obj in listed}
                complaints += _differences(f"the cache of {host}", cached, world.history.now.all(kind.name))
                for obj in listed[:1] if not world.theme.controllers else ():
                    patch = Request("patch", *place, obj.namespace, obj.name, body=b"{}", content_type=MERGE_PATCH)
                    await transport.call(patch)
            except StatusError as error:
                if error.code >= 500 or (error.code == 404 and not error.name):
                    complaints.append(Complaint(f"{host} does not serve {kind.plural}: {error.message[:160]}"))
    return complaints


def _informers(world: World) -> Iterator[tuple[str, Informer[Any], dict[str, Any]]]:
    for host in world.hosts.values():
        for informer, handled in host.process.informers.items() if host.process and world.serves(host.name) else ():
            if informer.kind.plural not in _UNCOMPARED and _is_readable(world, informer.kind.name):
                yield host.name, informer, handled


def _is_readable(world: World, kind: str) -> bool:
    if kind == "Secret":
        return world.serves("secrets")
    return kind != "Widget" or (
        world.history.now.is_served(kind) and world.serves("webhook") and world.serves("conversion")
    )


def _selected(world: World, informer: Informer[Any]) -> list[Object]:
    return list(filter(selection_of(informer), world.history.now.all(informer.kind.name)))


def _indexed(informer: Informer[Any], index: str) -> set[tuple[str, int]]:
    """Return the entries of an index. Several informers can share its buckets, each with a prefix of its own."""
    entries, prefix = set(), informer.store._prefixes[index]
    for value, bucket in informer.store._buckets[index].items():
        entries.update((value, id(obj)) for key, obj in bucket.items() if key.startswith(prefix))
    return entries


def _differences(cache: str, versions: dict[str, str], stored: list[Object]) -> Iterator[Complaint]:
    for obj in stored:
        if (version := versions.pop(key_of(obj), None)) != str(obj.revision):
            yield Complaint(f"{cache} has {obj} in the version {version}", obj)
    for key in versions:
        yield Complaint(f"{cache} has {key}, which is gone")
