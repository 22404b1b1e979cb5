"""Applies concurrency limits, timeouts, metrics and audit to every request, over REST and gRPC.

Called by `rest.http` and `grpc`, which report the outcome to a RequestContext. Limits: requests in flight (`fairness`
or `max_in_flight`: 429), time (`request_timeout_s`: 504), the queue of the audit log (requests wait). Long-running
requests (watches, logs, exec, proxies) have neither limit, but a watch waits for a seat before it starts. They end when
the server shuts down.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from functools import partial

import msgspec

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.query import QueryOptions
from minik8s.api.request import Request
from minik8s.control.apiserver.audit.event import RequestOrigin
from minik8s.control.apiserver.audit.log import AuditLog, RequestAudit
from minik8s.control.apiserver.fairness import flood_detector
from minik8s.control.apiserver.fairness.dispatcher import DEFAULT_EXEMPT_LIMITS, ExemptLimits
from minik8s.control.apiserver.fairness.max_in_flight import (
    MaxInFlightConfig,
    MaxInFlightLimiter,
    request_timed_out,
    too_many_requests,
)
from minik8s.control.apiserver.fairness.priority_and_fairness import FairQueueing
from minik8s.control.apiserver.fairness.priority_level import Flow, QueuedRequest
from minik8s.control.apiserver.metrics import Metrics
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.request.deadline import REQUEST_DEADLINE_S
from minik8s.kit.data.dataclass_compat import DataclassCompatible
from minik8s.kit.time.clock import Clock

SWITCHED = 101  # The connection is a stream now.
_LOOK_S = 0.1
LONG_SUBRESOURCES = frozenset({"log", "exec", "attach", "portforward", "proxy"})


class RequestLimitsConfig(DataclassCompatible, msgspec.Struct, frozen=True):
    """The limits on requests in flight and their time, and whether priority and fairness applies.

    The defaults are kube-apiserver's, except for `overload_s` and `exempt`, which it does not have.
    """

    in_flight: MaxInFlightConfig = msgspec.field(default_factory=MaxInFlightConfig)
    request_timeout_s: float = 60.0
    has_fairness: bool = False  # API Priority and Fairness: divides the sum of the limits by FlowSchemas
    overload_s: float = flood_detector.TOLERATED_S  # how long a client may overload the server; 0: without limit
    exempt: ExemptLimits = DEFAULT_EXEMPT_LIMITS


class RequestContext:
    """The state of one request while it is served: its status code, audit annotations and audit record."""

    def __init__(
        self, request: Request | None, trail: RequestAudit | None, begin: Callable[[int], None], ending: asyncio.Event
    ) -> None:
        self.request = request
        self.ending = ending
        """Set when the server shuts down and streams must end."""
        self.code = 200
        self.warnings: Sequence[str] = ()
        """The warnings about the credential, and of admission for a proxied request. Any response has them."""
        # Annotations for the audit log, which authorization and admission add through the request.
        self.annotations: dict[str, str] = request.annotations if request else {}
        if trail:
            trail.annotations = self.annotations
        self.on_start: Callable[[], None] | None = None
        self._trail = trail
        self._begin = begin

    def record_response_start(self, code: int) -> None:
        """Records that the response begins. For long-running requests, this is an audit event."""
        self.code = code
        if self.on_start:
            self.on_start()
        self._begin(code)

    def record_request(self, request: Request) -> None:
        """Records the request with its body, once the body is read."""
        self.request = request
        # The audit event of a create has the object's name, which is in the body.
        if self._trail and (self._trail.logs_request_body or request.verb == "create"):
            self._trail.request_body, self._trail.content_type = request.body, request.content_type

    def record_response(self, code: int, body: bytes = b"") -> None:
        """Records the response."""
        self.code = code
        if self._trail and self._trail.logs_response_body:
            self._trail.response_body = body

    def record_error(self, error: StatusError) -> None:
        """Records the error that ended the request."""
        self.code = error.code
        if self._trail:
            self._trail.status = error.status()


class RequestLifecycle:
    """Tracks the requests of one API server, and applies the limits, metrics and audit to each."""

    def __init__(
        self,
        config: RequestLimitsConfig,
        metrics: Metrics,
        *,
        clock: Clock,
        audit: AuditLog | None = None,
        fairness: FairQueueing | None = None,
    ) -> None:
        self.in_flight = MaxInFlightLimiter(MaxInFlightConfig(0, 0) if fairness else config.in_flight)
        self.fairness = fairness
        self.is_draining = False
        self.ending = asyncio.Event()
        self.long_running = 0
        self._ended = asyncio.Event()
        self._config = config
        self.metrics = metrics
        self._audit = audit
        self.is_audited = audit is not None
        self._clock = clock

    @property
    def active_request_count(self) -> int:
        """The number of requests that are served or wait for a seat, without long-running ones."""
        return self.in_flight.total_in_flight + (self.fairness.queued_count if self.fairness else 0)

    def flow_for_request(self, attributes: Attributes, request: Request | None) -> Flow | None:
        """Returns the flow of a request for priority and fairness, or None if it never waits.

        Of long-running requests, only watches wait.
        """
        if self.fairness is None or (is_long_running(request) and attributes.verb != "watch"):
            return None
        return self.fairness.flow_for_request(attributes)

    @contextlib.asynccontextmanager
    async def serving(
        self,
        attributes: Attributes,
        request: Request | None,
        origin: RequestOrigin,
        audit_id: str,
        *,
        flow: Flow | None = None,
        ticket: QueuedRequest | None = None,
        is_stream: bool = False,
        options: QueryOptions | None = None,
    ) -> AsyncIterator[RequestContext]:
        """Serves a request within the block. Raises StatusError: what the block raises, TooManyRequests, Timeout.

        `flow` comes from `flow_for_request`, `ticket` is the seat that the request got before it was parsed.
        `is_stream` marks a long-running call that its request does not show to be one. `options` are those of
        the query, if there is no request.
        """
        if flow and self.fairness and not ticket and (retry_after_s := self.fairness.reject_if_flood(flow)):
            self.metrics.record_rejection(request)
            await self.fairness.wait_for_rejection_turn()
            raise too_many_requests(retry_after_s)
        trail = None
        if self._audit:
            await self._audit.wait_for_queue_space()
            trail = self._audit.begin_request_audit(attributes, origin, audit_id)
        options = request.options if request else options or QueryOptions()
        is_long = is_stream or is_long_running(request)
        begin = partial(self._record_audit_stage, trail if is_long else None, "ResponseStarted")
        context = RequestContext(request, trail, begin, self.ending)
        now_s = self._clock.monotonic_s()
        started_s = ticket.arrived_s if ticket else now_s
        self._record_audit_stage(trail, "RequestReceived")
        try:
            if trail:
                await self.wait_until_audited()
            if flow and self.fairness and not is_stream:
                brought, ticket = ticket, None
                ticket = self.fairness.admit_or_enqueue(flow, request, now_s, brought)
                if not ticket.runs:
                    await self.fairness.wait_for_dispatch(ticket, attributes, options.timeout)
                    now_s = self._clock.monotonic_s()
                if is_long:
                    context.on_start = partial(self.fairness.cancel_queued, ticket)
            elif ticket and self.fairness:
                self.fairness.cancel_queued(ticket)
            if is_long:
                with self._track_long_running(request):
                    yield context
            else:
                kind = self._acquire_max_in_flight_slot(attributes, request)
                try:
                    options.require_well_formed("timeout")
                    limit_s = self._config.request_timeout_s
                    left_s = min(limit_s, options.timeout or limit_s) - (now_s - started_s)
                    if left_s <= 0:
                        raise self._timeout_error(request)
                    async with asyncio.timeout(left_s) as timer:
                        REQUEST_DEADLINE_S.set(timer.when())
                        yield context
                except TimeoutError:
                    if not timer.expired():
                        raise
                    raise self._timeout_error(request) from None
                finally:
                    REQUEST_DEADLINE_S.set(None)
                    self.in_flight.request_ended(kind)
        except StatusError as error:
            if flow and not (ticket and ticket.runs):
                self.metrics.record_termination(request, error.code)
            context.record_error(error)
            raise
        except asyncio.CancelledError:
            if context.code != SWITCHED:  # Either side may close a stream.
                context.code = 499  # The usual code for «client closed request».
            raise
        except BaseException:
            context.code = 500
            raise
        finally:
            ended_s = self._clock.monotonic_s()
            if ticket and self.fairness:
                self.fairness.release_seats(ticket, ended_s)
            seconds = None if is_long else ended_s - started_s
            self.metrics.record_response(context.request, context.code, seconds)
            self._record_audit_stage(trail, "ResponseComplete", context.code)
            self._ended.set()
            if trail:
                await self.wait_until_audited()

    async def wait_until_audited(self) -> None:
        """Waits until the audit events so far are in the file, if the audit log is in the mode `blocking`."""
        if self._audit:
            await self._audit.wait_until_written()

    async def wait_until(self, is_so: Callable[[], bool], timeout_s: float) -> None:
        """Waits until a condition holds that can change when a request ends, or until the time is over."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while not is_so():
                    self._ended.clear()
                    # A client that disconnects before its request is read does not set the event.
                    with contextlib.suppress(TimeoutError):
                        async with asyncio.timeout(_LOOK_S):
                            await self._ended.wait()

    def audit_failed_authentication(
        self, attributes: Attributes, origin: RequestOrigin, audit_id: str, error: StatusError
    ) -> None:
        """Writes a request that failed authentication to the audit log."""
        trail = self._audit.begin_request_audit(attributes, origin, audit_id) if self._audit else None
        if trail:
            trail.status = error.status()
            self._record_audit_stage(trail, "ResponseComplete", error.code)

    def _record_audit_stage(self, trail: RequestAudit | None, stage: str, code: int = 0) -> None:
        if trail:
            assert self._audit
            self._audit.record_stage(trail, stage, code)

    @contextlib.contextmanager
    def _track_long_running(self, request: Request | None) -> Iterator[None]:
        if self.is_draining:
            raise shutting_down_error()
        self.long_running += 1
        try:
            with self.metrics.long_running_gauge(request).track_inprogress():
                yield
        finally:
            self.long_running -= 1

    def _acquire_max_in_flight_slot(self, attributes: Attributes, request: Request | None) -> str:
        """Counts a request as in flight, and returns its kind. Raises StatusError TooManyRequests."""
        try:
            return self.in_flight.admit(attributes.user, attributes.verb)
        except StatusError as error:
            self.metrics.record_termination(request, error.code)
            raise

    def _timeout_error(self, request: Request | None) -> StatusError:
        self.metrics.record_termination(request, 504)
        return request_timed_out()


def is_long_running(request: Request | None) -> bool:
    """Whether the client decides how long the request lasts."""
    return request is not None and (request.verb == "watch" or request.subresource in LONG_SUBRESOURCES)


def shutting_down_error() -> StatusError:
    """The 503 error during shutdown. The client can use another API server."""
    return errors.service_unavailable("The apiserver is shutting down, please try again later.")
