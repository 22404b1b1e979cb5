"""`kubectl exec`: runs a command in a container, and sends its output and exit code to the client."""

import asyncio
import contextlib
from collections.abc import Iterable

from minik8s.api.errors import Cause, StatusError, internal
from minik8s.kit.spdy.connection import SpdyConnection
from minik8s.kit.spdy.stream import SpdyStream
from minik8s.node.runtime.container import Container
from minik8s.node.runtime.engines.exec_command import RunningCommand
from minik8s.node.runtime.engines.pipes import PipeReader
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.streaming import remote_command
from minik8s.node.runtime.streaming.remote_command import (
    Streams,
    copy_output,
    copy_stdin,
    terminal_sizes,
    wait_until_disconnected,
)
from minik8s.wire.cri.api_pb2 import ExecRequest

TERMINAL_REST_S = 0.5  # for the remaining output of a terminal after the command has ended
FIRST_SIZE_S = 0.1  # kubectl sends the size at once, other clients never do


class TerminalResizer:
    """Sets the terminal of a command to the window size of its exec client, and follows changes.

    The caller must close it.
    """

    def __init__(self, resizes: SpdyStream) -> None:
        self._sizes = terminal_sizes(resizes)
        self._next_size = asyncio.ensure_future(anext(self._sizes, b""))

    async def initial_size(self) -> bytes:
        """Returns the initial size, with which the program starts; empty if the client does not send it in time."""
        await asyncio.wait([self._next_size], timeout=FIRST_SIZE_S)
        return self._next_size.result() if self._next_size.done() else b""

    async def forward_resizes(self, command: RunningCommand) -> None:
        """Resizes the command's terminal whenever the client's window changes."""
        while size := await self._next_size:
            command.resize_terminal(size)
            self._next_size = asyncio.ensure_future(anext(self._sizes, b""))

    def close(self) -> None:
        """Stops reading sizes."""
        self._next_size.cancel()


class ExecSession:
    """An exec session: one command of one client."""

    protocols = remote_command.PROTOCOLS

    def __init__(self, container: Container, request: ExecRequest) -> None:
        self._container = container
        self._request = request

    async def serve(self, connection: SpdyConnection, protocol: str) -> None:
        """Runs until the command has ended, even if the client has disconnected before."""
        streams = await remote_command.accept_streams(connection, protocol, self._request)
        if streams is None:
            return
        resizer = TerminalResizer(streams["resize"]) if "resize" in streams else None
        with contextlib.closing(resizer) if resizer else contextlib.nullcontext():
            await self._run_command(streams, resizer, connection, protocol)

    async def _run_command(
        self, streams: Streams, resizer: TerminalResizer | None, connection: SpdyConnection, protocol: str
    ) -> None:
        request = self._request
        size = await resizer.initial_size() if resizer else b""
        await self._container.wait_while_paused()
        try:
            command = self._container.start_exec(
                request.cmd, has_stdin=request.stdin, has_terminal=request.tty, size=size
            )
        except (CriCallError, OSError) as error:
            failure = internal(f"error executing command in container: {error}")
            await remote_command.send_result(streams, protocol, failure)
            return
        try:
            await self._relay_streams(command, streams, resizer, connection)
        finally:
            command.close()
        exit_code = await command.wait()
        if not command.was_started:
            failure = internal("error executing command in container: failed to exec in container")
            await remote_command.send_result(streams, protocol, failure)
            return
        await remote_command.send_result(streams, protocol, _exit_code_error(exit_code) if exit_code else None)

    async def _relay_streams(
        self, command: RunningCommand, streams: Streams, resizer: TerminalResizer | None, connection: SpdyConnection
    ) -> None:
        """Copies input and output until the command has ended or the client has disconnected."""
        async with asyncio.TaskGroup() as group:
            outputs = [group.create_task(_copy_output(command.stdout, streams.get("stdout")))]
            if command.stderr:
                outputs.append(group.create_task(_copy_output(command.stderr, streams.get("stderr"))))
            inputs = []
            if "stdin" in streams:
                inputs.append(group.create_task(copy_stdin(streams["stdin"], command.stdin)))
            if resizer:
                inputs.append(group.create_task(resizer.forward_resizes(command)))
            command_ended = group.create_task(self._wait_for_command(command, outputs))
            disconnected = group.create_task(wait_until_disconnected(connection))
            await asyncio.wait([command_ended, disconnected], return_when=asyncio.FIRST_COMPLETED)
            for task in (*outputs, *inputs, command_ended, disconnected):
                task.cancel()

    async def _wait_for_command(self, command: RunningCommand, outputs: Iterable[asyncio.Task[None]]) -> None:
        await command.wait_without_reaping()
        # As in containerd, wait for the output of background processes, but not with a terminal, which only the command
        # uses.
        await asyncio.wait(outputs, timeout=TERMINAL_REST_S if self._request.tty else None)


async def _copy_output(source: PipeReader, stream: SpdyStream | None) -> None:
    await copy_output(source, stream)
    source.close()  # if the command continues to write, it gets a broken pipe


def _exit_code_error(exit_code: int) -> StatusError:
    message = f"command terminated with non-zero exit code: exit status {exit_code}"
    return StatusError("NonZeroExitCode", message, code=0, causes=[Cause("ExitCode", str(exit_code))])
