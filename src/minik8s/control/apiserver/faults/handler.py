"""Injects faults into the API requests of a user: rejects, delays or cuts off some of them.

Used by `rest` in clusters that were created for fault injection; the faults are described by files in a folder. If a
fault affects only the response, the request itself is carried out: a write is stored, whatever the client receives.
"""

from asyncio import sleep
from collections.abc import Callable

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.fault_injection.fault_files import ActiveFaultsDirectory
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.fault_injection.request_filter import FAULT, RESPONSE_LOST
from minik8s.api.request import Request, Response
from minik8s.control.apiserver.fairness.max_in_flight import too_many_requests
from minik8s.control.apiserver.faults import stale_reads
from minik8s.control.apiserver.faults.stale_reads import StaleWatcher
from minik8s.control.apiserver.faults.watcher import FaultInjectingWatcher
from minik8s.control.apiserver.handler import UserRequestHandler
from minik8s.control.apiserver.reads.watch_conversion import VersionConvertingWatcher
from minik8s.control.apiserver.reads.watchers import Watcher
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.resource import Resource


class DropConnection(Exception):
    """The connection to the client must be closed without a response."""


class FaultInjectingHandler:
    """Wraps a Handler and injects faults into some of its requests."""

    def __init__(self, handler: UserRequestHandler, faults: ActiveFaultsDirectory, user: User) -> None:
        self._handler = handler
        self._faults = faults
        self._user = user

    async def authorize_and_resolve(self, request: Request) -> Resource:
        """Same as `UserRequestHandler.authorize_and_resolve`."""
        return await self._handler.authorize_and_resolve(request)

    async def call(self, request: Request) -> Response:
        """Handles one request, unless a fault prevents it. Raises StatusError, DropConnection."""
        faults = await self.inject_request_faults(request)
        stale = next((fault for fault in faults if fault.kind == "stale" and "continue" not in request.query), None)
        response = await (
            stale_reads.serve_stale_read(self._handler, request, stale) if stale else self._handler.call(request)
        )
        for fault in faults:
            if fault.kind == "slow-answer":
                await sleep(fault.delay_s)
            if fault.kind in ("timeout", "cut-answer"):
                request.annotations[RESPONSE_LOST] = "true"
            if fault.kind == "timeout":
                raise errors.timeout("Timeout: request did not complete within the allotted timeout", retry_after_s=0)
            if fault.kind == "cut-answer":
                raise DropConnection
        return response

    async def watch(
        self, request: Request
    ) -> Watcher | VersionConvertingWatcher | StaleWatcher | FaultInjectingWatcher:
        """Opens a watch, unless a fault prevents it. Raises StatusError, DropConnection."""
        faults = await self.inject_request_faults(request)
        stale = next((fault for fault in faults if fault.kind == "stale"), None)
        watcher = await (
            stale_reads.open_stale_watch(self._handler, request, stale) if stale else self._handler.watch(request)
        )
        distorting = [fault for fault in faults if fault.kind.startswith("watch-")]
        return FaultInjectingWatcher(watcher, distorting) if distorting else watcher

    async def inject_request_faults(self, request: Request) -> list[Fault]:
        """Applies the faults that come before a request is handled. Returns the faults that apply to this request.

        Raises StatusError, DropConnection.
        """
        sender = self._user.impersonator or self._user
        faults = self._faults.match_and_record_faults(request, self._user.name, sender.name)
        if faults:
            request.annotations[FAULT] = ",".join(fault.kind for fault in faults)
        for fault in faults:
            if fault.kind == "slow":
                await sleep(fault.delay_s)
        for fault in faults:
            if fault.kind == "cut":
                raise DropConnection
            if refuse := _REFUSALS.get(fault.kind):
                raise refuse(request, fault)
        return faults


def _throttling_error(request: Request, fault: Fault) -> StatusError:
    error = too_many_requests()
    error.retry_after_s = max(1, round(fault.delay_s))
    return error


_REFUSALS: dict[str, Callable[[Request, Fault], StatusError]] = {
    "conflict": lambda request, fault: errors.conflict(request.resource, request.group, request.name),
    "throttled": _throttling_error,
    "forbidden": lambda request, fault: errors.forbidden(
        request.resource, request.group, request.name, "exceeded quota: injected-fault"
    ),
    "error": lambda request, fault: errors.internal("etcdserver: request timed out"),
    "unavailable": lambda request, fault: errors.service_unavailable(
        "the server is currently unable to handle the request", retry_after_s=0
    ),
}
