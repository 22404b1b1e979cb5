"""etcd's API as JSON over HTTP/1, for clients without gRPC: `POST /v3/kv/range` with `{"key": "Zm9v"}`.

As in etcd's gateway, bytes are base64, 64-bit numbers are strings, and a stream of responses is a stream of lines with
`{"result": …}`. The requests are processed by the same methods as gRPC calls, with the same permissions. A token
is sent in the header `Authorization`. A large response is converted only as fast as its client reads.
"""

import asyncio
import contextlib
import dataclasses
import json
import re
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any, cast

from aiohttp import web
from aiohttp.http import StreamWriter
from google.protobuf import json_format
from google.protobuf.message import Message

from minik8s.kit.rpc.call_statistics import CallStatistics, MethodStatistics
from minik8s.kit.rpc.headers import GrpcRequestHeaders
from minik8s.kit.rpc.methods import Resolve, StreamingMethod, UnaryMethod
from minik8s.kit.rpc.server_call import ServerCall
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.store.errors import REQUEST_TOO_LARGE
from minik8s.store.servers.json_encoding import encode_json, encode_json_in_parts
from minik8s.store.state.response_body import Body
from minik8s.wire.etcd import election_pb2, lock_pb2, rpc_pb2

_PACKAGES: dict[str, Any] = {"etcdserverpb": rpc_pb2, "v3lockpb": lock_pb2, "v3electionpb": election_pb2}
_METHODS = {
    # The paths below /v3/ and the gRPC methods that they call. Some methods also have an older path.
    "kv/range": "etcdserverpb.KV/Range",
    "kv/put": "etcdserverpb.KV/Put",
    "kv/deleterange": "etcdserverpb.KV/DeleteRange",
    "kv/txn": "etcdserverpb.KV/Txn",
    "kv/compaction": "etcdserverpb.KV/Compact",
    "watch": "etcdserverpb.Watch/Watch",
    "lease/grant": "etcdserverpb.Lease/LeaseGrant",
    "lease/revoke": "etcdserverpb.Lease/LeaseRevoke",
    "kv/lease/revoke": "etcdserverpb.Lease/LeaseRevoke",
    "lease/keepalive": "etcdserverpb.Lease/LeaseKeepAlive",
    "lease/timetolive": "etcdserverpb.Lease/LeaseTimeToLive",
    "kv/lease/timetolive": "etcdserverpb.Lease/LeaseTimeToLive",
    "lease/leases": "etcdserverpb.Lease/LeaseLeases",
    "kv/lease/leases": "etcdserverpb.Lease/LeaseLeases",
    "cluster/member/add": "etcdserverpb.Cluster/MemberAdd",
    "cluster/member/remove": "etcdserverpb.Cluster/MemberRemove",
    "cluster/member/update": "etcdserverpb.Cluster/MemberUpdate",
    "cluster/member/list": "etcdserverpb.Cluster/MemberList",
    "cluster/member/promote": "etcdserverpb.Cluster/MemberPromote",
    "maintenance/alarm": "etcdserverpb.Maintenance/Alarm",
    "maintenance/status": "etcdserverpb.Maintenance/Status",
    "maintenance/defragment": "etcdserverpb.Maintenance/Defragment",
    "maintenance/hash": "etcdserverpb.Maintenance/Hash",
    "maintenance/hashkv": "etcdserverpb.Maintenance/HashKV",
    "maintenance/snapshot": "etcdserverpb.Maintenance/Snapshot",
    "maintenance/transfer-leadership": "etcdserverpb.Maintenance/MoveLeader",
    "auth/enable": "etcdserverpb.Auth/AuthEnable",
    "auth/disable": "etcdserverpb.Auth/AuthDisable",
    "auth/status": "etcdserverpb.Auth/AuthStatus",
    "auth/authenticate": "etcdserverpb.Auth/Authenticate",
    "auth/user/add": "etcdserverpb.Auth/UserAdd",
    "auth/user/get": "etcdserverpb.Auth/UserGet",
    "auth/user/list": "etcdserverpb.Auth/UserList",
    "auth/user/delete": "etcdserverpb.Auth/UserDelete",
    "auth/user/changepw": "etcdserverpb.Auth/UserChangePassword",
    "auth/user/grant": "etcdserverpb.Auth/UserGrantRole",
    "auth/user/revoke": "etcdserverpb.Auth/UserRevokeRole",
    "auth/role/add": "etcdserverpb.Auth/RoleAdd",
    "auth/role/get": "etcdserverpb.Auth/RoleGet",
    "auth/role/list": "etcdserverpb.Auth/RoleList",
    "auth/role/delete": "etcdserverpb.Auth/RoleDelete",
    "auth/role/grant": "etcdserverpb.Auth/RoleGrantPermission",
    "auth/role/revoke": "etcdserverpb.Auth/RoleRevokePermission",
    "lock/lock": "v3lockpb.Lock/Lock",
    "lock/unlock": "v3lockpb.Lock/Unlock",
    "election/campaign": "v3electionpb.Election/Campaign",
    "election/proclaim": "v3electionpb.Election/Proclaim",
    "election/leader": "v3electionpb.Election/Leader",
    "election/observe": "v3electionpb.Election/Observe",
    "election/resign": "v3electionpb.Election/Resign",
}
_PART_BYTES = 64 << 10  # A larger response is converted in parts, by a thread, so that heartbeats go on.
_BLOB_BYTES_MAX = 32 << 10  # of a backup in one line, as in etcd. Many clients refuse lines above 64 KiB.
_LINE_START = b'{"result":'
_LINE_END = b"}\n"
_BASE64 = re.compile("[A-Za-z0-9+/_-]*={0,2}")  # in either alphabet, such as "Zm9vYg=="
_HTTP_STATUSES = {
    StatusCode.CANCELLED: 499,
    StatusCode.INVALID_ARGUMENT: 400,
    StatusCode.DEADLINE_EXCEEDED: 504,
    StatusCode.NOT_FOUND: 404,
    StatusCode.ALREADY_EXISTS: 409,
    StatusCode.PERMISSION_DENIED: 403,
    StatusCode.RESOURCE_EXHAUSTED: 429,
    StatusCode.FAILED_PRECONDITION: 400,
    StatusCode.ABORTED: 409,
    StatusCode.OUT_OF_RANGE: 400,
    StatusCode.UNIMPLEMENTED: 501,
    StatusCode.UNAVAILABLE: 503,
    StatusCode.UNAUTHENTICATED: 401,
}


