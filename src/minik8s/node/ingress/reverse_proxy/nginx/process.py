"""Runs the router and the balancer (directives.py), and replaces the one whose configuration has changed.

The previous process ends after its last request. Both accept connections of the same sockets, so no client is refused.
"""

import asyncio
import contextlib
import os
import signal
import socket
import tempfile
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.long_socket_paths import short_path
from minik8s.kit.process.log import get_logger
from minik8s.node.ingress.reverse_proxy.nginx.directives import (
    BALANCER_SOCKET,
    NginxBackend,
    NginxConfiguration,
    render_balancer,
)
from minik8s.node.ingress.reverse_proxy.nginx.instance import NginxInstance

log = get_logger(__name__)

_RETRY_MIN_S = 2.0  # until nginx is started again after a failure; doubled for each further one
_RETRY_MAX_S = 300.0
_END_S = 3.0  # for requests in progress when the controller ends


class NginxProcess:
    """The processes that serve the present configuration, and their predecessors that still have requests."""

    def __init__(self, program: str, on_failure: Callable[[], None] = lambda: None) -> None:
        """`on_failure` is called if nginx ends without being asked to, and after a pause. `serve` starts it again."""
        self.is_paused = False
        """Whether nginx has failed to start, and is not to be used until the next attempt."""
        self._retry_s = _RETRY_MIN_S
        self._on_failure = on_failure
        self._program = str(Path(program).absolute()) if os.sep in program else program
        self._router: NginxInstance | None = None
        self._router_sockets: frozenset[int] = frozenset()
        self._balancer: NginxInstance | None = None
        self._backends: dict[str, NginxBackend] = {}
        self._instances: set[NginxInstance] = set()
        self._resources = contextlib.ExitStack()
        self._directory_and_socket: tuple[Path, socket.socket] | None = None

    async def serve(self, configuration: NginxConfiguration, sockets: Collection[socket.socket]) -> None:
        """Serves a configuration on these listening sockets; without any, nothing. Raises OSError if nginx fails."""
        if not sockets:
            self.stop_accepting()
            return
        if self._directory_and_socket is None:
            self._directory_and_socket = self._resources.enter_context(_directory_with_socket())
        directory, balancer_socket = self._directory_and_socket
        await self._update_balancer(configuration, balancer_socket, directory)

        descriptors = frozenset(listener.fileno() for listener in sockets)
        previous = self._router
        if previous and previous.serves(configuration) and descriptors == self._router_sockets:
            return
        self._router = await self._start(configuration, sockets, directory)
        self._router_sockets = descriptors
        if previous:
            previous.send_signal(signal.SIGQUIT)

    async def serve_or_pause(self, configuration: NginxConfiguration, sockets: Collection[socket.socket]) -> bool:
        """As `serve`. If nginx fails, returns False, and pauses for a while."""
        try:
            await self.serve(configuration, sockets)
        except OSError as error:
            message = "nginx cannot be used; the built-in proxy takes over until the next attempt"
            log.error(message, error=str(error), next_attempt_s=self._retry_s)
            self.is_paused = True
            asyncio.get_running_loop().call_later(self._retry_s, self._end_pause)
            self._retry_s = min(2 * self._retry_s, _RETRY_MAX_S)
            return False
        self._retry_s = _RETRY_MIN_S
        return True

    def stop_accepting(self) -> None:
        """Lets nginx end after its last request."""
        if self._router:
            self._router.send_signal(signal.SIGQUIT)
        self._router = None

    async def aclose(self) -> None:
        """Ends all processes. `serve` can be called again."""
        balancer = self._balancer  # It serves the last requests of the routers.
        self._router = self._balancer = self._directory_and_socket = None
        if others := [instance for instance in self._instances if instance is not balancer]:
            for instance in others:
                instance.send_signal(signal.SIGQUIT)
            await asyncio.wait([instance.ended for instance in others], timeout=_END_S)
        for instance in self._instances:
            instance.send_signal(signal.SIGTERM)
        await asyncio.gather(*(instance.ended for instance in self._instances))
        self._resources.close()

    def _end_pause(self) -> None:
        self.is_paused = False
        self._on_failure()

    async def _update_balancer(self, router: NginxConfiguration, listener: socket.socket, directory: Path) -> None:
        # Earlier routers can still have requests for their backends.
        in_use: set[str] = set()
        for instance in self._instances:
            in_use.update(instance.configuration.backends)
        self._backends = {name: backend for name, backend in self._backends.items() if name in in_use}
        self._backends.update(router.backends)
        configuration = render_balancer(self._backends, listener.getsockname())
        previous = self._balancer
        if previous and previous.serves(configuration):
            return
        self._balancer = await self._start(configuration, [listener], directory)
        if previous:
            await previous.retire()  # It lacks the backends of a new router, so it must stop accepting first.

    async def _start(
        self, configuration: NginxConfiguration, sockets: Collection[socket.socket], directory: Path
    ) -> NginxInstance:
        instance = await NginxInstance.spawn(self._program, configuration, sockets, directory)
        self._instances.add(instance)
        instance.ended.add_done_callback(lambda _: self._on_ended(instance))
        await instance.wait_until_started()
        return instance

    def _on_ended(self, instance: NginxInstance) -> None:
        self._instances.remove(instance)
        if instance in (self._router, self._balancer):
            self._on_failure()


@contextlib.contextmanager
def _directory_with_socket() -> Iterator[tuple[Path, socket.socket]]:
    """Yields the parent of the working directories, and the balancer's socket in it.

    The workers of root's nginx run as another user, and reach the socket by a relative path. The private directory
    above keeps out other users, who could otherwise bypass the rules of the router.
    """
    with tempfile.TemporaryDirectory(prefix="nginx-") as private, socket.socket(socket.AF_UNIX) as listener:
        directory = Path(private, "shared")
        directory.mkdir()
        directory.chmod(0o711)
        with short_path(directory / BALANCER_SOCKET) as path:
            listener.bind(path)
        (directory / BALANCER_SOCKET).chmod(0o666)
        listener.listen(BACKLOG)
        yield directory, listener
