"""Opens sessions, and serves the writes that have an id. `state.sessions` decides whether a write is a repeat.

A member refuses some writes before the log, for example at the quota. Such an error would be a wrong answer to a repeat
of an applied write, and a delayed copy could be applied after it. So the refusal is logged in place of the write.
"""

import zlib
from collections.abc import Awaitable, Callable

from minik8s.store import protobuf_encoding
from minik8s.store.errors import INVALID_AUTH_TOKEN, TOO_MANY_REQUESTS, USER_EMPTY, EtcdError
from minik8s.store.raft.life import CallKind
from minik8s.store.services.callers import CallCredentials, Caller, IdentifiedWrite
from minik8s.store.services.service import KvWatchLeaseService
from minik8s.store.state import commands, sessions, txn
from minik8s.store.state.response_body import Body
from minik8s.store.write_ids import METADATA_KEY, parse_write_id
from minik8s.wire.etcd import rpc_pb2
from minik8s.wire.minik8s import sessions_pb2

# The client repeats a write after these errors, so they are not logged as its result.
_WORTH_REPEATING = (TOO_MANY_REQUESTS, INVALID_AUTH_TOKEN, USER_EMPTY)


class SessionService:
    """Implements the service minik8s.store.Sessions, and the writes with an id. All methods raise EtcdError.

    The incarnation is a random number that identifies the store. It is 0 until the first session is opened.
    """

    def __init__(self, service: KvWatchLeaseService) -> None:
        self._service = service
        self._opening_count = 0  # in flight

    async def open(self, request: sessions_pb2.OpenSessionRequest, caller: Caller) -> sessions_pb2.OpenSessionResponse:
        """Open a session. At the limit, it replaces an idle one, and is refused if that could be an active one."""
        service = self._service
        config = service.config
        await service.admit(CallKind.CURRENT)
        if service.machine.sessions.has_active(config.active_sessions_max - self._opening_count):
            raise EtcdError(TOO_MANY_REQUESTS)

        opening = commands.SessionOpening(
            session_id=self._new_id(),
            incarnation=self._new_id(),
            sessions_max=config.sessions_max,
            large_responses_bytes_max=config.large_responses_bytes_max,
        )
        self._opening_count += 1
        try:
            result = await service.propose(commands.open_session_command(opening), caller)
        finally:
            self._opening_count -= 1
        return sessions_pb2.OpenSessionResponse(
            header=service.response_header(result.revision),
            ID=opening.session_id,
            TTL=int(sessions.IDLE_TICKS_MAX * sessions.TICK_INTERVAL_S),
        )

    async def identify(
        self, request: sessions_pb2.IdentifyStoreRequest, caller: Caller
    ) -> sessions_pb2.IdentifyStoreResponse:
        """Return the incarnation of the store. It never changes, so any state that has one is current enough."""
        service = self._service
        await service.admit(CallKind.LOCAL_READ)
        service.auth.check_authenticated(await service.callers.user_of(caller))
        if not service.machine.sessions.head.incarnation:
            await self.open(sessions_pb2.OpenSessionRequest(), caller)
        return sessions_pb2.IdentifyStoreResponse(
            header=service.response_header(service.mvcc.revision), ID=service.machine.sessions.head.incarnation
        )

    async def write_once(
        self,
        command_kind: bytes,
        handler: Callable[[bytes, Caller], Awaitable[Body]],
        request: bytes,
        call: CallCredentials,
    ) -> Body:
        """Serve a call that has an id with its usual `handler`, which proposes a command of `command_kind`."""
        last_key, encoded_id = call.metadata[-1]  # Our client sends the id last.
        if last_key != METADATA_KEY:
            encoded_id = dict(call.metadata)[METADATA_KEY]
        session_id, number = parse_write_id(encoded_id)
        checksum = zlib.crc32(request, command_kind[0])  # The one byte of the kind is the starting value.
        write = IdentifiedWrite(call, commands.WriteId(session_id, number, checksum))

        try:
            return await handler(request, write)
        except EtcdError as error:
            if write.has_failed_in_log or error.code == "UNAVAILABLE" or error.kind in _WORTH_REPEATING:
                raise
            if command_kind == commands.TXN and txn.is_read_only(protobuf_encoding.decode(rpc_pb2.TxnRequest, request)):
                raise
            refusal = commands.refusal_command(error.kind)
        result = await self._service.propose(refusal, write)
        return self._service.encode_response(result)

    def _new_id(self) -> int:
        """Return a random positive int64."""
        return self._service.rng.getrandbits(62) + 1
