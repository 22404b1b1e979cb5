"""The transport of all clients. It compares each response with the history of the store."""

import asyncio
from collections.abc import AsyncIterator
from contextvars import ContextVar

import msgspec
from msgspec.structs import replace

from minik8s.api.errors import StatusError
from minik8s.api.request import Request, Response, WatchEvent
from minik8s.client.transport import Transport, WatchStream
from tests.sim.cluster.api import admission, reads, refusals, writes
from tests.sim.cluster.api.calls import NUMBER, Call
from tests.sim.cluster.history import AGGREGATED_GROUP, CUSTOM_METRICS, EXTERNAL_METRICS, UNREAD
from tests.sim.cluster.hosts import Process

CALLS: ContextVar[list[Call]] = ContextVar("calls")
"""If it is set, it collects the calls of a task."""
_UNKNOWN_OUTCOMES = (500, 504)
_RECORDING_S = 1.0  # The history follows the members of the store as any watch does.


class JudgedTransport:
    """The Transport of one user on one host."""

    def __init__(self, process: Process, user: str, inner: Transport) -> None:
        self._process, self._user, self._inner = process, user, inner
        self.close = inner.close

    async def call(self, request: Request) -> Response:
        if request.resource in UNREAD or request.group in (AGGREGATED_GROUP, CUSTOM_METRICS, EXTERNAL_METRICS):
            return await self._inner.call(request)
        call, numbered = self._begin(request)
        try:
            response = await self._inner.call(numbered)
        except StatusError as error:
            call.is_refused = error.code not in _UNKNOWN_OUTCOMES
            call.check_commits()
            refusals.check_refusal(call, error)
            admission.check_refusal(call, error)
            raise
        await _wait_for_history(call, response.revision)
        document = msgspec.json.decode(response.body)
        admission.check_access(call)
        if request.verb == "get":
            reads.check_get(call, document)
        elif request.verb == "list":
            reads.check_list(call, document)
        elif request.resource == "tokenreviews":
            admission.check_token_review(call, document)
        else:
            writes.check_write(call, document, response.revision)
        return response

    async def watch(self, request: Request) -> WatchStream:
        if request.resource in UNREAD:
            return await self._inner.watch(request)
        call, numbered = self._begin(request)
        return _JudgedWatch(call, await self._inner.watch(numbered))

    def _begin(self, request: Request) -> tuple[Call, Request]:
        world = self._process.world
        call, number = Call(world, self._process.name, self._user, request), str(len(world.calls))
        world.calls.append(call)
        CALLS.get([]).append(call)
        return call, replace(request, query={**request.query, NUMBER: number})


class _JudgedWatch:
    def __init__(self, call: Call, inner: WatchStream) -> None:
        self._call, self._inner = call, inner
        self.request_progress, self.close = inner.request_progress, inner.close

    async def __aiter__(self) -> AsyncIterator[WatchEvent]:
        expected = reads.ExpectedEvents(self._call)
        async for event in self._inner:
            if event.revision > self._call.history.revision:
                await _wait_for_history(self._call, event.revision)
            expected.check(event)
            yield event


async def _wait_for_history(call: Call, revision: int) -> None:
    for _ in range(10):
        if revision <= call.history.revision:
            return
        await asyncio.sleep(_RECORDING_S / 10)
    call.expect(False, "a response shows the store", f"gets the revision {revision}, which the store has not reached")
