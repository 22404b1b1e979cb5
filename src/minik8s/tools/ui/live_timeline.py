"""The timeline of a running cluster: watchers add what happens, and pages receive it as numbered updates.

A change waits briefly for the request that made it, which arrives from the log of an API server. A page that has missed
updates reads the whole timeline again.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from math import inf
from typing import NamedTuple

import msgspec

from minik8s.api.redaction import Redactor
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.tools.timeline.causes import CauseFinder
from minik8s.tools.timeline.change_attribution import ChangeAuthor, link_requests_to_changes
from minik8s.tools.timeline.document import (
    ApiRequest,
    ChangeCause,
    ComponentState,
    MemberState,
    ObjectChecks,
    ObjectIdentity,
    Timeline,
    TimelineMarker,
    TimelineObjectChange,
)
from minik8s.tools.timeline.document import encode as encode_timeline
from minik8s.tools.timeline.secret_redaction import redact_timeline

_WAIT_FOR_REQUEST_MS = 3000.0  # how long a change waits for the request that made it
_WAIT_FOR_UNLOGGED_MS = 400.0  # the same, if the request may never be logged
_WAIT_FOR_ALL_CHANGES_MS = 400.0  # how long a request holds back its changes while some of them are missing
_WAIT_FOR_CHANGE_MS = 15_000.0  # how long a request is kept if none of its changes arrives
_WAIT_FOR_CAUSE_MS = 1000.0  # Each resource has its own watch, so a cause can arrive after its effect.
_RELOAD_EVERY_MS = 2000.0  # at most, for new values of Secrets
_UNLOGGED_RESOURCES = ("events", "leases")  # The log does not have the requests of components for them.
_RECENT_UPDATES_MAX = 1000
_CHANGES_MAX = 200_000
_KEEP_ALIVE_EVERY_MS = 500.0


class TimelineUpdate(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """What is added to a timeline: the same lists as in a whole one."""

    end_ms: float
    objects: list[ObjectIdentity] = []
    changes: list[TimelineObjectChange] = []
    requests: list[ApiRequest] = []
    causes: list[ChangeCause] = []  # of earlier changes
    checks: ObjectChecks | None = None  # if they have been repeated
    marks: list[TimelineMarker] = []
    members: list[MemberState] = []
    components: list[ComponentState] = []
    status_problems: list[str] = []  # all that `minik8s status` has now
    lost_quorum: str = ""  # the first of them, if the store lacks a quorum or a leader
    status_checked_ms: float = 0.0  # when the check began that found these problems
    last_write_ms: float = 0.0  # when the leader last completed a write; 0 if the control plane has changed since


def is_same_mark(one: TimelineMarker, other: TimelineMarker) -> bool:
    """Whether two marks describe the same thing."""
    return (one.at_ms, one.type, one.component) == (other.at_ms, other.type, other.component)


class _PendingChange(NamedTuple):
    """A change that waits for its request, with the program that made it according to its managedFields."""

    change: TimelineObjectChange
    manager: ChangeAuthor | None
    until_ms: float


class _PendingRequest(NamedTuple):
    """A request that waits for the changes that it has made."""

    request: LoggedRequest
    since_ms: float


class LiveTimeline:
    """A timeline that grows. Watchers call the `add` methods, and `flush` sends pages what is ready."""

    def __init__(self, past: Timeline, now_ms: Callable[[], float], redactor: Redactor, *, has_requests: bool) -> None:
        """Pages get nothing that `redactor` knows by then. With `has_requests`, changes wait for their requests."""
        self._timeline = past
        self._now_ms = now_ms
        self._redactor = redactor
        self._has_requests = has_requests
        self._pending_changes: list[_PendingChange] = []
        self._pending_requests: list[_PendingRequest] = []

        self._cause_finder = CauseFinder()
        self._unlinked_changes: deque[tuple[float, TimelineObjectChange]] = deque()  # each with when it is linked
        for change in past.changes:
            self._cause_finder.add(change, past.objects[change.object])
        causes = (self._cause_finder.find(change, past.requests, past.marks) for change in past.changes)
        past.causes.extend(filter(None, causes))

        self.reader_count = 0  # the pages that follow it
        self._hidden_value_count = redactor.value_count
        self._reloaded_ms = 0.0

        # What each update reports of the cluster's health; see TimelineUpdate.
        self.status_problems: list[str] = []
        self.status_checked_ms = 0.0
        self.lost_quorum = past.lost_quorum
        self.last_write_ms = 0.0

        self._next_update = TimelineUpdate(end_ms=past.end_ms)
        self._recent_updates: deque[bytes] = deque(maxlen=_RECENT_UPDATES_MAX)
        self._latest_update_number = 0
        self._flushed = asyncio.Event()
        self._is_closed = False

    @property
    def start_ms(self) -> float:
        """When the timeline begins."""
        return self._timeline.start_ms

    @property
    def change_count(self) -> int:
        """How many changes of objects it has."""
        return len(self._timeline.changes)

    @property
    def is_full(self) -> bool:
        """Whether the timeline has become so long that a new one should begin."""
        return len(self._timeline.changes) + len(self._timeline.members) > _CHANGES_MAX

    def close(self) -> None:
        """End the streams of updates, as nothing is added any more."""
        self._is_closed = True
        self._flushed.set()

    def add_object(self, identity: ObjectIdentity) -> None:
        """Add an object that was unknown, before its first change."""
        self._timeline.objects.append(identity)
        self._next_update.objects.append(identity)

    def add_change(self, change: TimelineObjectChange, manager: ChangeAuthor | None) -> None:
        """Add a change of an object."""
        if not self._has_requests:
            wait_ms = 0.0
        elif self._timeline.objects[change.object].resource in _UNLOGGED_RESOURCES:
            wait_ms = _WAIT_FOR_UNLOGGED_MS
        else:
            wait_ms = _WAIT_FOR_REQUEST_MS
        self._pending_changes.append(_PendingChange(change, manager, self._now_ms() + wait_ms))

    def add_request(self, request: LoggedRequest) -> None:
        """Add a request from the log of an API server."""
        self._pending_requests.append(_PendingRequest(request, self._now_ms()))

    def add_mark(self, mark: TimelineMarker) -> None:
        """Add something that happened to a component. It replaces an earlier mark that describes the same thing."""
        marks = self._timeline.marks
        same_index = next((index for index, other in enumerate(marks) if is_same_mark(other, mark)), None)
        if same_index is None:
            marks.append(mark)
        else:
            marks[same_index] = mark
        self._next_update.marks.append(mark)

    def add_store_member_state(self, member: MemberState) -> None:
        """Add the new state of a store member."""
        self._timeline.members.append(member)
        self._next_update.members.append(member)

    def add_component_state(self, component: ComponentState) -> None:
        """Add the new state of a component."""
        self._timeline.components.append(component)
        self._next_update.components.append(component)

    def set_checks(self, checks: ObjectChecks | None) -> None:
        """Replace what `minik8s why` says about the objects."""
        self._timeline = msgspec.structs.replace(self._timeline, checks=checks)
        self._next_update = msgspec.structs.replace(self._next_update, checks=checks)

    def flush(self) -> None:
        """Pass on to the pages what was added. Call it often."""
        now_ms = self._now_ms()
        self._add_changes_with_requests(now_ms)
        self._add_causes(now_ms)
        self._reload_pages_for_new_secrets(now_ms)
        update = msgspec.structs.replace(
            self._next_update,
            end_ms=now_ms,
            status_problems=self.status_problems,
            status_checked_ms=self.status_checked_ms,
            lost_quorum=self.lost_quorum,
            last_write_ms=self.last_write_ms,
        )
        is_empty = not any(
            (update.objects, update.changes, update.requests, update.marks, update.members, update.components)
        )
        if is_empty and now_ms - self._timeline.end_ms < _KEEP_ALIVE_EVERY_MS:
            return
        self._timeline = msgspec.structs.replace(self._timeline, end_ms=now_ms, lost_quorum=self.lost_quorum)
        self._next_update = TimelineUpdate(end_ms=now_ms)
        self._publish_update(msgspec.json.encode(redact_timeline(update, self._redactor)))

    def _add_causes(self, now_ms: float) -> None:
        """Link the changes for which no earlier revision can arrive any more."""
        first_pending = min((pending.change.revision for pending in self._pending_changes), default=inf)
        while self._unlinked_changes:
            due_ms, change = self._unlinked_changes[0]
            if now_ms < due_ms or first_pending < change.revision:
                return
            self._unlinked_changes.popleft()
            if cause := self._cause_finder.find(change, self._timeline.requests, self._timeline.marks):
                self._timeline.causes.append(cause)
                self._next_update.causes.append(cause)

    def _reload_pages_for_new_secrets(self, now_ms: float) -> None:
        """A page may have got a value from another object before a Secret had it. After a gap, it reads all again."""
        if self._redactor.value_count != self._hidden_value_count and now_ms >= self._reloaded_ms + _RELOAD_EVERY_MS:
            self._hidden_value_count = self._redactor.value_count
            self._reloaded_ms = now_ms
            self._latest_update_number += 1
            self._recent_updates.clear()

    def _publish_update(self, update: bytes) -> None:
        self._latest_update_number += 1
        self._recent_updates.append(update)
        self._flushed.set()
        self._flushed = asyncio.Event()

    def _add_changes_with_requests(self, now_ms: float) -> None:
        """Add the changes and requests that belong together, and those that have waited long enough."""
        ready = self._take_changes(now_ms)
        logged = self._take_requests({pending.change.revision for pending in ready}, now_ms)
        if not ready and not logged:
            return

        managers = {pending.change.revision: pending.manager for pending in ready if pending.manager}
        unlinked = [pending.change for pending in ready]
        requests, linked = link_requests_to_changes(logged, managers, unlinked, self._timeline.objects)
        changes = [_shift_request_index(change, len(self._timeline.requests)) for change in linked]

        for change in changes:
            self._cause_finder.add(change, self._timeline.objects[change.object])
            self._unlinked_changes.append((now_ms + _WAIT_FOR_CAUSE_MS, change))
        self._timeline.requests.extend(requests)
        self._timeline.changes.extend(changes)
        self._next_update.requests.extend(requests)
        self._next_update.changes.extend(changes)

    def _take_changes(self, now_ms: float) -> list[_PendingChange]:
        """Remove the changes that can be shown. Those of an object keep their order, as each patches the last."""
        pending_revisions = {pending.change.revision for pending in self._pending_changes}
        requested_revisions: set[int] = set()
        for request, since_ms in self._pending_requests:
            if pending_revisions.issuperset(request.revisions) or since_ms + _WAIT_FOR_ALL_CHANGES_MS <= now_ms:
                requested_revisions.update(request.revisions)

        taken: list[_PendingChange] = []
        waiting: list[_PendingChange] = []
        waiting_objects: set[int] = set()
        for pending in self._pending_changes:
            is_ready = pending.until_ms <= now_ms or pending.change.revision in requested_revisions
            if is_ready and pending.change.object not in waiting_objects:
                taken.append(pending)
            else:
                waiting.append(pending)
                waiting_objects.add(pending.change.object)
        self._pending_changes = waiting
        return taken

    def _take_requests(self, revisions: set[int], now_ms: float) -> list[LoggedRequest]:
        """Remove and return the requests that made one of these revisions, and those that made no revision at all.

        The others keep waiting, and are forgotten if their changes do not arrive in time.
        """
        taken = []
        waiting = []
        for request, since_ms in self._pending_requests:
            if not request.revisions or not revisions.isdisjoint(request.revisions):
                taken.append(request)
            elif now_ms < since_ms + _WAIT_FOR_CHANGE_MS:
                waiting.append(_PendingRequest(request, since_ms))
        self._pending_requests = waiting
        return taken

    def encode_with_update_number(self) -> tuple[int, bytes]:
        """Return the number of the latest update, and the whole timeline up to it."""
        self.flush()  # Otherwise the next update would repeat objects that the timeline has already.
        return self._latest_update_number, encode_timeline(redact_timeline(self._timeline, self._redactor))

    async def stream_updates(self, after: int) -> AsyncIterator[tuple[int, bytes]]:
        """Yield the updates after the number `after`, with their numbers. Ends if some are not available any more."""
        while not self._is_closed:
            flushed = self._flushed
            latest = self._latest_update_number
            unsent_count = latest - after
            if not 0 <= unsent_count <= len(self._recent_updates):
                return
            unsent = list(self._recent_updates)[len(self._recent_updates) - unsent_count :]
            for number, update in enumerate(unsent, start=after + 1):
                yield number, update
            after = latest
            await flushed.wait()


def _shift_request_index(change: TimelineObjectChange, offset: int) -> TimelineObjectChange:
    """Return a change whose request is found in a list that has `offset` earlier requests."""
    if change.request is None:
        return change
    return msgspec.structs.replace(change, request=offset + change.request)
