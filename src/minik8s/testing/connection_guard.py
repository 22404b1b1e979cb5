"""Refuses the connections of this process to the user's servers, before anything is sent. It is a safety net only.

Python's audit events show the connections of all libraries that use the module `socket`, and the store's client raises
such an event before each call. uvloop and other clients of gRPC connect in C, so their methods are wrapped. Open
connections to those servers, as in a pool, are shut down.
"""

import errno
import functools
import importlib
import os
import re
import socket
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from typing import Any
lazy import asyncio

import pytest

from minik8s.testing.isolated_environment import HOST as PLACEHOLDER_HOST
from minik8s.testing.own_listeners import has_only_own_listeners, own_sockets
from minik8s.tools.install.outer_servers import Address, canonical_host, find_proxies, parse_address, parse_addresses
lazy from minik8s.client.blocking.clientconfig import ACCOUNT

_LOOP_STARTS = "sys.set_asyncgen_hook_firstiter"  # Each event loop raises this event when it begins to run.
_EVENTS = {"socket.connect", "socket.getaddrinfo", "http.client.send", "minik8s.store.call", "open", _LOOP_STARTS}
# Matches the first line of a request to a proxy: "CONNECT host:443 HTTP/1.1" or "GET http://host/ HTTP/1.1".
_PROXY_REQUEST = re.compile(rb"CONNECT (\S+) HTTP/|[A-Z]+ (http://\S+) HTTP/")
_REQUEST_LINE_BYTES = 8192
_MESSAGE = """\
minik8s refused a connection to {address}, which is {server}.
If the test means the cluster or store of a fixture, its client was probably configured at import, or in a fixture \
that runs earlier. Configure it in the test, or in a fixture that takes `minik8s` or `minik8s_store`.
{allowing}Tests without those fixtures reach all your servers with --minik8s-no-isolate."""
_ALLOWING = "To reach that server on purpose, set the pytest option minik8s_allow_servers={address}. "
_AFTER_REFUSAL = "An earlier test was refused. Since then, code in the background is refused in all tests."
_HIDDEN_ACCOUNT = (
    "minik8s hides the pod's ServiceAccount from tests. Configure the client in a test or a fixture that takes "
    "`minik8s`, or pass --minik8s-no-isolate for tests without that fixture"
)

_guards: set[ConnectionGuard] = set()  # those that are active


class OuterServerRefused(RuntimeError):
    """A test has tried to reach a server of the user. It is no OSError, after which clients would try again."""


