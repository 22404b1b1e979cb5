"""The ceiling of grpcio: a server that answers every call with the same bytes. `python echo.py PORT SIZE [IP]`.

The method `STREAM` sends them `STREAM_MESSAGES` times.
"""

import sys
from collections.abc import AsyncIterator

import grpc
import uvloop

STREAM, STREAM_MESSAGES = "/bench.Echo/Stream", 100


class _Echo(grpc.GenericRpcHandler):
    def __init__(self, answer: bytes) -> None:
        async def handle(request: bytes, context: grpc.aio.ServicerContext) -> bytes:
            return answer

        async def stream(request: bytes, context: grpc.aio.ServicerContext) -> AsyncIterator[bytes]:
            for _ in range(STREAM_MESSAGES):
                yield answer

        self._handler = grpc.unary_unary_rpc_method_handler(handle)
        self._stream_handler = grpc.unary_stream_rpc_method_handler(stream)

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        return self._stream_handler if handler_call_details.method == STREAM else self._handler


async def main(port: int, size: int, ip: str = "127.0.0.1") -> None:
    server = grpc.aio.server(handlers=[_Echo(bytes(size))])
    server.add_insecure_port(f"{ip}:{port}")
    await server.start()
    await server.wait_for_termination()


if __name__ == "__main__":
    uvloop.run(main(int(sys.argv[1]), int(sys.argv[2]), *sys.argv[3:]))
