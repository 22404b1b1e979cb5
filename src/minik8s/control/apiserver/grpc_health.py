"""Serves grpc.health.v1.Health, by which clients that know several API servers choose among them.

`Watch` reports NOT_SERVING while the server is late (`store_lag`). `Check` makes a new probe, and answers when that has
ended, so a client can compare how long its servers take. Both reveal no more than /readyz, and need no authentication.
"""

import asyncio

from minik8s.control.apiserver.reads.store_lag import StoreLag, StoreLagMonitor
from minik8s.kit.rpc.methods import Method, StreamingMethod, UnaryMethod
from minik8s.kit.rpc.protobuf_calls import decode_message
from minik8s.kit.rpc.server_call import ServerCall
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.wire.grpc import health_pb2
from minik8s.wire.grpc.health_pb2 import HealthCheckRequest, HealthCheckResponse
from minik8s.wire.minik8s import api_pb2
from minik8s.wire.reflection import Reflection

REFLECTION = Reflection([api_pb2.DESCRIPTOR, health_pb2.DESCRIPTOR])
"""The services of an API server."""

_KNOWN_SERVICES = ("", *REFLECTION.services)
_SERVICE_UNKNOWN = HealthCheckResponse(status="SERVICE_UNKNOWN").SerializeToString()
_SERVING = HealthCheckResponse(status="SERVING").SerializeToString()
_NOT_SERVING = HealthCheckResponse(status="NOT_SERVING").SerializeToString()


class GrpcHealthService:
    """The health service of one API server. All of its services have the same health."""

    def __init__(self, monitor: StoreLagMonitor) -> None:
        self._monitor = monitor
        self._watches: set[asyncio.Event] = set()
        self._has_ended = False

    def methods(self) -> dict[str, Method]:
        """Returns the methods by their paths."""
        return {
            "/grpc.health.v1.Health/Check": UnaryMethod(self._serve_check),
            "/grpc.health.v1.Health/Watch": StreamingMethod(self._serve_watch),
        }

    def end_watches(self) -> None:
        """Ends all calls of `Watch`, which would delay the shutdown."""
        self._has_ended = True
        for changed in self._watches:
            changed.set()

    async def _serve_check(self, request: bytes, stream: ServerCall) -> bytes:
        service = decode_message(HealthCheckRequest, request).service
        if service not in _KNOWN_SERVICES:
            raise RpcError(StatusCode.NOT_FOUND, f"unknown service {service[:200]}")
        return _SERVING if await self._monitor.catches_up() else _NOT_SERVING

    async def _serve_watch(self, stream: ServerCall) -> None:
        service = decode_message(HealthCheckRequest, await anext(stream.requests, b"")).service
        changed = asyncio.Event()
        self._watches.add(changed)
        try:
            with self._monitor.notifying(changed):
                while not self._has_ended:
                    changed.clear()
                    health = _SERVING if self._monitor.lag is StoreLag.CURRENT else _NOT_SERVING
                    await stream.write(health if service in _KNOWN_SERVICES else _SERVICE_UNKNOWN)
                    await changed.wait()
        finally:
            self._watches.remove(changed)