class ConnectionGuard:
    """Refuses connections to the servers that it protects, and adds the message of each to `refusals`.

    Refused code may retry after its test, in another thread, or at another member of a store. So after a refusal, the
    servers stay closed to everything but the later tests themselves, which may use them on purpose.
    """

    def __init__(self, refusals: list[str], *, hides_service_account: bool) -> None:
        """With `hides_service_account`, the token of the pod cannot be opened while servers are protected."""
        self._refusals = refusals
        # The directory of a pod's ServiceAccount, below /var/run and below /run.
        self._hidden_files = (f"{ACCOUNT}/", f"{str(ACCOUNT).removeprefix('/var')}/") if hides_service_account else ()
        self._servers: Mapping[Address, str] = {}
        self._closed_to_retries: dict[Address, str] = {}
        self._refused_loops: set[asyncio.AbstractEventLoop] = set()
        self._thread_of_tests: int | None = threading.get_ident()
        self._earlier_sockets: set[str] = set()  # One of them may be a tunnel to a server of the user.
        self._patch = pytest.MonkeyPatch()
        self._wrapped: set[tuple[type, str]] = set()

    def protect(self, servers: Mapping[Address, str]) -> None:
        """Refuse these servers from now on, in place of the earlier ones."""
        added = servers.keys() - self._servers.keys()
        self._servers = servers
        if servers:
            _add_audit_hook()
            _guards.add(self)
            self._wrap_methods()
        elif not self._closed_to_retries:
            self.close()
        if added:
            self._earlier_sockets = set(own_sockets().values())
            _shut_down_connections(added)

    def end_tests(self) -> None:
        """Take all further connections for retries, such as those of a client that flushes its queue at exit."""
        self._thread_of_tests = None

    def close(self) -> None:
        """Refuse nothing any more."""
        _guards.discard(self)
        self._patch.undo()
        self._wrapped.clear()

    def check(self, host: Any, port: Any) -> None:
        """Raise OuterServerRefused if the calling code must not reach this address."""
        if isinstance(host, bytes):
            host = host.decode(errors="replace")
        if not (isinstance(host, str) and str(port).isdecimal()):
            return
        servers = self._servers
        loop = _running_loop()
        if message := _describe_refusal(servers, host, int(port)):
            if canonical_host(host) == "localhost" and has_only_own_listeners(int(port), self._earlier_sockets):
                return
            self._closed_to_retries = {**self._closed_to_retries, **servers}  # Other threads iterate over it.
            if loop:
                self._refused_loops.add(loop)
            self._refusals.append(message)
            raise OuterServerRefused(message)
        may_be_retry = threading.get_ident() != self._thread_of_tests or loop in self._refused_loops
        if may_be_retry and (message := _describe_refusal(self._closed_to_retries, host, int(port))):
            raise OuterServerRefused(f"{message}\n{_AFTER_REFUSAL}")

    def check_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Raise the exception that prevents the action of an audit event, if any."""
        if event == "socket.connect":
            self._check_address(arguments[1])  # The arguments are the socket and the address.
        elif event == "minik8s.store.call":
            self._check_address(parse_address(arguments[0]))
        elif event == "http.client.send":  # The connection may be an old one, or a tunnel through a proxy.
            self._check_http_connection(arguments[0])
        elif event == "socket.getaddrinfo":
            host, port = arguments[:2]
            if not _is_ip(host):  # A name that cannot be resolved is reported.
                self.check(host, port)
        elif event == _LOOP_STARTS:
            self._wrap_uvloop()
        elif event == "open" and self._is_hidden_file(arguments[0]):
            # Some clients take the token as proof that they run in a pod.
            raise FileNotFoundError(errno.ENOENT, _HIDDEN_ACCOUNT, arguments[0])

    def _is_hidden_file(self, path: object) -> bool:
        return bool(self._hidden_files and self._servers) and str(path).startswith(self._hidden_files)

    def _wrap_methods(self) -> None:
        self._wrap_uvloop()
        for class_ in _grpc_method_classes():
            for name in {"__call__", "with_call", "future"} & vars(class_).keys():
                self._wrap(class_, name, self._check_grpc_call)
        if find_proxies(os.environ):
            for class_ in socket.SocketType.__subclasses__():  # The name `socket.socket` may be a test's mock.
                self._wrap(class_, "send", self._check_proxy_request)
                self._wrap(class_, "sendall", self._check_proxy_request)

    def _wrap_uvloop(self) -> None:
        """uvloop takes long to load, so this leaves that to the runs that use it."""
        if loop_class := getattr(sys.modules.get("uvloop"), "Loop", None):
            self._wrap(loop_class, "create_connection", self._check_uvloop_connection)
            self._wrap(loop_class, "sock_connect", lambda loop, sock, address: self._check_address(address))

    def _wrap(self, class_: type, name: str, check: Callable[..., None]) -> None:
        """Call `check` with the arguments of a method before that runs."""
        if (class_, name) in self._wrapped:
            return
        method = getattr(class_, name)

        def checked(*arguments: Any, **options: Any) -> Any:
            check(*arguments, **options)
            return method(*arguments, **options)

        self._wrapped.add((class_, name))
        self._patch.setattr(class_, name, checked)

    def _check_http_connection(self, connection: Any) -> None:
        if getattr(connection, "_tunnel_host", None):
            self.check(connection._tunnel_host, connection._tunnel_port)
        # Clients of unix sockets, such as Docker's, name `localhost`, too.
        elif getattr(connection.sock, "family", None) in (socket.AF_INET, socket.AF_INET6):
            self.check(connection.host, connection.port)

    def _check_address(self, address: object) -> None:
        if isinstance(address, tuple) and len(address) > 1:
            self.check(address[0], address[1])

    def _check_uvloop_connection(
        self, loop: object, protocol_factory: object, host: Any = None, port: Any = None, **options: object
    ) -> None:
        self.check(host, port)

    def _check_proxy_request(self, sock: socket.socket, data: Any, *flags: int) -> None:
        match = _PROXY_REQUEST.match(bytes(memoryview(data)[:_REQUEST_LINE_BYTES]))
        if match and (address := parse_address((match[1] or match[2]).decode(errors="replace"))):
            self.check(*address)

    def _check_grpc_call(self, method: Any, *arguments: object, **options: object) -> None:
        grpc = sys.modules["grpc"]
        try:
            for address in parse_addresses(_grpc_target(method).split(",")):
                self.check(*address)
        except OuterServerRefused as refusal:  # Clients expect no other error, and do not try again after this one.
            empty = grpc.aio.Metadata()
            raise grpc.aio.AioRpcError(grpc.StatusCode.PERMISSION_DENIED, empty, empty, str(refusal)) from None


@functools.cache
def _add_audit_hook() -> None:
    """Python cannot remove an audit hook, so one serves all guards."""

    def hook(event: str, arguments: tuple[Any, ...]) -> None:
        if event in _EVENTS:
            for guard in tuple(_guards):
                guard.check_event(event, arguments)

    sys.addaudithook(hook)


def _running_loop() -> asyncio.AbstractEventLoop | None:
    """A program that has not imported asyncio has none, and does not pay for that import."""
    find_loop = getattr(sys.modules.get("asyncio"), "_get_running_loop", None)
    return find_loop() if find_loop else None


def _describe_refusal(servers: Mapping[Address, str], host: str, port: int) -> str:
    """Return the message for a connection to one of these servers; "" for any other."""
    for address, server in servers.items():
        if _is_same_address(address, host, port):
            server_host, _ = address
            text = f"[{server_host}]:{port}" if ":" in server_host else f"{server_host}:{port}"
            if server_host == PLACEHOLDER_HOST:
                return _MESSAGE.format(address=text, server="in the place of your own servers", allowing="")
            return _MESSAGE.format(address=text, server=server, allowing=_ALLOWING.format(address=text))
    return ""


def _grpc_method_classes() -> list[type]:
    """Return gRPC's classes for calls. A client that was configured earlier has imported gRPC, so this does not."""
    if "grpc" in sys.modules:
        with suppress(ImportError):
            importlib.import_module("grpc._channel")  # grpcio would load it only with its first channel.
    classes = []
    for name in ("grpc._channel", "grpc.aio._channel"):
        members = vars(sys.modules[name]).values() if name in sys.modules else ()
        classes += [
            member for member in members if isinstance(member, type) and member.__name__.endswith("MultiCallable")
        ]
    return classes


