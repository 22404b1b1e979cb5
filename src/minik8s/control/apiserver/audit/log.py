"""The audit log: applies the audit policy to requests, queues their events, and writes them in the background.

Called by `request_lifecycle` around every request. The queue holds `notes_max` events or `bytes_max` bytes. When it is
full, new requests wait (`wait_for_queue_space`). In the mode `blocking`, each request also waits for its own events. If
the file cannot be written (disk full), events are dropped, counted and logged, and requests proceed. `webhook` gets the
same events in its own buffer.
"""

import asyncio
import contextlib
import random
from collections import deque
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field

import msgspec
from prometheus_client import CollectorRegistry, Counter

from minik8s.control.apiserver.audit.event import AuditedRequest, RequestOrigin, encode_audit_event
from minik8s.control.apiserver.audit.file import AuditFile, AuditFileConfig
from minik8s.control.apiserver.audit.policy import LEVEL_NAMES, AuditDecision, AuditLevel, AuditPolicy
from minik8s.control.apiserver.audit.webhook import AuditWebhook
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.webhooks.kubeconfig_webhook import KubeconfigWebhook, WebhookConfig
from minik8s.kit.data import ids
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock, micro_timestamp

log = get_logger(__name__)

_BATCH_EVENTS = 200


class AuditConfig(msgspec.Struct, frozen=True):
    """The configuration of the audit log: policy, file, webhook and queue limits."""

    policy: AuditPolicy
    file: AuditFileConfig | None
    notes_max: int = 10_000  # the events in the queue
    bytes_max: int = 64 * 1024 * 1024
    webhook: WebhookConfig | None = None
    is_blocking: bool = False  # whether requests wait until their events are in the file


@dataclass(slots=True)
class RequestAudit:
    """The audit data of one request, which all its events share. Bodies are added when they are known."""

    audit_id: str
    ruling: AuditDecision  # of the audit policy
    intent: Attributes  # the user, the verb and the resource
    origin: RequestOrigin
    received: str  # when the request arrived, as metav1.MicroTime
    request_body: bytes = b""
    content_type: str = ""
    response_body: bytes = b""
    status: dict[str, object] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)  # shared with the request

    @property
    def logs_request_body(self) -> bool:
        """Whether the request body is logged."""
        return self.ruling.level >= AuditLevel.REQUEST

    @property
    def logs_response_body(self) -> bool:
        """Whether the response body is logged."""
        return self.ruling.level >= AuditLevel.REQUEST_RESPONSE


