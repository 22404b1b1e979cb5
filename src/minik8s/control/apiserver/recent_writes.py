"""Remembers who has made the latest writes through this API server, for `minik8s history` and `minik8s ui`.

It is in memory, and has no content of objects. So it works without an audit log, and a restart forgets it.
"""

from collections import deque
from itertools import islice

import msgspec

from minik8s.api.fault_injection.request_filter import REVISIONS
from minik8s.api.request import Request
from minik8s.api.written_revisions import RecordedWrite, RecordedWrites
from minik8s.kit.time.clock import Clock

_WRITES_MAX = 20_000  # about 10 MB. Each further write displaces the oldest.
_AGENT_CHARACTERS_MAX = 200
_FREQUENT = frozenset({"leases", "events"})


class RecentWrites:
    """The latest requests that have made a revision."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._writes: deque[RecordedWrite] = deque(maxlen=_WRITES_MAX)
        self._count = 0

    def add(self, user: str, request: Request) -> None:
        """Remembers a request that has ended, if it has made a revision."""
        revisions = request.annotations.get(REVISIONS)
        if not revisions or request.resource in _FREQUENT:
            return
        self._count += 1
        self._writes.append(
            RecordedWrite(
                revisions,
                self._clock.now_s(),
                user,
                request.user_agent[:_AGENT_CHARACTERS_MAX],
                request.verb,
                request.group,
                request.version,
                request.resource,
                request.namespace,
                request.name,
                request.subresource,
            )
        )

    def encode(self, after: int) -> bytes:
        """Returns the writes after the first `after` as JSON. A greater number is from before a restart."""
        wanted = self._count - after if after <= self._count else self._count
        newest_first = list(islice(reversed(self._writes), wanted))
        return msgspec.json.encode(RecordedWrites(self._count, newest_first[::-1]))
