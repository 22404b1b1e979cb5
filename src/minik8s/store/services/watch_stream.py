"""The watch stream of one client: its watchers, and the encoded WatchResponses to send next, in order.

`create_watcher`, `cancel_watcher` and `request_progress` process the client's requests. `take_responses` returns what
can be sent now, without waiting: at most one response for each watcher that is behind, so that all make progress.
Replies to requests, events and progress notifications use the same queue, so a progress notification at revision R
follows all events up to R.

Only requests fill the queue of replies. `is_full` tells the reader of requests to wait until the client reads.
"""

from asyncio import Event, sleep
from collections import deque
from collections.abc import Callable, Hashable

from minik8s.store import protobuf_encoding
from minik8s.store.errors import COMPACTED, EtcdError
from minik8s.store.services.watch import Watcher, WatchHub
from minik8s.store.state.mvcc import FROM_KEY
from minik8s.wire.etcd import rpc_pb2

_REPLIES_MAX = 128
_REVISIONS_PER_RESPONSE = 1000
_REVISIONS_PER_TURN = 10_000  # looked through before others get their turn; milliseconds
_RESPONSE_BYTES = 1 << 20
_TAKE_BYTES = 4 << 20
_ALL_WATCHERS = -1
_HistoryRead = tuple[list[bytes], int, int]  # the events for one response, their size, and the revision after them


