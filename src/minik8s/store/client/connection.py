"""Sends each call to a member that serves. All other parts of the client make their calls here.

The client stays with one member until a call fails there, and then takes the next. A killed member closes its
connections. One that is cut off soon says that it has no leader, because calls ask for one. A frozen one is found by
`member_links`. Until then, a call has all the time of its caller.
"""

import logging
import math
from typing import Protocol, Self, TypeVar

from google.protobuf.message import Message

from minik8s.kit.time.clock import Clock
from minik8s.store.client.errors import OutcomeUnknown, StoreError, StoreUnavailable
from minik8s.store.client.failures import FailureKind, classify, to_error
from minik8s.store.client.known_store import KnownStore
from minik8s.store.client.member_links import NEEDS_LEADER, LinkUser, MemberLink, MemberLinks
from minik8s.store.client.settings import ConnectionSettings
from minik8s.store.client.transport import CallFailure, ClientTransport, Metadata
from minik8s.store.errors import AUTH_NOT_ENABLED, PERMISSION_DENIED
from minik8s.wire.etcd import rpc_pb2

log = logging.getLogger(__name__)

_PAUSE_FIRST_S = 0.02
_PAUSE_MAX_S = 0.2


class StoreResponse(Protocol):
    """A response of etcd's API."""

    @property
    def header(self) -> rpc_pb2.ResponseHeader: ...

    @classmethod
    def FromString(cls, encoded: bytes, /) -> Self: ...


_Response = TypeVar("_Response", bound=StoreResponse)


class Attempts:
    """The time that is left for one operation of the client, and what has failed in it so far."""

    sent_s = 0.0  # the start of the last attempt
    address = ""  # of the last attempt
    failure_count = 0
    may_be_applied = False  # An attempt of a write got no response.
    can_move = True

    def __init__(self, deadline_s: float, timeout_s: float = math.inf) -> None:
        self.deadline_s = deadline_s
        self.timeout_s = timeout_s  # of the next attempt; it doubles when it runs out
        self.reasons: dict[str, str] = {}  # the last failure of each member

    def on_tick(self) -> None:
        """A call has nothing to do while it waits."""