def routes(find: Resolve, statistics: CallStatistics | None = None) -> list[web.RouteDef]:
    """Return the HTTP routes. `find` returns the method for a gRPC call."""
    statistics = statistics or CallStatistics()
    handlers = {}
    for path, name in _METHODS.items():
        handlers[path] = _JsonMethod(find, name, statistics.get(f"/{name}", statistics.others)).serve
    return [web.post(f"/{version}/{path}", handlers[path]) for version in ("v3", "v3beta") for path in handlers]


class _JsonMethod:
    """Serves HTTP requests with one gRPC method, whose `name` is like "etcdserverpb.KV/Range"."""

    def __init__(self, find: Resolve, name: str, statistics: MethodStatistics) -> None:
        self._find_method = find
        self._path = f"/{name}"
        self._statistics = statistics

        package, _, service_and_method = name.partition(".")
        service, _, method = service_and_method.partition("/")
        module = _PACKAGES[package]
        descriptor = module.DESCRIPTOR.services_by_name[service].methods_by_name[method]
        self._request_type: type[Message] = getattr(module, descriptor.input_type.name)
        self._response_type: type[Message] = getattr(module, descriptor.output_type.name)

    async def serve(self, request: web.Request) -> web.StreamResponse:
        metadata = tuple((key.lower().removeprefix("grpc-metadata-"), value) for key, value in request.headers.items())
        try:
            documents = _decode_json_values(await _read_text(request))
            messages = [_json_to_protobuf(self._request_type, document) for document in documents]
            method = self._find_method(
                GrpcRequestHeaders(path=self._path, metadata=metadata, timeout_s=None, encoding="identity")
            )
            self._statistics.received_bytes += sum(map(len, messages))
            if isinstance(method, UnaryMethod):
                return await self._serve_unary(method, _JsonCall(request, metadata), messages[0] if messages else b"")
        except RpcError as error:
            return _error_response(error)

        if not messages and self._request_type is rpc_pb2.SnapshotRequest:
            messages = [b""]  # It has no fields, so clients may send no body.
        stream = _JsonStream(request, metadata, messages, self._response_type, self._statistics)
        return await self._serve_stream(method, stream)

    async def _serve_unary(self, method: UnaryMethod, call: _JsonCall, message: bytes) -> web.StreamResponse:
        with self._statistics.counting():
            response = await method.call(message, cast(ServerCall, call))
        self._statistics.sent_bytes += len(response)
        return await _respond(call.request, self._response_type, response)

    async def _serve_stream(self, method: StreamingMethod, stream: _JsonStream) -> web.StreamResponse:
        try:
            with self._statistics.counting():
                await method.call(cast(ServerCall, stream))
        except RpcError as error:
            if not stream.response.prepared:
                return _error_response(error)
            with contextlib.suppress(ConnectionError):
                await stream.response.write(json.dumps({"error": _error_document(error)}).encode() + b"\n")
        return stream.response


