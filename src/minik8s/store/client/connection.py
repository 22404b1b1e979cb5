"""Sends each call to a member that serves. All other parts of the client make their calls here.

The client stays with one member until a call fails there, and then takes the next. A killed member closes its
connections. One that is cut off soon says that it has no leader, because calls ask for one. A frozen one says nothing,
so each attempt has a timeout. That doubles within a call, or a request that is merely slow would never succeed.
"""

import math
from typing import TypeVar

from google.protobuf.message import Message

from minik8s.kit.time.clock import Clock
from minik8s.store.client.errors import OutcomeUnknown, StoreError, StoreUnavailable
from minik8s.store.client.failures import FailureKind, classify, to_error
from minik8s.store.client.settings import ConnectionSettings
from minik8s.store.client.transport import CallFailure, ClientTransport, Metadata
from minik8s.store.errors import AUTH_NOT_ENABLED, PERMISSION_DENIED
from minik8s.wire.etcd import rpc_pb2

_Response = TypeVar("_Response", bound=Message)
_NEEDS_LEADER: Metadata = (("hasleader", "true"),)
_PAUSE_FIRST_S = 0.02
_PAUSE_MAX_S = 0.2


class Attempts:
    """The time that is left for one operation of the client, and what has failed in it so far."""

    def __init__(self, deadline_s: float, timeout_s: float) -> None:
        self.deadline_s = deadline_s
        self.timeout_s = timeout_s  # of the next attempt
        self.sent_s = 0.0  # the start of the last attempt
        self.address = ""  # of the last attempt
        self.failure_count = 0
        self.reasons: dict[str, str] = {}  # the last failure of each member

    def describe_failures(self) -> str:
        return "; ".join(f"{address}: {reason}" for address, reason in self.reasons.items())


class FailoverConnection:
    """The client's way to the store: the member in use, and the user's token. Threads or tasks can share it."""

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
        self._settings = settings
        self._address = settings.addresses[0]
        self._token: Metadata | None = None if settings.user else ()  # None: the client must authenticate

    def new_attempts(self) -> Attempts:
        return Attempts(self.now_s() + self.timeout_s, self.attempt_timeout_s)

    def stream_metadata(self) -> Metadata:
        return _NEEDS_LEADER + (self._token or ())

    async def range(self, request: rpc_pb2.RangeRequest, attempts: Attempts | None = None) -> rpc_pb2.RangeResponse:
        needs_leader = not request.serializable
        return await self.call("KV/Range", request, rpc_pb2.RangeResponse, attempts, needs_leader=needs_leader)

    async def repeatable_txn(
        self, request: rpc_pb2.TxnRequest | bytes, attempts: Attempts | None = None
    ) -> rpc_pb2.TxnResponse:
        return await self.call("KV/Txn", request, rpc_pb2.TxnResponse, attempts)

    async def status(self, attempts: Attempts) -> rpc_pb2.StatusResponse:
        return await self.call("Maintenance/Status", rpc_pb2.StatusRequest(), rpc_pb2.StatusResponse, attempts)

    async def call(
        self,
        method: str,
        request: Message | bytes,
        response_type: type[_Response],
        attempts: Attempts | None = None,
        *,
        is_repeatable: bool = True,
        needs_leader: bool = True,
    ) -> _Response:
        """Return the response of a member. Raises StoreError; OutcomeUnknown only if the call is not repeatable."""
        attempts = attempts or self.new_attempts()
        path = f"/etcdserverpb.{method}"
        encoded = request if isinstance(request, bytes) else request.SerializeToString()
        has_new_token = False
        while True:
            if (token := self._token) is None:
                token, has_new_token = await self._authenticate(attempts), True
            try:
                response = await self._attempt(
                    path, encoded, _NEEDS_LEADER + token if needs_leader else token, attempts
                )
            except CallFailure as failure:
                kind = classify(failure, is_repeatable=is_repeatable)
                if failure.text == PERMISSION_DENIED.text and self._settings.user and not token and not has_new_token:
                    kind = FailureKind.NEEDS_TOKEN  # Authentication was enabled, and a certificate named another user.
                if kind is FailureKind.NEEDS_TOKEN and self._settings.user:
                    self._token = None
                    if not has_new_token:
                        continue
                elif kind in (FailureKind.REJECTED, FailureKind.NEEDS_TOKEN):
                    raise to_error(failure.text) from None
                await self.leave_member(attempts, failure)
                if kind is FailureKind.UNANSWERED and not is_repeatable:
                    raise OutcomeUnknown(f"{attempts.address}: {failure.text}") from None
            else:
                return response_type.FromString(response)

    async def leave_member(self, attempts: Attempts, failure: CallFailure) -> None:
        """Turn from the member of the last attempt to the next one. Pauses when all have failed in turn."""
        addresses = self._settings.addresses
        if self._address == attempts.address:  # Otherwise another call has already left it.
            self._address = addresses[(addresses.index(attempts.address) + 1) % len(addresses)]
        attempts.reasons[attempts.address] = failure.text
        attempts.failure_count += 1
        if failure.code == "DEADLINE_EXCEEDED":
            attempts.timeout_s *= 2
        rounds, rest = divmod(attempts.failure_count, len(addresses))
        if not rest:
            await self.closed.wait(min(_PAUSE_FIRST_S * rounds, _PAUSE_MAX_S))

    async def close(self) -> None:
        self.closed.set()
        await self.transport.close()

    async def _attempt(self, path: str, request: bytes, metadata: Metadata, attempts: Attempts) -> bytes:
        if self.closed.is_set():
            raise StoreError("the client is closed")
        attempts.sent_s, attempts.address = self.now_s(), self._address
        left_s = attempts.deadline_s - attempts.sent_s
        if left_s <= 0:
            raise StoreUnavailable(f"no member has served the call in time: {attempts.describe_failures()}")
        return await self.transport.call(attempts.address, path, request, metadata, min(attempts.timeout_s, left_s))

    async def _authenticate(self, attempts: Attempts) -> Metadata:
        request = rpc_pb2.AuthenticateRequest(name=self._settings.user, password=self._settings.password)
        token: Metadata | None = None
        while token is None:
            try:
                path = "/etcdserverpb.Auth/Authenticate"
                response = await self._attempt(path, request.SerializeToString(), _NEEDS_LEADER, attempts)
                token = (("token", rpc_pb2.AuthenticateResponse.FromString(response).token),)
            except CallFailure as failure:
                if failure.text == AUTH_NOT_ENABLED.text:
                    token = ()
                elif classify(failure, is_repeatable=True) is FailureKind.REJECTED:
                    raise to_error(failure.text) from None
                else:
                    await self.leave_member(attempts, failure)
        self._token = token
        return token
