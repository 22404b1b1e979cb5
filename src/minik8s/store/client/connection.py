"""Sends each call to a member that serves. All other parts of the client make their calls here.

The client stays with one member until a call fails there, and then takes the next. A killed member closes its
connections. One that is cut off soon says that it has no leader, because calls ask for one. A frozen one is found by
`member_links`. Until then, a call has all the time of its caller.

A link is used after its member has confirmed that it belongs to the client's store. gRPC reconnects without notice, so
the member confirms that again before each retry of a write, and thereby that it honours write ids.
"""

import logging
import math
from typing import Protocol, Self

from google.protobuf.message import Message

from minik8s.kit.time.clock import Clock
from minik8s.store import write_ids
from minik8s.store.client.attempts import Attempts
from minik8s.store.client.errors import OutcomeUnknown, StoreError, StoreUnavailable
from minik8s.store.client.failures import (
    CallUnsupported,
    FailureKind,
    SessionEnded,
    StoreReplaced,
    classify,
    is_logged_outcome,
    to_error,
)
from minik8s.store.client.known_store import KnownStore, StoreHistory
from minik8s.store.client.login import LOGIN_PATH, SharedLogin, encode_login
from minik8s.store.client.member_links import LinkUser, MemberLink, MemberLinks
from minik8s.store.client.settings import ConnectionSettings
from minik8s.store.client.transport import NEEDS_LEADER, CallFailure, ClientTransport, Metadata
from minik8s.store.errors import AUTH_NOT_ENABLED, LEASE_NOT_FOUND, NO_SPACE, PERMISSION_DENIED
from minik8s.wire.etcd import rpc_pb2

log = logging.getLogger(__name__)

_PAUSE_FIRST_S = 0.02
_PAUSE_MAX_S = 0.2
_ASK_AGAIN_S = 10.0  # How often a store without write ids is asked whether it has been upgraded.
REVOKE_PATH = "/etcdserverpb.Lease/LeaseRevoke"


class StoreResponse(Protocol):
    """A response of etcd's API."""

    @property
    def header(self) -> rpc_pb2.ResponseHeader: ...

    @classmethod
    def FromString(cls, encoded: bytes, /) -> Self: ...