@dataclasses.dataclass(slots=True)
class _JsonCall:
    """Gives a gRPC method of the store the credentials of an HTTP request."""

    request: web.Request
    metadata: tuple[tuple[str, str], ...]

    @property
    def peer_certificate(self) -> bytes:
        connection = self.request.get_extra_info("ssl_object")
        return (connection and connection.getpeercert(binary_form=True)) or b""


@dataclasses.dataclass(slots=True)
class _JsonStream(_JsonCall):
    """Passes an HTTP request to a streaming gRPC method of the store, and writes its responses as JSON.

    All requests of the stream arrive at once.
    """

    messages: list[bytes]
    response_type: type[Message]
    statistics: MethodStatistics
    response: web.StreamResponse = dataclasses.field(init=False)

    def __post_init__(self) -> None:
        self.response = web.StreamResponse(headers={"Content-Type": "application/json"})

    @property
    def requests(self) -> AsyncIterator[bytes]:
        return self._read_requests()

    async def _read_requests(self) -> AsyncIterator[bytes]:
        for message in self.messages:
            yield message

    def try_write(self, messages: list[bytes], bytes_max: float) -> bool:
        """Return False, as writing to an HTTP client may have to wait."""
        return False

    async def write(self, *messages: Body) -> None:
        self.statistics.sent_bytes += sum(map(len, messages))
        if self.response_type is rpc_pb2.SnapshotResponse:
            messages = tuple(_split_backup_responses(map(bytes, messages)))
        try:
            if not self.response.prepared:
                await self.response.prepare(self.request)
            for message in messages:
                await self._write_line(message)
        except ConnectionError as error:
            raise RpcError(StatusCode.CANCELLED, "the client has gone") from error

    async def _write_line(self, message: Body) -> None:
        """Write a message as one HTTP chunk, as in etcd, because some clients parse each chunk by itself."""
        if len(message) <= _PART_BYTES:
            await self.response.write(_LINE_START + encode_json(self.response_type, bytes(message)) + _LINE_END)
            await asyncio.sleep(0)  # Let other tasks run, as a write to a fast client never waits.
            return

        # A chunk begins with its size. Converting the message twice saves keeping its JSON for a slow client.
        size_bytes = len(_LINE_START) + len(_LINE_END)
        async for part in _json_parts(self.response_type, message):
            size_bytes += len(part)
        async with _one_http_chunk(cast(StreamWriter, self.request.writer), size_bytes):
            await self.response.write(_LINE_START)
            async for part in _json_parts(self.response_type, message):
                await self.response.write(part)
            await self.response.write(_LINE_END)


