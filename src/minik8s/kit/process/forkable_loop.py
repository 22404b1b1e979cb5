"""An event loop whose process can fork while it runs: the child continues with all tasks, timers and connections.

Nothing that the child can write is shared with its parent. Listeners get new ports, and connections within the process
are replaced by new ones, with the data that was in them. Connections to other processes stay with the parent: the child
sees that they have ended. Functions for threads run in the event loop, as a child has only one thread.

All servers listen on free ports of 127.0.0.1, whatever address they request. So several processes can have the same
addresses at once, and each reaches only its own servers there.

This needs private members of asyncio. A fork takes 0.06 s of CPU time, and a start from the same snapshot 0.7 s.
"""

import asyncio
import os
import selectors
import signal
import socket
import stat
from collections.abc import Callable
from concurrent.futures import Executor
from pathlib import Path
from typing import Any

from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.time.clock import MachineClock

_LOOPBACK = "127.0.0.1"
_BUFFERED_BYTES_MAX = 16 * 2**20

Address = tuple[str, int]


class ForkableLoop(asyncio.SelectorEventLoop):
    """An event loop for processes that fork. After `os.fork`, the child calls `continue_in_child`.

    The paths of unix sockets must be relative, and the child must have a working directory of its own.
    """

    # Private members of asyncio: the selector, and the two ends of the socket pair that wakes the loop.
    _selector: selectors.BaseSelector
    _ssock: socket.socket
    _csock: socket.socket

    def __init__(self) -> None:
        super().__init__(selectors.EpollSelector())
        self.addresses: dict[Address, Address] = {}
        """Where servers listen, by the address that they requested."""
        self._listeners: dict[str, str] = {}
        """The name to which the listener of a unix socket is bound, by the path that clients use."""

    def time(self) -> float:
        return MachineClock().monotonic_s()

    async def create_server(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        """Listens on a free port of 127.0.0.1, which clients in this process reach as `host` and `port`."""
        server = await super().create_server(protocol_factory, _LOOPBACK, 0, **options)
        bound_address = server.sockets[0].getsockname()
        requested_address = (host, port) if port else bound_address
        self.addresses[requested_address] = bound_address
        return server

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        """Connects to a server of this process, if one has requested the address; otherwise to the address itself."""
        if sock.family != socket.AF_UNIX:
            await super().sock_connect(sock, self.addresses.get(address[:2], address))
            return
        sock.bind("")  # The kernel chooses a name, by which the two ends of the connection can be found.
        path = os.fspath(address)
        await super().sock_connect(sock, self._listeners.get(path, path))
        self._listeners.setdefault(path, sock.getpeername())

    def run_in_executor[*Arguments, Result](
        self, executor: Executor | None, func: Callable[[*Arguments], Result], *args: *Arguments
    ) -> asyncio.Future[Result]:
        """Calls the function at once, in the thread of the event loop."""
        future: asyncio.Future[Result] = self.create_future()
        try:
            future.set_result(func(*args))
        except Exception as error:
            future.set_exception(error)
        return future

    def continue_in_child(self, kept: socket.socket) -> None:
        """Replaces everything that a forked process shares with its parent, except `kept` and files.

        For files, call `reopen_files_under`. The parent must not read from its connections meanwhile.
        """
        asyncio._set_running_loop(self)
        for old, new in zip((self._ssock, self._csock), socket.socketpair(), strict=True):
            _replace_socket_fd(old.fileno(), new)
        signal.set_wakeup_fd(self._csock.fileno(), warn_on_full_buffer=False)
        self._replace_sockets(except_for={self._ssock.fileno(), self._csock.fileno(), kept.fileno()})

        # The parent's epoll instance must not change, so nothing is unregistered there.
        selector = selectors.EpollSelector()
        for key in self._selector.get_map().values():
            selector.register(key.fileobj, key.events, key.data)
        self._selector.close()
        self._selector = selector

    def _replace_sockets(self, except_for: set[int]) -> None:
        """Replaces listeners and connections within the process. Any other socket becomes a closed connection."""
        single_ends: dict[tuple[Any, Any], int] = {}  # by local and remote name, until the other end is found
        for fd in _socket_fds() - except_for:
            with socket.socket(fileno=os.dup(fd)) as old:
                if old.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                    self._replace_listener(fd, old)
                    continue
                local_name, remote_name = _connection_names(old)

            other_end = single_ends.pop((remote_name, local_name), None)
            if other_end is not None:
                _replace_connection(fd, other_end)
            elif local_name:
                single_ends[local_name, remote_name] = fd
            else:
                single_ends[fd, None] = fd  # Without a name, its other end cannot be found.

        for fd in single_ends.values():  # Their other ends belong to other processes.
            new_end, closed_end = socket.socketpair()
            closed_end.close()
            _replace_socket_fd(fd, new_end)

    def _replace_listener(self, fd: int, old: socket.socket) -> None:
        name = old.getsockname()
        new = socket.socket(old.family)
        if old.family == socket.AF_UNIX:
            new.bind(name)
            Path(name).chmod(0o600)
        else:
            new.bind((_LOOPBACK, 0))
            new_address = new.getsockname()
            self.addresses = {
                requested: new_address if address == name else address for requested, address in self.addresses.items()
            }
        new.listen(BACKLOG)
        _replace_socket_fd(fd, new)


def reopen_files_under(old: Path, new: Path) -> None:
    """Opens the files that this process can write below the directory `old` again, below `new`. Raises OSError."""
    for fd, link in _list_open_files():
        path = link.readlink()
        if not path.is_relative_to(old):
            continue
        lines = Path(f"/proc/self/fdinfo/{fd}").read_text().splitlines()
        fd_info = dict(line.split(":", 1) for line in lines)
        flags = int(fd_info["flags"], 8)
        if flags & os.O_ACCMODE == os.O_RDONLY:
            continue

        new_path = new / path.relative_to(old)
        new_path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        new_flags = (flags & ~(os.O_EXCL | os.O_TRUNC)) | os.O_CREAT
        new_fd = os.open(new_path, new_flags, 0o600)
        os.lseek(new_fd, int(fd_info["pos"]), os.SEEK_SET)
        is_standard_stream = fd <= 2
        os.dup2(new_fd, fd, inheritable=is_standard_stream)
        os.close(new_fd)


def _list_open_files() -> list[tuple[int, Path]]:
    """Returns all open file descriptors with their links in /proc."""
    # The descriptor with which the directory is read is closed afterwards, and has no link any more.
    return [(int(link.name), link) for link in list(Path("/proc/self/fd").iterdir()) if link.is_symlink()]


def _socket_fds() -> set[int]:
    return {fd for fd, _ in _list_open_files() if stat.S_ISSOCK(os.fstat(fd).st_mode)}


def _connection_names(end: socket.socket) -> tuple[Any, Any]:
    """Returns the local and the remote name of a socket; None for both if it is not connected."""
    try:
        return end.getsockname(), end.getpeername()
    except OSError:
        return None, None


def _replace_connection(first: int, second: int) -> None:
    """Replaces the two ends of a connection by a new one, with the data that neither end has read yet."""
    with socket.socket(fileno=os.dup(first)) as old_first, socket.socket(fileno=os.dup(second)) as old_second:
        family = old_first.family
        unread_by_first = _peek_unread_data(old_first)
        unread_by_second = _peek_unread_data(old_second)

    new_first, new_second = socket.socketpair() if family == socket.AF_UNIX else _connected_socket_pair()
    new_first.sendall(unread_by_second)
    new_second.sendall(unread_by_first)
    _replace_socket_fd(first, new_first)
    _replace_socket_fd(second, new_second)


def _peek_unread_data(end: socket.socket) -> bytes:
    """Returns the data that has arrived, and leaves it there for the parent."""
    try:
        return end.recv(_BUFFERED_BYTES_MAX, socket.MSG_PEEK | socket.MSG_DONTWAIT)
    except OSError:
        return b""


def _connected_socket_pair() -> tuple[socket.socket, socket.socket]:
    with socket.create_server((_LOOPBACK, 0)) as listener:
        client = socket.create_connection(listener.getsockname())
        server, _ = listener.accept()
    for end in (client, server):
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return client, server


def _replace_socket_fd(fd: int, new: socket.socket) -> None:
    """Makes a file descriptor refer to another socket."""
    new.setblocking(False)
    os.dup2(new.fileno(), fd, inheritable=False)
    new.close()
