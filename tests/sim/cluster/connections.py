"""The connection of a component to the API servers: the real gRPC transport, with faults on top of it.

Each watch lags by itself, and a write can be held or lose its response. Faults that are aimed wait for a write here,
after the component has read and decided.
"""

import asyncio
import math
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextvars import ContextVar

from minik8s.api import errors
from minik8s.api.request import Request, Response, WatchEvent
from minik8s.client.client import Client
from minik8s.client.transport import WatchStream
from minik8s.client.transport_grpc import GrpcTransport
from tests.sim.cluster import write_rules
from tests.sim.cluster.api.judge import JudgedTransport
from tests.sim.cluster.hosts import Process
from tests.sim.cluster.weather import LOST, Lag

SERVER_HOSTS = ("apiserver-0", "apiserver-1")
WRITES, CREATES, DESTROYS, DELETES = "writes", "creates", "destroys", "deletes"
IS_WORKER: ContextVar[bool] = ContextVar("is_worker", default=False)
"""Whether a task works on the keys of a queue."""
_DOUBT_S = 0.45
_ROUTINE = ("leases", "events")
_TAKEN = (b"finalizers", b"ownerReferences", b"claimRef", b"volumesAttached", b"DisruptionTarget")


class HeldWrite:
    """A write that a component is about to send. It waits until `release` is called."""

    def __init__(self, process: Process, request: Request) -> None:
        self.host, self.request = process.host, request
        self.loses_response = False
        self.released = process.create_future()

    def __str__(self) -> str:
        return write_rules.describe(self.host.name, self.request)

    def release(self) -> None:
        if not self.released.done():
            self.released.set_result(None)


def grpc_transport(process: Process, user: str, groups: Sequence[str], servers: Sequence[str]) -> JudgedTransport:
    """Return a transport whose requests name their user and, as its first group, their host."""
    transport = GrpcTransport([f"{server}:6444" for server in servers])
    return JudgedTransport(process, user, transport.acting_as(user, (process.name, *groups)))


def connect(process: Process, user: str, *groups: str) -> Client:
    transport = grpc_transport(process, user, groups, SERVER_HOSTS)
    return Client(FaultyConnection(process, transport), field_manager=process.host.component)


class FaultyConnection:
    """The Transport of a component."""

    def __init__(self, process: Process, inner: JudgedTransport) -> None:
        self._process, self._world, self._inner = process, process.world, inner
        self.close = inner.close

    async def call(self, request: Request) -> Response:
        is_write = request.verb not in ("get", "list")
        loses_response = is_write and self._process.rng.random() < self._world.weather.loss_rate(self._process.name)
        if not is_write:
            with write_rules.noting(self._process, request):
                return await self._read(request)
        if request.resource in _ROUTINE:
            return await self._send(request, loses_response=loses_response)
        with write_rules.judging(self._process, request):
            is_kubelet = self._process.host.component == "kubelet"  # What it destroys has ended for good.
            if trap := self._world.take_trap([WRITES] if is_kubelet else _moments(request), _kind_of_write(request)):
                held = HeldWrite(self._process, request)
                trap.set_result(held)
                await held.released
                loses_response |= held.loses_response
            else:
                loses_response |= self._meet_mishap(request)
            await self._world.weather.wait_for_event(self._process.name, WRITES, None)
            self._refuse_some(is_write=True)
            return await self._send(request, loses_response=loses_response)

    async def watch(self, request: Request) -> WatchStream:
        return _LaggingWatch(self._process, request.resource, await self._inner.watch(request))

    async def _read(self, request: Request) -> Response:
        if request.resource not in _ROUTINE:
            self._refuse_some(is_write=False)
            if IS_WORKER.get() and self._meet_mishap(request):
                raise errors.timeout("the response is lost")
        return await self._inner.call(request)

    async def _send(self, request: Request, *, loses_response: bool) -> Response:
        response = await self._inner.call(request)
        if loses_response:
            self._world.scheduler.reach("a lost response")
            raise errors.timeout("the response is lost")
        return response

    def _meet_mishap(self, request: Request) -> bool:
        """Refuse a request, or return whether its response gets lost."""
        host, is_read = self._process.host, request.verb in ("get", "list")
        if not (mishaps := self._world.weather.present_mishaps()):
            return False
        names_pod = request.resource == "pods" and bool(request.name) and host.component != "kubelet"
        outcome = mishaps.draw((host.component, *_kind_of_write(request)), is_read=is_read, names_pod=names_pod)
        if outcome:
            self._world.scheduler.tell(f"{write_rules.describe(host.name, request)}, with the outcome: {outcome}")
        if outcome == LOST and not is_read:
            self._world.loop.spawn(self._delay_event(request.resource))
        elif outcome and outcome != LOST:
            raise errors.StatusError(outcome, "the request is refused")
        return outcome == LOST

    async def _delay_event(self, resource: str) -> None:
        """Keep the sender of a write in doubt."""
        with self._world.lagging(Lag(self._process.name, resource, math.inf)):
            await asyncio.sleep(_DOUBT_S)

    def _refuse_some(self, *, is_write: bool) -> None:
        for refusal in self._world.weather.refusals:
            applies = refusal.host == self._process.name and (is_write or not refusal.spares_reads)
            if applies and self._process.rng.random() < refusal.share:
                raise errors.StatusError(refusal.reason, "the request is refused")


def _kind_of_write(request: Request) -> tuple[object, ...]:
    return request.verb, request.resource, request.subresource, *(word in request.body for word in _TAKEN)


def _moments(request: Request) -> list[str]:
    if request.verb == "create":
        return [DESTROYS if request.subresource else CREATES, WRITES]
    if request.verb == "delete":
        return [DELETES, DESTROYS, WRITES]
    is_destructive = request.verb != "patch" or any(word in request.body for word in _TAKEN)
    return [DESTROYS, WRITES] if is_destructive else [WRITES]


class _LaggingWatch:
    """A watch whose events come in order, and late."""

    def __init__(self, process: Process, resource: str, inner: WatchStream) -> None:
        self._process, self._resource, self._inner = process, resource, inner
        self.request_progress, self.close = inner.request_progress, inner.close

    async def __aiter__(self) -> AsyncIterator[WatchEvent]:
        world, passed = self._process.world, Counter[Lag]()
        async for event in self._inner:
            if lags := world.weather.lags_of(self._process.name, self._resource):
                written_s = None if event.type == "BOOKMARK" else world.history.times_s.get(event.revision)
                ignored = [lag for lag in lags if passed[lag] < lag.passes]
                passed.update(ignored if event.type != "BOOKMARK" else ())
                await world.weather.wait_for_event(self._process.name, self._resource, written_s, ignored)
            yield event
