"""The timeline of a running cluster: followers add what happens, and pages get it in parts.

A change waits shortly for the request that made it, which arrives from the log of an API server. A page that has missed
parts reads the whole timeline again.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from typing import NamedTuple

import msgspec

from minik8s.api.redaction import Redactor
from minik8s.cluster.calls.request_log import LoggedRequest
from minik8s.timeline.document import ApiRequest, Change, ComponentState, Mark, MemberState, ObjectIdentity, Timeline
from minik8s.timeline.document import encode as encode_timeline
from minik8s.timeline.redacted import redacted
from minik8s.timeline.requests import ChangeAuthor, joined

_WAIT_FOR_REQUEST_MS = 400.0
_PARTS_MAX = 1000
_CHANGES_MAX = 200_000
_ALIVE_EVERY_MS = 500.0


class TimelinePart(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """What is added to a timeline: the same lists as in a whole one."""

    end_ms: float
    objects: list[ObjectIdentity] = []
    changes: list[Change] = []
    requests: list[ApiRequest] = []
    marks: list[Mark] = []
    members: list[MemberState] = []
    components: list[ComponentState] = []


def is_same(one: Mark, other: Mark) -> bool:
    """Whether two marks describe the same thing."""
    return (one.at_ms, one.type, one.component) == (other.at_ms, other.type, other.component)


class _Pending(NamedTuple):
    """A change that waits for its request, with the program that made it according to its managedFields."""

    change: Change
    manager: ChangeAuthor | None
    since_ms: float


class LiveTimeline:
    """A timeline that grows. Followers call the `add` methods, and `flush` passes on what can be shown."""

    def __init__(self, past: Timeline, now_ms: Callable[[], float], redactor: Redactor, *, has_requests: bool) -> None:
        """Pages get nothing that `redactor` knows by then. With `has_requests`, changes wait for their requests."""
        self._timeline, self._now_ms, self._redactor = past, now_ms, redactor
        self._wait_ms = _WAIT_FOR_REQUEST_MS if has_requests else 0.0
        self._changes: list[_Pending] = []
        self._requests: list[tuple[LoggedRequest, float]] = []
        self._part = TimelinePart(end_ms=past.end_ms)
        self._parts: deque[bytes] = deque(maxlen=_PARTS_MAX)
        self._position = 0
        self._flushed = asyncio.Event()
        self._is_closed = False

    @property
    def is_full(self) -> bool:
        """Whether the timeline has become so long that a new one should begin."""
        return len(self._timeline.changes) + len(self._timeline.members) > _CHANGES_MAX

    def close(self) -> None:
        """End the iterations over parts, as nothing is added any more."""
        self._is_closed = True
        self._flushed.set()

    def add_object(self, identity: ObjectIdentity) -> None:
        """Add an object that was unknown, before its first change."""
        self._timeline.objects.append(identity)
        self._part.objects.append(identity)

    def add_change(self, change: Change, manager: ChangeAuthor | None) -> None:
        """Add a change of an object."""
        self._changes.append(_Pending(change, manager, self._now_ms()))

    def add_request(self, request: LoggedRequest) -> None:
        """Add a request from the log of an API server."""
        self._requests.append((request, self._now_ms()))

    def add_mark(self, mark: Mark) -> None:
        """Add something that happened to a component, or more about it: then its time and component are the same."""
        marks = self._timeline.marks
        known = (number for number, each in enumerate(marks) if is_same(each, mark))
        if (number := next(known, None)) is None:
            marks.append(mark)
        else:
            marks[number] = mark
        self._part.marks.append(mark)

    def add_member(self, member: MemberState) -> None:
        """Add the new state of a store member."""
        self._timeline.members.append(member)
        self._part.members.append(member)

    def add_component(self, component: ComponentState) -> None:
        """Add the new state of a component."""
        self._timeline.components.append(component)
        self._part.components.append(component)

    def flush(self) -> None:
        """Pass on to the pages what was added. Call it often."""
        now_ms = self._now_ms()
        self._add_matched(now_ms)
        part = msgspec.structs.replace(self._part, end_ms=now_ms)
        is_empty = not any((part.objects, part.changes, part.requests, part.marks, part.members, part.components))
        if is_empty and now_ms - self._timeline.end_ms < _ALIVE_EVERY_MS:
            return
        self._timeline = msgspec.structs.replace(self._timeline, end_ms=now_ms)
        self._part = TimelinePart(end_ms=now_ms)
        self._publish(msgspec.json.encode(redacted(part, self._redactor)))

    def _publish(self, part: bytes) -> None:
        self._position += 1
        self._parts.append(part)
        self._flushed.set()
        self._flushed = asyncio.Event()

    def _add_matched(self, now_ms: float) -> None:
        """Add the changes and requests that belong together, and those that have waited long enough."""
        oldest_ms = now_ms - self._wait_ms
        revisions = {pending.change.revision for pending in self._changes}
        requests = [
            each for each, since_ms in self._requests if since_ms <= oldest_ms or revisions.issuperset(each.revisions)
        ]
        covered = {revision for each in requests for revision in each.revisions}
        changes = [each for each in self._changes if each.since_ms <= oldest_ms or each.change.revision in covered]
        if not changes and not requests:
            return
        done_requests, done_changes = set(map(id, requests)), set(map(id, changes))
        self._requests = [pair for pair in self._requests if id(pair[0]) not in done_requests]
        self._changes = [each for each in self._changes if id(each) not in done_changes]
        managers = {each.change.revision: each.manager for each in changes if each.manager}
        new, linked = joined(requests, managers, [each.change for each in changes], self._timeline.objects)
        first = len(self._timeline.requests)
        linked = [
            each if each.request is None else msgspec.structs.replace(each, request=first + each.request)
            for each in linked
        ]
        for mine, added in (
            (self._timeline.requests, new),
            (self._part.requests, new),
            (self._timeline.changes, linked),
            (self._part.changes, linked),
        ):
            mine.extend(added)  # type: ignore[arg-type]

    def document(self) -> tuple[int, bytes]:
        """Return the whole timeline, and its position: the number of the last part in it."""
        return self._position, encode_timeline(redacted(self._timeline, self._redactor))

    async def parts(self, after: int) -> AsyncIterator[tuple[int, bytes]]:
        """Yield all parts after a position, with their own. Ends when some of them are not available any more."""
        while not self._is_closed:
            flushed, position = self._flushed, self._position
            first = position - len(self._parts) + 1
            if after < first - 1 or after > position:
                return
            for number in range(after + 1, position + 1):
                yield number, self._parts[number - first]
            after = position
            await flushed.wait()