@contextlib.asynccontextmanager
async def _one_http_chunk(writer: StreamWriter, size_bytes: int) -> AsyncIterator[None]:
    """Make one chunk of all writes within the block. If the block fails, nothing more may be written."""
    if not writer.chunked:  # HTTP/1.0 has no chunks.
        yield
        return
    writer.chunked = False
    await writer.write(b"%x\r\n" % size_bytes)
    yield
    await writer.write(b"\r\n")
    writer.chunked = True


def _split_backup_responses(messages: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the same part of a backup in smaller responses."""
    for message in messages:
        response = rpc_pb2.SnapshotResponse.FromString(message)
        blob = response.blob
        response.remaining_bytes += len(blob)  # It counts the bytes after a blob, so each part subtracts its own.
        for start in range(0, len(blob), _BLOB_BYTES_MAX):
            response.blob = blob[start : start + _BLOB_BYTES_MAX]
            response.remaining_bytes -= len(response.blob)
            yield response.SerializeToString()


async def _read_text(request: web.Request) -> str:
    try:
        return (await request.read()).decode()  # As in etcd, whatever charset the request names.
    except web.HTTPRequestEntityTooLarge as error:
        raise RpcError(StatusCode[REQUEST_TOO_LARGE.code], REQUEST_TOO_LARGE.text) from error
    except (UnicodeError, web.RequestPayloadError) as error:
        raise RpcError(StatusCode.INVALID_ARGUMENT, f"not JSON: {error}") from error


def _decode_json_values(text: str) -> list[Any]:
    """Decode consecutive JSON values."""
    decoder = json.JSONDecoder()
    values = []
    position = 0
    text = text.strip()
    while position < len(text):
        try:
            value, position = decoder.raw_decode(text, position)
        except (ValueError, RecursionError) as error:
            raise RpcError(StatusCode.INVALID_ARGUMENT, f"not JSON: {error}") from error
        values.append(value)
        while position < len(text) and text[position].isspace():
            position += 1
    return values


def _json_to_protobuf(message_type: type[Message], document: Any) -> bytes:
    try:
        _check_base64(message_type.DESCRIPTOR, document)
        return json_format.ParseDict(document, message_type(), ignore_unknown_fields=True).SerializeToString()
    except (json_format.ParseError, TypeError, AttributeError, ValueError) as error:
        raise RpcError(StatusCode.INVALID_ARGUMENT, str(error)) from error


def _check_base64(descriptor: Any, document: Any) -> None:
    """Check that bytes fields contain base64. protobuf's parser would skip invalid characters, and use another key."""
    for name, value in document.items():
        field = descriptor.fields_by_name.get(name) or descriptor.fields_by_camelcase_name.get(name)
        items = value if isinstance(value, list) else [value]
        for item in items:
            if field is None or item is None:
                continue
            if field.message_type:
                _check_base64(field.message_type, item)
            elif field.type == field.TYPE_BYTES and not _BASE64.fullmatch(item):
                raise ValueError(f"invalid value for bytes field {name}: {item!r} is not base64")


async def _respond(request: web.Request, message_type: type[Message], message: Body) -> web.StreamResponse:
    headers = {"Content-Type": "application/json; charset=utf-8"}
    if len(message) <= _PART_BYTES:
        return web.Response(body=encode_json(message_type, bytes(message)), headers=headers)
    response = web.StreamResponse(headers=headers)
    with contextlib.suppress(ConnectionError):
        await response.prepare(request)
        async for part in _json_parts(message_type, message):
            await response.write(part)
    return response


async def _json_parts(message_type: type[Message], message: Body) -> AsyncIterator[bytes]:
    parts = encode_json_in_parts(message_type, message, _PART_BYTES)
    while part := await asyncio.to_thread(lambda: next(parts, b"")):
        yield part


def _error_response(error: RpcError) -> web.Response:
    return web.json_response(_error_document(error), status=_HTTP_STATUSES.get(error.code, 500))


def _error_document(error: RpcError) -> dict[str, Any]:
    return {"code": int(error.code), "message": error.text, "details": []}