class FailoverConnection:
    """The client's way to the store: its members, and the user's token. Threads or tasks can share it."""

    def __init__(
        self,
        settings: ConnectionSettings,
        transport: ClientTransport,
        clock: Clock,
        *,
        timeout_s: float,
        attempt_timeout_s: float,
    ) -> None:
        if not (0 < timeout_s < math.inf and 0 < attempt_timeout_s < math.inf):
            raise ValueError("timeout_s and attempt_timeout_s must be positive and finite")
        self.transport, self.now_s = transport, clock.monotonic_s
        self.timeout_s, self.attempt_timeout_s = timeout_s, attempt_timeout_s
        self.closed = transport.new_signal()
        self.store = KnownStore()
        self._settings = settings
        self._links: MemberLinks | None = None
        self._token: Metadata | None = None if settings.user else ()  # None: the client must authenticate

    @property
    def links(self) -> MemberLinks:
        """A forked child, or another event loop, does not touch the connections that it finds."""
        if self._links is None or self._links.owner != self.transport.owner():
            links = MemberLinks(
                self._settings.addresses,
                self.transport,
                self.store,
                now_s=self.now_s,
                token=lambda: self._token or (),
                silence_s=self.attempt_timeout_s,
            )
            if self._links is None or self._links.owner != links.owner:  # Another thread may have been faster.
                self._links = links
        return self._links

    def new_attempts(self, timeout_s: float | None = None) -> Attempts:
        if timeout_s is not None and not 0 < timeout_s < math.inf:
            raise ValueError("timeout_s must be positive and finite")
        return Attempts(self.now_s() + (timeout_s or self.timeout_s))

    def stream_metadata(self) -> Metadata:
        return NEEDS_LEADER + (self._token or ())

    async def range(self, request: rpc_pb2.RangeRequest, attempts: Attempts | None = None) -> rpc_pb2.RangeResponse:
        is_current = not request.serializable
        return await self.call(
            "KV/Range", request, rpc_pb2.RangeResponse, attempts, needs_leader=is_current, is_current=is_current
        )

    async def repeatable_txn(
        self, request: rpc_pb2.TxnRequest, attempts: Attempts | None = None
    ) -> rpc_pb2.TxnResponse:
        return await self.call("KV/Txn", request, rpc_pb2.TxnResponse, attempts)

    async def call(
        self,
        method: str,
        request: Message,
        response_type: type[_Response],
        attempts: Attempts | None = None,
        *,
        write_id: Metadata | None = None,
        needs_leader: bool = True,
        is_current: bool = False,
    ) -> _Response:
        """Return the response of a member. `method` is one of etcd's, or a whole path. Raises StoreError.

        A call that must not be applied twice has a `write_id`, which is empty if the store knows no ids. Only such a
        call raises OutcomeUnknown. With `is_current`, the response has the store's latest revision.
        """
        attempts = attempts or self.new_attempts()
        path = method if method[0] == "/" else "/etcdserverpb." + method
        encoded = request.SerializeToString()
        history = self.store.history
        earlier_revision = history.revision
        has_new_token = False
        while True:
            try:
                if (token := self._token) is None:
                    token = await self._authenticate(attempts)
                    has_new_token = True
                attempts.can_move = needs_leader and write_id != ()
                link = await self.take_link(attempts, attempts)
            except StoreError as error:
                if attempts.may_be_applied:
                    raise _unknown_outcome(str(error)) from None
                raise
            metadata = (NEEDS_LEADER if needs_leader else ()) + token + (write_id or ())
            try:
                response = await self._attempt(link, path, encoded, metadata, response_type, attempts)
            except CallFailure as failure:
                await self._judge(link, failure, attempts, write_id, token=token, has_new_token=has_new_token)
                continue
            if is_current and self.store.note_revision(response.header.revision, history, earlier_revision):
                log.warning("the store was restored: it has gone back from revision %d", earlier_revision)
            return response

    async def take_link(self, attempts: Attempts, user: LinkUser) -> MemberLink:
        """Return a link to a member that answers. The user must remove itself from it. Raises StoreError."""
        links = self.links
        while not self.closed.is_set():
            attempts.sent_s = self.now_s()
            left_s = attempts.deadline_s - attempts.sent_s
            if left_s <= 0:
                reasons = (attempts.reasons | links.list_failures()).items()
                described = "; ".join(f"{address}: {reason}" for address, reason in reasons)
                raise StoreUnavailable(f"no member has served the call in time: {described}")
            if link := links.take(user) or await links.wait_and_take(user, left_s):
                attempts.address = link.address
                return link
        raise StoreError("the client is closed")

    async def leave_member(self, link: MemberLink, attempts: Attempts, failure: CallFailure) -> None:
        """Turn from the member of a failed attempt to the next one. Pauses when all have failed in turn."""
        self.links.leave(link, failure)
        attempts.reasons[link.address] = link.close_reason or failure.text
        attempts.failure_count += 1
        if failure.code == "DEADLINE_EXCEEDED":
            attempts.timeout_s *= 2
        rounds, rest = divmod(attempts.failure_count, len(self._settings.addresses))
        if not rest:
            await self.closed.wait(min(_PAUSE_FIRST_S * rounds, _PAUSE_MAX_S, attempts.deadline_s - self.now_s()))

    async def close(self) -> None:
        self.closed.set()
        await self.links.close()
        await self.transport.close()

    async def _attempt(
        self,
        link: MemberLink,
        path: str,
        request: bytes,
        metadata: Metadata,
        response_type: type[_Response],
        attempts: Attempts,
    ) -> _Response:
        timeout_s = min(attempts.timeout_s, attempts.deadline_s - attempts.sent_s)
        try:
            response = response_type.FromString(await link.channel.call(path, request, metadata, timeout_s))
        except CallFailure:
            raise
        except BaseException:
            self.links.abandon(link, self.now_s() - attempts.sent_s)
            raise
        finally:
            link.users.discard(attempts)
        link.was_heard = True
        link.refusing_since_s = math.inf
        if (cluster_id := response.header.cluster_id) != self.store.cluster_id:
            self.store.check_member(cluster_id)
            if response_type is not rpc_pb2.StatusResponse:  # A member that is still joining reports a provisional id.
                self.store.cluster_id = self.store.cluster_id or cluster_id
        return response

    async def _judge(
        self,
        link: MemberLink,
        failure: CallFailure,
        attempts: Attempts,
        write_id: Metadata | None,
        *,
        token: Metadata,
        has_new_token: bool,
    ) -> None:
        """Prepare the next attempt. Raises StoreError if there must be none."""
        kind = classify(failure, is_write=write_id is not None)
        may_log_in = self._settings.user and not has_new_token
        if failure.text == PERMISSION_DENIED.text and may_log_in and not token:
            kind = FailureKind.NEEDS_TOKEN  # Authentication was enabled, and a certificate named another user.
        if kind is FailureKind.NEEDS_TOKEN and self._settings.user:
            self._token = None
            if not has_new_token:
                return
        elif kind is FailureKind.APPLIED:
            raise OutcomeUnknown(f"the write was applied, but its result is lost: {failure.text}") from None
        elif kind in (FailureKind.NEEDS_TOKEN, FailureKind.NEEDS_SESSION) and attempts.may_be_applied:
            raise _unknown_outcome(failure.text) from None
        elif kind not in (FailureKind.NOT_ACCEPTED, FailureKind.UNANSWERED):
            raise to_error(failure) from None
        await self.leave_member(link, attempts, failure)
        if kind is FailureKind.UNANSWERED and write_id is not None:
            attempts.may_be_applied = True
            if not write_id:
                reason = attempts.reasons[link.address]
                raise _unknown_outcome(f"{link.address}: {reason}; this store recognizes no repeated write") from None

    async def _authenticate(self, attempts: Attempts) -> Metadata:
        request = rpc_pb2.AuthenticateRequest(name=self._settings.user, password=self._settings.password)
        path = "/etcdserverpb.Auth/Authenticate"
        encoded = request.SerializeToString()
        token: Metadata | None = None
        while token is None:
            link = await self.take_link(attempts, attempts)
            try:
                login = await self._attempt(link, path, encoded, NEEDS_LEADER, rpc_pb2.AuthenticateResponse, attempts)
                token = (("token", login.token),)
            except CallFailure as failure:
                if failure.text == AUTH_NOT_ENABLED.text:
                    token = ()
                elif classify(failure, is_write=False) is FailureKind.REJECTED:
                    raise to_error(failure) from None
                else:
                    await self.leave_member(link, attempts, failure)
        self._token = token
        return token


def _unknown_outcome(reason: str) -> OutcomeUnknown:
    return OutcomeUnknown(f"the write got no response, and may be applied: {reason}")
