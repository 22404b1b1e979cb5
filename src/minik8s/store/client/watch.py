"""A watch that continues at another member, from the first revision that it has not delivered.

A member sends whole revisions in order, so that revision is all the state. A silent stream proves nothing: its member
may be frozen or cut off. So the watch then makes a linearizable read, which leaves such a member, and follows it. It
also asks for the stream's progress, so that a compaction of changes to other keys does not end it.
"""

import math
import re
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Self

from minik8s.store.client.connection import Attempts, FailoverConnection
from minik8s.store.client.errors import Compacted, PermissionDenied, StoreError
from minik8s.store.client.failures import FailureKind, classify, to_error
from minik8s.store.client.results import Event, decode_event
from minik8s.store.client.transport import CallFailure, MessageStream
from minik8s.wire.etcd import rpc_pb2

_PROGRESS_REQUEST = rpc_pb2.WatchRequest(progress_request={}).SerializeToString()


class AsyncWatch:
    """The changes of some keys, each once and in order. Iterate over it, or call `poll`, in one task at a time.

    Both raise Compacted if the next change is compacted. After StoreUnavailable you can go on reading.
    """

    def __init__(
        self,
        connection: FailoverConnection,
        request: rpc_pb2.WatchCreateRequest,
        on_close: Callable[["AsyncWatch"], None] = lambda watch: None,
    ) -> None:
        self._connection, self._on_close = connection, on_close
        self._request = request  # Its start revision is the first one that was not received.
        self._events: deque[Event] = deque()
        self._stream: MessageStream | None = None
        self._address = ""
        self._has_exact_progress = False
        self._heard_s = 0.0
        self._reconnection: Attempts | None = None  # from the failure of a stream until the next one works
        self._is_closed = False

    async def poll(self, timeout_s: float | None = None) -> list[Event]:
        """Return the events of the next revision; none if the time has passed or the watch is closed.

        A change of the member can take longer than `timeout_s`.
        """
        await self._wait_for_events(math.inf if timeout_s is None else timeout_s)
        events: list[Event] = []
        while self._events and (not events or self._events[0].kv.mod_revision == events[0].kv.mod_revision):
            events.append(self._events.popleft())
        return [] if self._is_closed else events

    def close(self) -> None:
        """End the watch. An iteration in another task or thread ends, too."""
        self._is_closed = True
        self._drop_stream()
        self._on_close(self)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        await self._wait_for_events(math.inf)
        if self._is_closed:
            raise StopAsyncIteration
        return self._events.popleft()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        self.close()

    async def _wait_for_events(self, timeout_s: float) -> None:
        deadline_s = self._connection.now_s() + timeout_s
        self._reconnection = None
        while not self._events and not self._is_closed:
            try:
                has_received = await self._receive(deadline_s)
            except CallFailure as failure:
                self._drop_stream()
                if not self._is_closed:
                    self._reconnection = self._reconnection or self._connection.new_attempts()
                    self._reconnection.address = self._address
                    await self._connection.leave_member(self._reconnection, failure)
            except StoreError:
                self._drop_stream()
                if not self._is_closed:
                    raise
            else:
                if not has_received and self._connection.now_s() >= deadline_s:
                    return
        if self._is_closed:
            self._drop_stream()  # It may have been opened while another thread closed the watch.

    async def _receive(self, deadline_s: float) -> bool:
        """Process one response, or check a silent member. Returns whether there was a response."""
        connection = self._connection
        stream = self._stream or await self._open_stream()
        check_s = self._heard_s + connection.attempt_timeout_s / 2
        encoded = await stream.receive(max(min(deadline_s, check_s) - connection.now_s(), 0))
        if encoded is not None:
            self._heard_s = connection.now_s()
            self._process(rpc_pb2.WatchResponse.FromString(encoded))
        elif connection.now_s() >= check_s:
            if await self._find_serving_member() != self._address:
                self._drop_stream()
            elif self._has_exact_progress:
                await stream.send(_PROGRESS_REQUEST)
            self._heard_s = connection.now_s()
        return encoded is not None

    def _process(self, response: rpc_pb2.WatchResponse) -> None:
        next_revision = self._request.start_revision
        if response.compact_revision:
            message = (
                f"the watch needs revision {next_revision}, but the store is compacted to {response.compact_revision}"
            )
            raise Compacted(message, response.compact_revision)
        if response.canceled:
            failure = CallFailure("FAILED_PRECONDITION", response.cancel_reason.rpartition(" desc = ")[2])
            if failure.text and classify(failure, is_repeatable=True) is FailureKind.REJECTED:
                raise to_error(failure.text)
            raise failure
        self._reconnection = None
        if response.events:
            self._events.extend(
                decode_event(event) for event in response.events if event.kv.mod_revision >= next_revision
            )
            self._request.start_revision = max(next_revision, response.events[-1].kv.mod_revision + 1)
        elif not response.created:
            self._request.start_revision = max(next_revision, response.header.revision + 1)

    async def _open_stream(self) -> MessageStream:
        connection = self._connection
        self._address = await self._find_serving_member()
        self._has_exact_progress = False
        with suppress(PermissionDenied):
            attempts = self._reconnection or connection.new_attempts()
            status = await connection.status(attempts)
            self._address, self._has_exact_progress = attempts.address, has_exact_progress(status.version)
        stream = connection.transport.open_stream(
            self._address, "/etcdserverpb.Watch/Watch", connection.stream_metadata()
        )
        self._stream, self._heard_s = stream, connection.now_s()
        await stream.send(rpc_pb2.WatchRequest(create_request=self._request).SerializeToString())
        return stream

    async def _find_serving_member(self) -> str:
        """Return a member that has just answered a linearizable read. That also renews the token."""
        attempts = self._reconnection or self._connection.new_attempts()
        await self._connection.range(rpc_pb2.RangeRequest(key=self._request.key, count_only=True), attempts)
        return attempts.address

    def _drop_stream(self) -> None:
        stream, self._stream = self._stream, None
        if stream:
            stream.cancel()


def has_exact_progress(version: str) -> bool:
    """Whether the progress that a release of etcd reports never overtakes events. Kubernetes draws the same line."""
    numbers = tuple(map(int, re.findall(r"\d+", version)[:3]))
    return numbers >= (3, 5, 13) or (3, 4, 31) <= numbers < (3, 5)
