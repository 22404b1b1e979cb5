"""Parts that stay broken or slow until the end of a run, and the rule that they cost no leader its Lease.

`story` expects all work that does not depend on such a part in the usual time.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

import msgspec

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.aggregation.aggregator import BackendUnavailable
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.cluster.connections import SERVER_HOSTS
from tests.sim.cluster.history import AGGREGATED_GROUP, SERVERS, Change
from tests.sim.cluster.hosts import current_process
from tests.sim.cluster.plan import Step
from tests.sim.cluster.users import Users
from tests.sim.cluster.weather import lasting
from tests.sim.cluster.world import World

_AFTERMATH_S = 22.0  # of a fault, in which a Lease may still expire
_SILENCE_S = 30.0
_KINDS = [{"name": f"kind{number}", "kind": f"Kind{number}", "namespaced": True} for number in range(6)]


def check_term(world: World, change: Change) -> None:
    """A leader keeps its Lease unless a fault has struck its own requests. The operator steps down by itself."""
    if change.obj.kind != "Lease" or change.obj.namespace != "kube-system" or not (change.before and change.after):
        return
    holder = change.before["spec.holderIdentity"]
    if not holder or holder == change.after["spec.holderIdentity"] or holder.startswith("operator"):
        return
    since_s = change.at_s - _AFTERMATH_S
    delays = [delay for delay in world.history.delays if delay.may_end_terms and delay.end_s > since_s]
    is_struck = any(delay.host in (holder.partition("_")[0], SERVERS) for delay in delays)
    if not world.excuses("a fault has struck the leader", is_struck):
        world.fail("a healthy leader keeps its Lease", f"{holder} loses it", change.after)


async def _silence_webhooks(world: World, users: Users, step: Step) -> None:
    """A write that ignores its webhook's failure takes effect after the timeout."""
    with world.delaying(SERVERS, may_end_terms=False), lasting(world.weather.outages, "silent webhook"):
        await _last(world, "webhooks do not respond", "webhook")


async def _refuse_webhooks(world: World, users: Users, step: Step) -> None:
    with lasting(world.weather.outages, "webhook"):
        await _last(world, "webhooks fail", "webhook")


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
    service = {"metadata": {"name": "notes"}, "spec": {"type": "ExternalName", "externalName": "notes.invalid"}}
    service["spec"]["ports"] = [{"port": 443}]
    spec = {"group": AGGREGATED_GROUP, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 100}
    spec |= {"service": {"namespace": "kube-public", "name": "notes"}, "insecureSkipTLSVerify": True}
    api_service = {"metadata": {"name": f"v1.{AGGREGATED_GROUP}"}, "spec": spec}
    place = ("apiregistration.k8s.io", "v1", "apiservices")

    async def send(request: Request) -> None:
        for server in SERVER_HOSTS * 2:  # One of them may be down.
            with contextlib.suppress(StatusError):
                await users.transports[server].call(request)
                return

    try:
        await send(Request("create", "", "v1", "services", "kube-public", body=msgspec.json.encode(service)))
        await send(Request("create", *place, body=msgspec.json.encode(api_service)))
        await asyncio.sleep(2)
        outage = Random(step.seed).choice(("aggregated server", "silent aggregated server"))
        with lasting(world.weather.outages, outage):
            await _last(world, f"the {outage} fails", "aggregated server")
    finally:
        await send(Request("delete", *place, name=f"v1.{AGGREGATED_GROUP}"))


async def _starve(world: World, users: Users, step: Step) -> None:
    """Let a leader run only for a tenth of the time."""
    rng = Random(step.seed)
    if host := world.leader(rng.choice(world.theme.components)):
        world.scheduler.tell(f"{host.name} is starved from now on")
        with world.delaying(host.name, reorders=False, may_end_terms=False):
            while True:
                host.freeze()
                try:
                    await asyncio.sleep(rng.uniform(0.1, 0.8))
                finally:
                    host.thaw()
                await asyncio.sleep(0.05)


async def _last(world: World, story: str, part: str) -> None:
    world.scheduler.tell(f"{story} from now on")
    with lasting(world.weather.disabled, part):
        await asyncio.Event().wait()


class _Answer(contextlib.nullcontext):
    """The response of the aggregated server."""

    status = 200

    async def read(self) -> bytes:
        resources = [kind | {"verbs": ["list", "delete"]} for kind in _KINDS]
        return msgspec.json.encode({"resources": resources, "metadata": {}, "items": []})


async def answer_as_aggregated_server(*arguments: Any, timeout_s: float | None = None, **options: Any) -> _Answer:
    """Serve some kinds without objects, unless the server fails."""
    outages = current_process().world.weather.outages
    if "silent aggregated server" in outages:
        await asyncio.sleep(timeout_s or _SILENCE_S)
    if "silent aggregated server" in outages or "aggregated server" in outages:
        raise BackendUnavailable("connection refused")
    return _Answer()


BROKEN_PARTS: dict[str, Callable[[World, Users, Step], Awaitable[None]]] = {
    "silence webhooks": _silence_webhooks,
    "refuse webhooks": _refuse_webhooks,
    "damage a secret": _damage_secret,
    "break an aggregated server": _break_aggregated_server,
    "starve": _starve,
}