class FailoverConnection:
    """Makes calls to whichever member serves, with the user's token. Threads or tasks can share it."""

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
        self.transport = transport
        self.now_s = clock.monotonic_s
        self.timeout_s = timeout_s
        self.attempt_timeout_s = attempt_timeout_s
        self.closed = transport.new_signal()
        self.store = KnownStore()
        self._settings = settings
        self._links: MemberLinks | None = None
        self._login = SharedLogin(transport, has_user=bool(settings.user))

    @property
    def links(self) -> MemberLinks:
        """The links of this process and event loop. A forked child, or another loop, gets new ones."""
        if self._links is None or self._links.owner != self.transport.owner():
            links = MemberLinks(
                self._settings,
                self.transport,
                self.store,
                now_s=self.now_s,
                token=lambda: self._login.token or (),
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
        return NEEDS_LEADER + (self._login.token or ())

    async def range(self, request: rpc_pb2.RangeRequest, attempts: Attempts | None = None) -> rpc_pb2.RangeResponse:
        is_current = not request.serializable
        return await self.call(
            "KV/Range", request, rpc_pb2.RangeResponse, attempts, needs_leader=is_current, is_current=is_current
        )

    async def repeatable_txn(
        self, request: rpc_pb2.TxnRequest, attempts: Attempts | None = None
    ) -> rpc_pb2.TxnResponse:
        return await self.call("KV/Txn", request, rpc_pb2.TxnResponse, attempts)

    async def call[Response: StoreResponse](
        self,
        method: str,
        request: Message,
        response_type: type[Response],
        attempts: Attempts | None = None,
        *,
        write_id: Metadata | None = None,
        is_idempotent: bool = False,
        needs_leader: bool = True,
        is_current: bool = False,
    ) -> Response:
        """Return the response of a member. `method` is one of etcd's, or a whole path. Raises StoreError.

        `write_id` is None for a call that changes no keys. Only the other calls raise OutcomeUnknown. It is `()` for a
        write without an id, which is retried only after a refusal, unless it `is_idempotent`. `is_current` says that
        the response will have the store's latest revision, so a lower one than before reveals a restore.
        """
        attempts = attempts or self.new_attempts()
        path = method if method[0] == "/" else "/etcdserverpb." + method
        encoded = request.SerializeToString()
        can_retry = write_id != () or is_idempotent
        history = self.store.history
        earlier_revision = history.revision
        has_new_token = False

        try:
            while True:
                if (token := self._login.token) is None:
                    token = await self._wait_for_token(attempts)
                    has_new_token = True
                attempts.can_move = needs_leader and can_retry
                metadata = NEEDS_LEADER + token if needs_leader else token
                link = await self.take_link(attempts, user=attempts)
                sent_id = None

                try:
                    if link.history is not history or history.has_ended or attempts.may_be_applied:
                        await self.confirm_store(link, metadata, attempts)
                    if attempts.required_history and attempts.required_history.has_ended:
                        raise StoreReplaced
                    if history.has_ended:
                        _check_move_to_new_store(attempts, write_id)
                        history = self.store.history
                        earlier_revision = history.revision
                        continue
                    if write_id and not history.incarnation:  # Another thread has just noticed a restore.
                        raise SessionEnded

                    sent_id = write_id
                    metadata += write_id or ()
                    response = await self._attempt(link, path, encoded, metadata, response_type, attempts)
                except CallFailure as failure:
                    kind = _note_failure(failure, attempts, path, sent_id)
                    await self._prepare_retry(link, failure, kind, attempts, token, has_new_token=has_new_token)
                    if attempts.may_be_applied and not can_retry:
                        reason = f"{link.address}: {attempts.reasons[link.address]}"
                        raise StoreError(f"{reason}; this store recognizes no repeated write") from None
                    continue
                finally:
                    link.users.discard(attempts)

                if not history.has_ended:
                    break
                if write_id is not None:  # Either store may have sent the response.
                    attempts.may_be_applied = True
                    raise StoreReplaced
        except StoreError as error:
            raise attempts.error_for_caller(error) from None

        if is_current:
            history = self._note_revision(history, response.header.revision, earlier_revision)
        attempts.history = history
        return response

    async def identify(self, attempts: Attempts) -> StoreHistory:
        """Return the present history, with its incarnation if the store honours write ids. Raises StoreError."""
        history = self.store.history
        if history.incarnation or self.now_s() < history.lacks_ids_until_s:
            return history
        try:
            request = rpc_pb2.StatusRequest()  # It is empty.
            identity = await self.call(write_ids.IDENTIFY_PATH, request, rpc_pb2.LeaseGrantResponse, attempts)
        except CallUnsupported as refusal:
            history = self.store.history
            is_first_refusal = history.lacks_ids_until_s == -math.inf
            if is_first_refusal:
                log.info("writes have no ids: %s", refusal)
            history.lacks_ids_until_s = self.now_s() + _ASK_AGAIN_S
            return history
        attempts.history.incarnation = attempts.history.incarnation or identity.ID
        return attempts.history

    async def confirm_store(self, link: MemberLink, metadata: Metadata, attempts: Attempts) -> None:
        """Ask a member whether the present history is its own, and end that if not. Raises CallFailure."""
        history = self.store.history
        if self.store.cluster_id and link.cluster_id not in (0, self.store.cluster_id):
            await self.links.ping(link, self._time_for_attempt_s(attempts))
        if history.incarnation and await self._ask_incarnation(link, metadata, attempts) != history.incarnation:
            # A member that is left over from before a restore has no leader, and must not end the new history.
            incarnation = await self._ask_incarnation(link, self.stream_metadata(), attempts)
            self._end_history(history, "it has another incarnation", incarnation)
        link.history = history

    async def take_link(self, attempts: Attempts, user: LinkUser) -> MemberLink:
        """Return a link to a member that answers. The user must remove itself from it. Raises StoreError."""
        links = self.links
        while True:
            remaining_s = self._begin_attempt(attempts)
            if link := links.take(user) or await links.wait_and_take(user, remaining_s):
                attempts.address = link.address
                return link

    async def leave_member(self, link: MemberLink, attempts: Attempts, failure: CallFailure) -> None:
        """Turn from the member of a failed attempt to the next one. Pauses when all have failed in turn."""
        self.links.leave(link, failure)
        attempts.reasons[link.address] = link.close_reason or failure.text
        attempts.failure_count += 1
        if failure.code == "DEADLINE_EXCEEDED":
            attempts.timeout_s *= 2
        rounds, failures_in_round = divmod(attempts.failure_count, len(self._settings.addresses))
        if not failures_in_round:
            await self.closed.wait(min(_PAUSE_FIRST_S * rounds, _PAUSE_MAX_S, attempts.deadline_s - self.now_s()))

    async def close(self) -> None:
        self.closed.set()
        await self.links.close()
        await self.transport.close()

    def _begin_attempt(self, attempts: Attempts) -> float:
        """Return the time that is left. Raises StoreError if there is none."""
        if self.closed.is_set():
            raise StoreError("the client is closed")
        attempts.sent_s = self.now_s()
        if attempts.sent_s >= attempts.deadline_s:
            reasons = attempts.reasons | self.links.list_failures()
            summary = "; ".join(f"{address}: {reason}" for address, reason in reasons.items())
            message = f"no member has served the call in time: {summary or 'it was not sent yet'}"
            if self._settings.has_default_endpoint:
                message += '\nNo endpoint was given. For the store of a cluster, run eval "$(minik8s env)" first.'
            raise StoreUnavailable(message)
        return attempts.deadline_s - attempts.sent_s

    def _time_for_attempt_s(self, attempts: Attempts) -> float:
        return min(attempts.timeout_s, attempts.deadline_s - self.now_s())

    def _note_revision(self, history: StoreHistory, revision: int, earlier_revision: int) -> StoreHistory:
        """Record the store's latest revision, and return its history: a new one if the revision has gone back."""
        if revision < earlier_revision:
            self._end_history(history, f"it has gone back from revision {earlier_revision}")
            history = self.store.history
        history.revision = max(history.revision, revision)
        return history

    def _end_history(self, history: StoreHistory, reason: str, next_incarnation: int = 0) -> None:
        if self.store.end_history(history):
            self.store.history.incarnation = next_incarnation
            log.warning("the store was restored: %s", reason)

    async def _ask_incarnation(self, link: MemberLink, metadata: Metadata, attempts: Attempts) -> int:
        """Return 0 if the member honours no write ids. Raises CallFailure."""
        path = write_ids.IDENTIFY_PATH
        try:
            identity = await self._attempt(link, path, b"", metadata, rpc_pb2.LeaseGrantResponse, attempts)
            return identity.ID
        except CallFailure as failure:
            if failure.code != "UNIMPLEMENTED":
                raise
        await self.links.ping(link, self._time_for_attempt_s(attempts))  # The refusal has no cluster id.
        return 0

    async def _attempt[Response: StoreResponse](
        self,
        link: MemberLink,
        path: str,
        request: bytes,
        metadata: Metadata,
        response_type: type[Response],
        attempts: Attempts,
    ) -> Response:
        timeout_s = self._time_for_attempt_s(attempts)
        try:
            response = response_type.FromString(await link.channel.call(path, request, metadata, timeout_s))
        except CallFailure:
            raise
        except BaseException:
            self.links.abandon(link, self.now_s() - attempts.sent_s)
            raise

        link.was_heard = True
        link.refusing_since_s = math.inf
        cluster_id = response.header.cluster_id
        if cluster_id != link.cluster_id or cluster_id != self.store.cluster_id:
            if response_type is not rpc_pb2.StatusResponse:  # A member that is still joining reports a provisional id.
                self.store.cluster_id = self.store.cluster_id or cluster_id
            self.links.check_member(link, cluster_id)
        return response

    async def _prepare_retry(
        self,
        link: MemberLink,
        failure: CallFailure,
        kind: FailureKind,
        attempts: Attempts,
        token: Metadata,
        *,
        has_new_token: bool,
    ) -> None:
        """Log in again or change the member. Raises StoreError if another attempt would be of no use."""
        may_log_in = self._settings.user and not has_new_token
        if failure.text == PERMISSION_DENIED.text and may_log_in and not token:
            kind = FailureKind.NEEDS_TOKEN  # Authentication was enabled, and a certificate named another user.
        if kind is FailureKind.NEEDS_SESSION or failure.code == "UNIMPLEMENTED":
            link.history = None  # The reason may be a restore.

        if kind is FailureKind.NEEDS_TOKEN and self._settings.user:
            self._login.drop(token)
            if not has_new_token:
                return
        elif kind is FailureKind.APPLIED:
            raise OutcomeUnknown(f"the write was applied, but its result is lost: {failure.text}")
        elif kind is FailureKind.OVER_QUOTA:
            raise OutcomeUnknown(failure.text)
        elif kind not in (FailureKind.NOT_ACCEPTED, FailureKind.UNANSWERED):
            raise to_error(failure)
        await self.leave_member(link, attempts, failure)

    async def _wait_for_token(self, attempts: Attempts) -> Metadata:
        while (token := self._login.token) is None:
            await self._login.renew(lambda: self._log_in(attempts), self._begin_attempt(attempts))
        return token

    async def _log_in(self, attempts: Attempts) -> Metadata:
        request = encode_login(self._settings)
        while True:
            link = await self.take_link(attempts, user=attempts)
            try:
                login = await self._attempt(
                    link, LOGIN_PATH, request, NEEDS_LEADER, rpc_pb2.AuthenticateResponse, attempts
                )
                return (("token", login.token),)
            except CallFailure as failure:
                if failure.text == AUTH_NOT_ENABLED.text:
                    return ()
                if classify(failure, is_write=False) is FailureKind.REJECTED:
                    raise to_error(failure) from None
                await self.leave_member(link, attempts, failure)
            finally:
                link.users.discard(attempts)


def _check_move_to_new_store(attempts: Attempts, write_id: Metadata | None) -> None:
    """Raise StoreError unless a call can go on in the store that has replaced the one in which it has begun."""
    if attempts.may_be_applied:
        raise StoreReplaced
    if write_id:
        raise SessionEnded


def _note_failure(failure: CallFailure, attempts: Attempts, path: str, sent_id: Metadata | None) -> FailureKind:
    """Note what a failure proves about a write. `sent_id` is None for a read, and empty for a write without an id."""
    is_write = sent_id is not None
    has_id = bool(sent_id)
    kind = classify(failure, is_write=is_write)
    if is_write and not has_id and failure.text == NO_SPACE.text:
        kind = FailureKind.OVER_QUOTA

    if is_write and kind in (FailureKind.UNANSWERED, FailureKind.APPLIED, FailureKind.OVER_QUOTA):
        attempts.may_be_applied = True
    elif has_id and kind is FailureKind.REJECTED and is_logged_outcome(failure):
        attempts.may_be_applied = False
    elif path == REVOKE_PATH and failure.text == LEASE_NOT_FOUND.text:
        attempts.may_be_applied = False  # The lease has ended, which is all that a revocation promises.
    return kind