def _grpc_target(method: Any) -> str:
    """Return the addresses to which a method of gRPC sends its calls; gRPC has no public name for them.

    With asyncio, older releases of grpcio do not keep them at all.
    """
    owners = (method, getattr(method, "_channel", None), *getattr(method, "_references", ()))
    targets = [getattr(owner, "_target", None) or getattr(owner, "target", None) for owner in owners]
    target = next(filter(None, targets), "")
    target = target() if callable(target) else target
    # The scheme is "dns:///", "dns:", "ipv4:" or the like.
    return re.sub(r"^(\w+://[^/]*/|dns:|ipv[46]:)", "", os.fsdecode(target))


def _shut_down_connections(servers: set[Address]) -> None:
    for descriptor in own_sockets():
        with suppress(OSError):  # Another thread may close the file.
            is_blocking = os.get_blocking(descriptor)
            with closing(socket.SocketType(fileno=os.dup(descriptor))) as connection:
                if is_blocking:  # With a default timeout, Python has just changed that, also for the original.
                    connection.setblocking(True)
                peer = connection.getpeername()
                if isinstance(peer, tuple) and any(_is_same_address(server, *peer[:2]) for server in servers):
                    connection.shutdown(socket.SHUT_RDWR)


def _is_same_address(server: Address, host: str, port: int) -> bool:
    server_host, server_port = server
    if port != server_port:
        return False
    return canonical_host(host) == server_host or (_is_ip(host) and canonical_host(host) in _resolve(server_host))


@functools.cache
def _resolve(host: str) -> frozenset[str]:
    """A name is resolved only when this process connects to an IP at the port of that server."""
    try:
        return frozenset(canonical_host(str(info[4][0])) for info in socket.getaddrinfo(host, None))
    except OSError, UnicodeError:
        return frozenset()


def _is_ip(host: object) -> bool:
    """Return whether a host looks like an IP address: only digits and dots, or with a colon."""
    return isinstance(host, str) and bool(re.fullmatch(r"[\d.]+|.*:.*", host))
