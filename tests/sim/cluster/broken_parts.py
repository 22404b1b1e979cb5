"""Parts that stay broken or slow until the end of a run, and the rules that they cost no Lease and no healthy server.

`story` expects all work that does not depend on such a part in the usual time. `goals` says which work does.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from random import Random
from typing import Any

import msgspec

from minik8s.api.errors import StatusError
from minik8s.api.request import JSON_PATCH, Request
from minik8s.client.server_failover import ServerFailover, ServerStanding
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.cluster import samples
from tests.sim.cluster.connections import SERVER_HOSTS
from tests.sim.cluster.history import AGGREGATED_GROUP, SERVERS, Change
from tests.sim.cluster.hosts import Host, current_process
from tests.sim.cluster.objects import NEIGHBOUR, Document
from tests.sim.cluster.plan import Step
from tests.sim.cluster.users import Users
from tests.sim.cluster.weather import lasting
from tests.sim.cluster.world import World

_AFTERMATH_S = 22.0  # of a fault, in which a Lease may still expire
_TURN_S = 0.05  # of a starved process
_WRITES_OF_PODS = (("CREATE", "pods"), ("CREATE", "pods/binding"))
_WRITES = (*_WRITES_OF_PODS, ("UPDATE", "*/status"))

StayAway = Callable[[ServerFailover, ServerStanding], Awaitable[None]]


def check_term(world: World, change: Change) -> None:
    """A leader keeps its Lease unless a fault has struck its own requests. The operator steps down by itself."""
    if change.obj.kind != "Lease" or change.obj.namespace != "kube-system" or not (change.before and change.after):
        return
    holder = change.before["spec.holderIdentity"]
    if not holder or holder == change.after["spec.holderIdentity"] or holder.startswith("operator"):
        return
    if not world.excuses("a fault has struck the leader", _is_struck(world, holder.partition("_")[0])):
        world.fail("a healthy leader keeps its Lease", f"{holder} loses it", change.after)


def checking_departures(stay_away: StayAway) -> StayAway:
    """Wrap the method with which a client leaves an API server. That costs it all its requests and watches there."""

    async def stay_away_checked(failover: ServerFailover, server: ServerStanding) -> None:
        host, world = current_process().name, current_process().world
        is_in_use = server.has_served and server.channel.is_ready
        if is_in_use and not world.excuses("a fault has struck a server or its client", _is_struck(world, host)):
            world.fail("a healthy server is not left", f"{host} leaves {server.channel.address}")
        await stay_away(failover, server)

    return stay_away_checked


def _is_struck(world: World, host: str) -> bool:
    since_s = world.scheduler.now_s - _AFTERMATH_S
    delays = [delay for delay in world.history.delays if delay.may_end_terms and delay.end_s > since_s]
    return any(delay.host in (host, SERVERS) for delay in delays)


async def _silence_webhooks(world: World, users: Users, step: Step) -> None:
    await _fail(world, "webhook", is_silent=True)


async def _refuse_webhooks(world: World, users: Users, step: Step) -> None:
    await _fail(world, "webhook", is_silent=False)


async def _break_webhook_of_neighbour(world: World, users: Users, step: Step) -> None:
    rng = Random(step.seed)
    policy = rng.choice(("Fail", "Ignore"))
    async with _registering_webhook(users, rng, "neighbour", NEIGHBOUR, rng.choice(_WRITES), policy):
        await _fail(world, "neighbour", is_silent=rng.random() < 0.8)


async def _silence_ignored_webhook(world: World, users: Users, step: Step) -> None:
    """Each write that the webhook concerns takes effect after its timeout."""
    rng = Random(step.seed)
    async with _registering_webhook(users, rng, "ignored", "default", rng.choice(_WRITES_OF_PODS), "Ignore"):
        await _fail(world, "ignored", is_silent=True)


def _registering_webhook(
    users: Users, rng: Random, name: str, namespace: str, write: tuple[str, str], policy: str
) -> contextlib.AbstractAsyncContextManager[None]:
    kind = rng.choice(("mutating", "validating"))
    webhook = samples.webhook(name, [write[0]], write[1], policy) | {"timeoutSeconds": rng.choice((10, 20, 30, 30))}
    webhook["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
    story = f"the {kind} webhook «{name}» checks {' '.join(write)} in {namespace}"
    users.world.scheduler.tell(f"{story}, with {policy} after {webhook['timeoutSeconds']} s")
    place = ("admissionregistration.k8s.io", "v1", f"{kind}webhookconfigurations")
    return _registering(users, place, name, {"webhooks": [webhook]})


async def _break_conversion(world: World, users: Users, step: Step) -> None:
    """Store widgets in their next version, as an upgrade of their operator does. The old ones need its webhook."""
    patch = [{"op": "add", "path": f"/spec/versions/{place}/storage", "value": bool(place)} for place in range(2)]
    place = ("apiextensions.k8s.io", "v1", "customresourcedefinitions", "", "widgets.example.com")
    world.loop.spawn(_send(users, Request("patch", *place, body=msgspec.json.encode(patch), content_type=JSON_PATCH)))
    await _fail(world, "conversion", is_silent=Random(step.seed).random() < 0.5)


async def _damage_secret(world: World, users: Users, step: Step) -> None:
    key = b"/registry/secrets/kube-public/old"

    async def write(**operation: Any) -> None:
        await world.store.connect().txn(rpc.TxnRequest(success=[rpc.RequestOp(**operation)]))

    await write(request_put=rpc.PutRequest(key=key, value=b"k8s:enc:aesgcm:v1:lost:"))
    try:
        with world.lagging_everywhere("secrets"):
            await _last(world, "a Secret of another namespace cannot be read", "secrets")
    finally:
        await write(request_delete_range=rpc.DeleteRangeRequest(key=key))


async def _break_aggregated_server(world: World, users: Users, step: Step) -> None:
    """Register a server, and remove it when the fault ends. As upstream, no namespace goes while it is down."""
    name = f"v1.{AGGREGATED_GROUP}"
    service = msgspec.json.encode(samples.BACKEND_OF_APIS.draw(Random(0), "apis") | {"metadata": {"name": "apis"}})
    await _send(users, Request("create", "", "v1", "services", "default", body=service))
    place = ("apiregistration.k8s.io", "v1", "apiservices")
    async with _registering(users, place, name, samples.METRICS_API.draw(Random(0), name)):
        await asyncio.sleep(2)
        await _fail(world, "aggregated server", is_silent=Random(step.seed).random() < 0.5)


async def _exhaust_quota(world: World, users: Users, step: Step) -> None:
    place = ("", "v1", "resourcequotas", world.theme.namespace)
    async with _registering(users, place, "full", {"spec": {"hard": {"count/jobs.batch": "0"}}}):
        await _last(world, "a quota has no room for Jobs", "quota")


async def _starve(world: World, users: Users, step: Step) -> None:
    """Let a leader run only for a tenth of the time."""
    rng = Random(step.seed)
    if host := world.leader(rng.choice(world.theme.components)):
        world.scheduler.tell(f"{host.name} is starved from now on")
        with world.delaying(host.name, reorders=False, may_end_terms=False):
            await _ration(host, rng, 0.8)


async def _starve_machine(world: World, users: Users, step: Step) -> None:
    """Let all processes wait for their turns. The API servers have the most work, and so wait the longest."""
    rng = Random(step.seed)
    servers_s, others_s = rng.choice((0.6, 1.2, 1.2)), rng.choice((0.1, 0.4))
    world.scheduler.tell(f"from now on, servers pause for up to {servers_s} s, and all others for up to {others_s} s")
    with world.delaying(SERVERS, may_end_terms=False):
        async with asyncio.TaskGroup() as tasks:
            for host in world.hosts.values():
                tasks.create_task(_ration(host, rng, servers_s if host.component == SERVERS else others_s))


async def _ration(host: Host, rng: Random, pause_max_s: float) -> None:
    while True:
        host.freeze()
        try:
            await asyncio.sleep(rng.uniform(pause_max_s / 6, pause_max_s))
        finally:
            host.thaw()
        await asyncio.sleep(_TURN_S)


async def _fail(world: World, part: str, *, is_silent: bool) -> None:
    """Let a part of `backends` fail. A write that ignores the failure of a silent webhook takes effect late."""
    is_late = is_silent and part != "aggregated server"
    delay = world.delaying(SERVERS, may_end_terms=False) if is_late else contextlib.nullcontext()
    with delay, lasting(world.weather.outages, f"silent {part}" if is_silent else part):
        await _last(world, f"«{part}» {'does not respond' if is_silent else 'is down'}", part)


async def _last(world: World, story: str, part: str) -> None:
    world.scheduler.tell(f"{story} from now on")
    with lasting(world.weather.disabled, part):
        await asyncio.Event().wait()


@contextlib.asynccontextmanager
async def _registering(users: Users, place: tuple[str, ...], name: str, document: Document) -> AsyncIterator[None]:
    try:
        await _send(users, Request("create", *place, body=msgspec.json.encode(document | {"metadata": {"name": name}})))
        yield
    finally:
        await _send(users, Request("delete", *place, name=name))


async def _send(users: Users, request: Request) -> None:
    for server in SERVER_HOSTS * 2:  # One of them may be down.
        with contextlib.suppress(StatusError):
            await users.transports[server].call(request)
            return


BROKEN_PARTS: dict[str, Callable[[World, Users, Step], Awaitable[None]]] = {
    "silence webhooks": _silence_webhooks,
    "refuse webhooks": _refuse_webhooks,
    "break a webhook of the neighbour": _break_webhook_of_neighbour,
    "silence an ignored webhook": _silence_ignored_webhook,
    "break a conversion": _break_conversion,
    "damage a secret": _damage_secret,
    "break an aggregated server": _break_aggregated_server,
    "exhaust a quota": _exhaust_quota,
    "starve": _starve,
    "starve the machine": _starve_machine,
}
