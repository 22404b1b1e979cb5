"""The sessions of clients, by which the store recognizes a repeated write. Part of the replicated state. Pure.

As in §6.3 of Raft's thesis, a client numbers its writes, and the store keeps the outcome of the last one. A write whose
session is unknown is refused, so the store may forget any session at any time: that costs an answer, and never applies
a write twice. Time is counted in ticks, which the leader logs. The limits come through the log, too.
"""

import sys
from collections import OrderedDict
from collections.abc import Iterable
from itertools import islice

import msgspec

from minik8s.store.errors import SESSION_NOT_FOUND, WRITE_ID_REUSED, WRITE_SUPERSEDED, EtcdError, EtcdErrorKind
from minik8s.store.state.commands import SessionOpening, WriteId
from minik8s.store.state.response_body import Body

TICK_INTERVAL_S = 60.0
IDLE_TICKS_MAX = 10
_ACTIVE_TICKS_MAX = 1  # A client may still repeat a write that has been applied this many ticks ago.
SMALL_RESPONSE_BYTES = 256
"""A response up to this size stays as long as its session. Larger ones share `large_responses_bytes_max`."""
# One response may take at most 1/8 of `large_responses_bytes_max`, so that it does not displace all others.
_LARGEST_SHARE = 8


class WriteSession(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A session with the outcome of its last write: an error, or the revision and the fields after the header."""

    id: int
    user: str
    used_at_tick: int
    number: int = 0  # of the last write
    checksum: int = 0  # of the request
    revision: int = 0
    response: bytes | None = b""  # None if it was too large to keep
    error: EtcdErrorKind | None = None


class SessionTableHead(msgspec.Struct, frozen=True, array_like=True):
    """The state of a SessionTable besides its sessions."""

    incarnation: int = 0  # chosen with the first session, and so anew after a restore
    ticks: int = 0
    large_responses_bytes_max: int = 0


class SessionTable:
    """All sessions. The one that was used longest ago is the first, and the first to go."""

    def __init__(self, head: SessionTableHead | None = None) -> None:
        self.head = head or SessionTableHead()
        self.large_responses_bytes = 0
        self._sessions: OrderedDict[int, WriteSession] = OrderedDict()
        self._large_sizes: OrderedDict[int, int] = OrderedDict()  # by session, in the same order

    def __len__(self) -> int:
        return len(self._sessions)

    @property
    def kept_bytes_max(self) -> int:
        """The size of the largest response that a session keeps."""
        return max(self.head.large_responses_bytes_max // _LARGEST_SHARE, SMALL_RESPONSE_BYTES)

    def pin(self) -> list[WriteSession]:
        """Return the sessions in their order. Later commands do not change them."""
        return list(self._sessions.values())

    def has_active(self, count: int) -> bool:
        """Whether at least so many sessions are active. One is for a whole tick after its opening or last write."""
        if not 0 < count <= len(self._sessions):
            return count <= 0
        session = next(islice(self._sessions.values(), len(self._sessions) - count, None))
        return self.head.ticks - session.used_at_tick <= _ACTIVE_TICKS_MAX

    def restore(self, sessions: Iterable[WriteSession]) -> None:
        """Add the next sessions of a snapshot."""
        for session in sessions:
            self._sessions[session.id] = session
            if session.response and len(session.response) > SMALL_RESPONSE_BYTES:
                self._count_large(session.id, len(session.response))

    def open(self, opening: SessionOpening, user: str) -> None:
        """Add a session. One whose id is taken stays as it is."""
        incarnation = self.head.incarnation or opening.incarnation
        self.head = SessionTableHead(incarnation, self.head.ticks, opening.large_responses_bytes_max)
        if opening.session_id not in self._sessions:
            self._sessions[opening.session_id] = WriteSession(opening.session_id, sys.intern(user), self.head.ticks)
        while len(self._sessions) > opening.sessions_max:
            self._remove(next(iter(self._sessions)))

    def find_repeat(self, write: WriteId, user: str | None) -> WriteSession | None:
        """Return the session if `write` is its last one, and None if it is a new one.

        Raises EtcdError if it is neither. `user` is None while authentication is disabled.
        """
        session = self._sessions.get(write.session_id)
        if session is None or (user is not None and user != session.user):
            raise EtcdError(SESSION_NOT_FOUND)
        if write.number > session.number:
            return None
        if write.number < session.number:
            raise EtcdError(WRITE_SUPERSEDED)
        if write.checksum != session.checksum:
            raise EtcdError(WRITE_ID_REUSED)
        return session

    def record(self, write: WriteId, revision: int, response: Body | None, error: EtcdErrorKind | None) -> None:
        """Keep the outcome of a new write. `response` may be None if it is larger than `kept_bytes_max`."""
        session_id = write.session_id
        user = self._sessions[session_id].user
        kept = bytes(response) if response is not None and len(response) <= self.kept_bytes_max else None
        self._sessions[session_id] = WriteSession(
            session_id, user, self.head.ticks, write.number, write.checksum, revision, kept, error
        )
        self._sessions.move_to_end(session_id)
        if session_id in self._large_sizes:
            self.large_responses_bytes -= self._large_sizes.pop(session_id)
        if kept is None:
            self._forget_oldest_responses()
        elif len(kept) > SMALL_RESPONSE_BYTES:
            self._count_large(session_id, len(kept))
            self._forget_oldest_responses()

    def tick(self, ticks_before: int) -> None:
        """Count a tick, and end the idle sessions. A tick that two leaders have proposed counts once."""
        if ticks_before != self.head.ticks:
            return
        self.head = msgspec.structs.replace(self.head, ticks=ticks_before + 1)
        for session in self.pin():
            if self.head.ticks - session.used_at_tick <= IDLE_TICKS_MAX:
                break
            self._remove(session.id)

    def end_sessions_of(self, user: str) -> None:
        """End the sessions of a deleted user, which a later user of that name must not get."""
        for session in self.pin():
            if session.user == user:
                self._remove(session.id)

    def _forget_oldest_responses(self) -> None:
        while self.large_responses_bytes > self.head.large_responses_bytes_max:
            self._forget_response(next(iter(self._large_sizes)))

    def _count_large(self, session_id: int, size_bytes: int) -> None:
        self._large_sizes[session_id] = size_bytes
        self.large_responses_bytes += size_bytes

    def _forget_response(self, session_id: int) -> None:
        self.large_responses_bytes -= self._large_sizes.pop(session_id, 0)
        self._sessions[session_id] = msgspec.structs.replace(self._sessions[session_id], response=None)

    def _remove(self, session_id: int) -> None:
        self.large_responses_bytes -= self._large_sizes.pop(session_id, 0)
        del self._sessions[session_id]
