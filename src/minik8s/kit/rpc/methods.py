"""The methods of a gRPC server, and how they are run. An error in a method only fails its own call."""

import asyncio
from collections.abc import Awaitable, Callable

import msgspec

from minik8s.kit.data.pieced_bytes import PiecedBytes
from minik8s.kit.process.log import get_logger
from minik8s.kit.rpc.headers import GrpcRequestHeaders
from minik8s.kit.rpc.server_call import ServerCall
from minik8s.kit.rpc.status import RpcError, StatusCode

log = get_logger(__name__)


class UnaryMethod(msgspec.Struct, frozen=True):
    """A gRPC server method with one request and one response message. It raises RpcError to fail."""

    call: Callable[[bytes, ServerCall], Awaitable[bytes | PiecedBytes]]


class StreamingMethod(msgspec.Struct, frozen=True):
    """A gRPC server method with several request or response messages.

    It ends the call by returning, or by raising RpcError.
    """

    call: Callable[[ServerCall], Awaitable[None]]


Method = UnaryMethod | StreamingMethod
Resolve = Callable[[GrpcRequestHeaders], Method]
"""Returns the method for the headers of a request. For unknown methods, use `always_failing_method`."""


def always_failing_method(error: RpcError) -> Method:
    """Returns a method that fails every call with this error."""

    async def refuse(call: ServerCall) -> None:
        raise error.with_traceback(None)  # Otherwise each call would add to its traceback.

    return StreamingMethod(refuse)


async def run_unary(method: UnaryMethod, call: ServerCall, message: bytes) -> None:
    """Calls the method and sends its response."""
    try:
        answer = await method.call(message, call)
    except RpcError as error:
        call.end(error)
    except Exception:  # A bug in the method: only this call fails.
        _report_internal_error(call)
    else:
        call.send_unary_response(answer)


async def run_streaming(method: StreamingMethod, call: ServerCall) -> None:
    """Calls the method, and ends the call when it returns."""
    try:
        await method.call(call)
    except asyncio.CancelledError as error:
        error.__traceback__ = None  # With a TaskGroup, it is part of a cycle that would keep the method's variables.
        raise
    except RpcError as error:
        call.end(error)
    except Exception:  # also a bug in the method
        _report_internal_error(call)
    else:
        call.end()


def _report_internal_error(call: ServerCall) -> None:
    log.error("gRPC method failed", method=call.head.path, exc_info=True)
    call.end(RpcError(StatusCode.INTERNAL, f"internal error in {call.head.path}"))