class AuditLog:
    """Creates the audit events of an API server, queues them, and writes them to the file and the webhook."""

    def __init__(
        self, config: AuditConfig, registry: CollectorRegistry, *, clock: Clock, rng: random.Random | None = None
    ) -> None:
        self._config = config
        self._clock = clock
        self._file = AuditFile(config.file) if config.file else None
        self._webhook = None
        if config.webhook:
            client = KubeconfigWebhook(config.webhook, rng=rng or ids.system_random())
            self._webhook = AuditWebhook(client, lambda count: self._failed_events.labels("webhook").inc(count))
        self._queue: deque[AuditedRequest] = deque()
        self._queue_bytes = 0
        self._recorded_count = 0
        self._finished_count = 0  # written or dropped
        self._batch_finished = asyncio.Event()
        self._has_events = asyncio.Event()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_stopping = False
        self._written_events = Counter(
            "apiserver_audit_event_total", "Events written to the audit log.", registry=registry
        )
        self._requests_by_level = Counter(
            "apiserver_audit_level_total", "Requests by audit level.", ("level",), registry=registry
        )
        self._failed_events = Counter(
            "apiserver_audit_error_total", "Events that could not be written.", ("plugin",), registry=registry
        )

    def begin_request_audit(self, intent: Attributes, origin: RequestOrigin, audit_id: str) -> RequestAudit | None:
        """Starts the audit of a request. Returns None if the policy does not log it."""
        decision = self._config.policy.evaluate_request(intent)
        self._requests_by_level.labels(LEVEL_NAMES[decision.level]).inc()
        if decision.level is AuditLevel.NONE:
            return None
        return RequestAudit(audit_id, decision, intent, origin, micro_timestamp(self._clock))

    async def wait_for_queue_space(self) -> None:
        """Waits until the queue has room for the events of another request."""
        await self._has_room.wait()

    async def wait_until_written(self) -> None:
        """In the mode `blocking`, waits until the events recorded so far are written or dropped."""
        if not self._config.is_blocking:
            return
        recorded_count = self._recorded_count
        while self._finished_count < recorded_count and not self._is_stopping:
            self._batch_finished.clear()
            await self._batch_finished.wait()

    def record_stage(self, trail: RequestAudit, stage: str, code: int = 0) -> None:
        """Queues the event for one stage of a request."""
        if stage in trail.ruling.omit_stages:
            return
        is_early = stage == "RequestReceived"  # At this stage, the bodies are not known yet.
        event = AuditedRequest(
            audit_id=trail.audit_id,
            stage=stage,
            ruling=trail.ruling,
            intent=trail.intent,
            origin=trail.origin,
            received=trail.received,
            now=micro_timestamp(self._clock),
            code=code,
            status=trail.status,
            request_body=b"" if is_early else trail.request_body,
            content_type=trail.content_type,
            response_body=b"" if is_early else trail.response_body,
            annotations=dict(trail.annotations),
        )
        self._queue.append(event)
        self._recorded_count += 1
        self._queue_bytes += event.size_bytes
        self._has_events.set()
        if len(self._queue) >= self._config.notes_max or self._queue_bytes >= self._config.bytes_max:
            self._has_room.clear()

    @contextlib.asynccontextmanager
    async def run_background_writer(self) -> AsyncIterator[None]:
        """Writes events within the block, and the remaining ones at its end.

        Raises StartError if the file cannot be opened.
        """
        async with contextlib.AsyncExitStack() as stack:
            if self._file:
                try:
                    await asyncio.to_thread(self._file.open)
                except OSError as error:
                    raise StartError(f"cannot write the audit log {self._log_file_path}: {error.strerror}") from error
                stack.callback(self._file.close)
            if self._webhook:
                await stack.enter_async_context(self._webhook.run_background_sender())
            writer = asyncio.ensure_future(self._run_write_loop())
            try:
                yield
            finally:
                self._is_stopping = True
                self._has_events.set()
                await writer

    @property
    def _log_file_path(self) -> str:
        return self._config.file.path if self._config.file else ""

    async def _run_write_loop(self) -> None:
        while not self._is_stopping or self._queue:
            await self._has_events.wait()
            await self._write_batch()
            if not self._queue and not self._is_stopping:
                self._has_events.clear()

    async def _write_batch(self) -> None:
        batch = [self._queue.popleft() for _ in range(min(_BATCH_EVENTS, len(self._queue)))]
        if not batch:
            return
        now_s = self._clock.now_s()
        lines: list[bytes] = []  # The webhook gets them even if the file cannot be written.

        def encode_and_write() -> None:
            lines.extend(map(encode_audit_event, batch))
            if self._file:
                self._file.write(b"".join(lines), now_s)

        try:
            await asyncio.to_thread(encode_and_write)
            self._written_events.inc(len(batch))
        except (OSError, ValueError, TypeError) as error:  # The writer must continue, because requests wait for it.
            self._failed_events.labels("log").inc(len(batch))
            log.error(
                "cannot write audit events; dropping them",
                count=len(batch),
                path=self._log_file_path,
                error=str(error),
            )
        finally:
            self._queue_bytes -= sum(event.size_bytes for event in batch)
            self._has_room.set()
            self._finished_count += len(batch)
            self._batch_finished.set()
        if self._webhook:
            self._webhook.buffer_events(lines)
