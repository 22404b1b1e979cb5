"""Runs nginx. A new configuration is served by a new process, and the previous one ends after its last request.

Both accept connections of the same sockets, so no client is refused. The configuration and the certificates are in
memory, never on disk.
"""

import asyncio
import contextlib
import os
import signal
import socket
import tempfile
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

from minik8s.kit.linux import kernel, system_calls
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.shielded_wait import await_shielded
from minik8s.node.ingress.reverse_proxy.nginx.directives import NginxConfiguration, fill_in_file_paths

log = get_logger(__name__)

_READY = b"start worker process "
_START_S = 10.0
_RETRIES_S = (2.0, 300.0)  # until nginx is started again after a failure; doubled for each further one
_END_S = 3.0  # for requests in progress when the controller ends


class NginxProcess:
    """The nginx that serves the present configuration, and its predecessors that still have requests."""

    def __init__(self, program: str, on_failure: Callable[[], None] = lambda: None) -> None:
        """`on_failure` is called if nginx ends without being asked to, and after a pause. `serve` starts it again."""
        self.is_paused = False
        """Whether nginx has failed to start, and is not to be used until the next attempt."""
        self._retry_s = _RETRIES_S[0]
        self._on_failure = on_failure
        self._program = str(Path(program).absolute()) if os.sep in program else program
        self._served: tuple[NginxConfiguration, frozenset[int]] | None = None
        self._current: Process | None = None
        self._tasks: dict[Process, asyncio.Task[None]] = {}

    async def serve(self, configuration: NginxConfiguration, sockets: Collection[socket.socket]) -> None:
        """Serves a configuration on these listening sockets; without any, nothing. Raises OSError if nginx fails."""
        wanted = configuration, frozenset(each.fileno() for each in sockets)
        if wanted == self._served and (self._current is None or self._current.returncode is None):
            return
        previous, self._current = self._current, await self._start_process(configuration, sockets) if sockets else None
        self._served = wanted
        if previous:
            self._send_signal(previous, signal.SIGQUIT)

    async def serve_or_pause(self, configuration: NginxConfiguration, sockets: Collection[socket.socket]) -> bool:
        """As `serve`. If nginx fails, returns False, and pauses for a while."""
        try:
            await self.serve(configuration, sockets)
        except OSError as error:
            message = "nginx cannot be used; the built-in proxy takes over until the next attempt"
            log.error(message, error=str(error), next_attempt_s=self._retry_s)
            self.is_paused = True
            asyncio.get_running_loop().call_later(self._retry_s, self._end_pause)
            self._retry_s = min(2 * self._retry_s, _RETRIES_S[1])
            return False
        self._retry_s = _RETRIES_S[0]
        return True

    def stop_accepting(self) -> None:
        """Lets nginx end after its last request."""
        if self._current:
            self._send_signal(self._current, signal.SIGQUIT)
        self._current = self._served = None

    async def aclose(self) -> None:
        """Ends all processes. `serve` can be called again."""
        self._current = self._served = None
        for process in self._tasks:
            self._send_signal(process, signal.SIGQUIT)
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=_END_S)
        for process in tuple(self._tasks):
            self._send_signal(process, signal.SIGTERM)
        await asyncio.gather(*self._tasks.values())

    def _send_signal(self, process: Process, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            if process.returncode is None:
                process.send_signal(number)
            elif process in self._tasks:  # It was killed. Its workers would go on with their configuration.
                os.killpg(process.pid, number)

    def _end_pause(self) -> None:
        self.is_paused = False
        self._on_failure()

    async def _start_process(self, configuration: NginxConfiguration, sockets: Collection[socket.socket]) -> Process:
        with contextlib.ExitStack() as stack:
            directory = tempfile.TemporaryDirectory(prefix="nginx-")
            # The workers of root's nginx run as another user. They buffer bodies below their working directory.
            Path(directory.name).chmod(0o711)
            files = [stack.enter_context(_open_memfd_with_content(content)) for content in configuration.files]
            text = fill_in_file_paths(configuration.text, [f"/proc/self/fd/{each}" for each in files])
            files.append(stack.enter_context(_open_memfd_with_content(text.encode())))
            listeners = [each.fileno() for each in sockets]
            for each in sockets:
                each.setblocking(False)
            command = [self._program, "-e", "stderr", "-p", ".", "-c", f"/proc/self/fd/{files[-1]}"]
            try:
                process = await asyncio.create_subprocess_exec(
                    *command,
                    cwd=directory.name,
                    stdin=DEVNULL,
                    stdout=DEVNULL,
                    stderr=PIPE,
                    pass_fds=[*listeners, *files],
                    # nginx takes over these sockets, as it does from its predecessor during an upgrade.
                    env={"NGINX": "".join(f"{number};" for number in listeners)},
                    start_new_session=True,
                    preexec_fn=lambda: kernel.die_with_parent(signal.SIGTERM),
                )
            except BaseException:
                directory.cleanup()
                raise
        ready: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._tasks[process] = asyncio.create_task(self._read_process_log(process, directory, ready))
        try:
            async with asyncio.timeout(_START_S):
                await await_shielded(ready)
        except BaseException:
            self._send_signal(process, signal.SIGTERM)
            raise
        return process

    async def _read_process_log(
        self, process: Process, directory: tempfile.TemporaryDirectory[str], ready: asyncio.Future[None]
    ) -> None:
        """Reads the messages of a process until it ends. `ready` is set when it serves, or fails."""
        assert process.stderr
        error = "nginx ended"
        async for line in process.stderr:
            if _READY in line and not ready.done():
                ready.set_result(None)
            elif b"[emerg]" in line or b"[alert]" in line:
                error = line.decode(errors="replace").strip()
                log.warning("nginx reports a problem", line=error)
            elif b"[error]" in line or b"[crit]" in line:
                log.info("nginx reports an error", line=line.decode(errors="replace").strip())
        await process.wait()
        if not ready.done():
            ready.set_exception(OSError(0, error))
        del self._tasks[process]
        directory.cleanup()
        if process is self._current:
            self._on_failure()


@contextlib.contextmanager
def _open_memfd_with_content(content: bytes) -> Iterator[int]:
    """Yields the descriptor of a file in memory."""
    fd = system_calls.memfd_create("nginx")
    try:
        with os.fdopen(os.dup(fd), "wb") as file:
            file.write(content)
        yield fd
    finally:
        os.close(fd)