class WatchStream:
    """The watchers of one client's stream, and the encoded responses to send to it.

    `header(revision)` encodes the headers of responses.
    """

    def __init__(self, hub: WatchHub, header: Callable[[int], bytes], *, fragment_bytes: int) -> None:
        self.requires_leader = False  # `fail` ends it if there is no leader for some time
        self._hub = hub
        self._header = header
        self._fragment_bytes = fragment_bytes
        self._watchers: dict[int, Watcher] = {}
        self._next_id = 0
        self._behind: dict[Watcher, None] = {}  # in order of turn
        self._replies: deque[bytes] = deque()
        self._outgoing: deque[bytes] = deque()
        self._progress_wanted = False
        self._error: EtcdError | None = None
        self._closed = False
        self._ready = Event()
        self._drained = Event()
        self._drained.set()

    def create_watcher(self, request: rpc_pb2.WatchCreateRequest) -> None:
        """Create a watcher. If that is not possible, the client gets a reply with the reason."""
        key = request.key or FROM_KEY
        current = self._hub.mvcc.revision
        if request.range_end and request.range_end != FROM_KEY and key >= request.range_end:
            self._refuse_watch("mvcc: watcher range is empty")
            return
        if request.start_revision < 0:
            self._refuse_watch(COMPACTED.text)
            return
        watch_id = request.watch_id
        if watch_id and watch_id in self._watchers:
            self._refuse_watch("mvcc: duplicate watch ID provided on the WatchStream")
            return
        if not watch_id:
            while self._next_id in self._watchers:
                self._next_id += 1
            watch_id, self._next_id = self._next_id, self._next_id + 1
        watcher = Watcher(
            watch_id,
            key,
            request.range_end,
            request.start_revision or current + 1,
            puts=rpc_pb2.WatchCreateRequest.NOPUT not in request.filters,
            deletes=rpc_pb2.WatchCreateRequest.NODELETE not in request.filters,
            prev_kv=request.prev_kv,
            progress_notify=request.progress_notify,
            fragment=request.fragment,
        )
        self._watchers[watch_id] = watcher
        self._queue_reply(protobuf_encoding.integer_field(2, watch_id) + protobuf_encoding.integer_field(3, True))
        self._hub.add_watcher(watcher, self)

    def deny_watcher(self, error: EtcdError) -> None:
        """Refuse to create a watcher for its user, with the text that etcd's clients expect."""
        code = error.code.title().replace("_", "")
        self._refuse_watch(f"rpc error: code = {code} desc = {error.text}")

    def cancel_watcher(self, watch_id: int) -> None:
        """Cancel a watcher. There is no reply for an unknown id, as in etcd."""
        if watcher := self._watchers.get(watch_id):
            self._remove_watcher(watcher)
            self._queue_reply(protobuf_encoding.integer_field(2, watch_id) + protobuf_encoding.integer_field(4, True))

    def request_progress(self) -> None:
        """Send a progress notification once no watcher is behind. Requests until then share it."""
        self._progress_wanted = True
        self._ready.set()

    def notify_idle_watchers(self) -> None:
        """Send progress notifications for watchers that requested them and received nothing since the last call."""
        current = self._hub.mvcc.revision
        for watcher in self._watchers.values():
            if not watcher.progress_notify or watcher.is_behind or watcher.next_revision > current + 1:
                continue
            if watcher.is_idle and not self.is_full:
                self._queue_reply(protobuf_encoding.integer_field(2, watcher.id))
            watcher.is_idle = True

    def fail(self, error: EtcdError) -> None:
        """End the stream with an error for its reader."""
        self._error = error
        self._ready.set()

    def close(self) -> None:
        """End the stream. May be called repeatedly."""
        self._closed = True
        for watcher in list(self._watchers.values()):
            self._remove_watcher(watcher)
        self._hub.forget_stream(self)
        self._ready.set()
        self._drained.set()

    @property
    def is_full(self) -> bool:
        """Whether so many replies are unread that further requests of the client must wait (`wait_until_drained`)."""
        return len(self._replies) >= _REPLIES_MAX

    async def wait_until_drained(self) -> None:
        """Wait until the client has read enough replies."""
        while self.is_full and not self._closed:
            self._drained.clear()
            await self._drained.wait()

    def __aiter__(self) -> "WatchStream":
        return self

    async def __anext__(self) -> bytes:
        """Return the next response. Raises StopAsyncIteration after `close`, and EtcdError after `fail`."""
        while not self._outgoing:
            if self._error:
                raise self._error
            if self._closed:
                raise StopAsyncIteration
            if self._behind or self._replies or self._progress_wanted:
                self._outgoing.extend(self.take_responses())
            if self._outgoing:
                break
            if self._behind:
                # A long part of the history has no events for these watchers: let other tasks run.
                await sleep(0)
                continue
            self._ready.clear()
            await self._ready.wait()
        return self._outgoing.popleft()

    def take_responses(self) -> list[bytes]:
        """Return the responses to send now: replies first, then one for each watcher that is behind, then progress."""
        responses = list(self._replies)
        self._replies.clear()
        self._drained.set()
        size_bytes = 0
        reads: dict[Hashable, _HistoryRead] = {}  # Watchers that ask for the same share one read.
        for watcher in list(self._behind):
            sent = self._sync_watcher(watcher, reads)
            responses += sent
            size_bytes += sum(map(len, sent))
            if size_bytes > _TAKE_BYTES:
                break
        if self._progress_wanted and not self._behind:
            revision = self._hub.mvcc.revision
            if all(watcher.next_revision <= revision + 1 for watcher in self._watchers.values()):
                self._progress_wanted = False
                responses.append(self._encode_response(protobuf_encoding.integer_field(2, _ALL_WATCHERS)))
            else:
                # A progress notification would set a watcher back that starts at a future revision (etcd's issue
                # 20221).
                self._hub.notify_on_next_revision(self)
        return responses

    def mark_unsynced(self, watcher: Watcher) -> None:
        self._behind[watcher] = None
        self._ready.set()

    def revision_committed(self, revision: int) -> None:
        self._ready.set()

    def _sync_watcher(self, watcher: Watcher, reads: dict[Hashable, _HistoryRead]) -> list[bytes]:
        """Read the history for one watcher. It is no longer behind when it has reached the current revision."""
        mvcc = self._hub.mvcc
        if watcher.next_revision < mvcc.compact_revision:
            self._remove_watcher(watcher)
            fields = protobuf_encoding.integer_field(4, True) + protobuf_encoding.integer_field(
                5, mvcc.compact_revision
            )
            return [self._encode_response(protobuf_encoding.integer_field(2, watcher.id) + fields)]
        query = (watcher.next_revision, watcher.key, watcher.end, watcher.puts, watcher.deletes, watcher.prev_kv)
        events, size_bytes, revision = reads.get(query) or reads.setdefault(query, self._read_history(watcher))
        watcher.next_revision = revision
        del self._behind[watcher]
        if revision <= mvcc.revision:
            self._behind[watcher] = None
        else:
            watcher.is_behind = False
        if not events:
            return []
        watcher.is_idle = False
        return self._event_responses(watcher, events, size_bytes)

    def _read_history(self, watcher: Watcher) -> _HistoryRead:
        mvcc = self._hub.mvcc
        events: list[bytes] = []
        revisions, size_bytes = 0, 0
        revision = watcher.next_revision
        stop = min(mvcc.revision, revision + _REVISIONS_PER_TURN - 1)
        while revision <= stop and revisions < _REVISIONS_PER_RESPONSE and size_bytes < _RESPONSE_BYTES:
            encoded = [
                self._hub.encoded_event(record, prev_kv=watcher.prev_kv)
                for record in self._hub.matching_changes(watcher, revision)
            ]
            if encoded:
                encoded_bytes = sum(map(len, encoded))
                # A client that can receive each revision alone must not fail because they come together.
                if events and size_bytes + encoded_bytes > _RESPONSE_BYTES:
                    break
                events += encoded
                revisions += 1
                size_bytes += encoded_bytes
            revision += 1
        return events, size_bytes, revision

    def _event_responses(self, watcher: Watcher, events: list[bytes], size_bytes: int) -> list[bytes]:
        watch_id = protobuf_encoding.integer_field(2, watcher.id)
        if not watcher.fragment or size_bytes <= self._fragment_bytes:
            return [self._encode_response(watch_id + b"".join(events))]
        parts: list[list[bytes]] = [[]]
        room = self._fragment_bytes
        for event in events:
            if parts[-1] and len(event) > room:
                parts.append([])
                room = self._fragment_bytes
            parts[-1].append(event)
            room -= len(event)
        *firsts, last = parts
        more = protobuf_encoding.integer_field(7, True)
        return [
            *(self._encode_response(watch_id + more + b"".join(part)) for part in firsts),
            self._encode_response(watch_id + b"".join(last)),
        ]

    def _refuse_watch(self, reason: str) -> None:
        fields = (
            protobuf_encoding.integer_field(2, -1)
            + protobuf_encoding.integer_field(3, True)
            + protobuf_encoding.integer_field(4, True)
        )
        self._queue_reply(fields + protobuf_encoding.message_field(6, reason.encode()))

    def _queue_reply(self, fields: bytes) -> None:
        self._replies.append(self._encode_response(fields))
        self._ready.set()

    def _encode_response(self, fields: bytes) -> bytes:
        return self._header(self._hub.mvcc.revision) + fields

    def _remove_watcher(self, watcher: Watcher) -> None:
        del self._watchers[watcher.id]
        self._behind.pop(watcher, None)
        self._hub.remove_watcher(watcher)
