"""Refuses the connections of this process to the user's servers, before anything is sent.

Python's audit events show the connections of all libraries that use the module `socket`. uvloop and gRPC connect in C,
so their methods are wrapped. Connections that are already open, as in a pool, are shut down.
"""

import errno
import functools
import os
import re
import socket
import sys
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest
import uvloop

from minik8s.kubectl.connection.clientconfig import ACCOUNT
from minik8s.testing.outer_servers import Address, canonical_host, parse_address, parse_addresses

_PROXY_VARIABLES = ("https_proxy", "http_proxy", "all_proxy")
_PROXY_REQUEST = re.compile(rb"CONNECT (\S+) HTTP/|[A-Z]+ (http://\S+) HTTP/")
_REQUEST_LINE_BYTES = 8192
_ACCOUNT_FILES = (f"{ACCOUNT}/", f"{str(ACCOUNT).removeprefix('/var')}/")
_MESSAGE = """\
minik8s refused a connection to {address}, which is {server}.
A test with the fixtures of minik8s must stay in its own cluster or store. Probably a client was configured at import, \
or in a fixture that runs earlier. Configure it in the test, or in a fixture that takes `minik8s` or `minik8s_store`.
To reach that server on purpose, set the pytest option minik8s_allow_servers={address}"""
_HIDDEN_ACCOUNT = (
    "minik8s hides the pod's ServiceAccount from a test with its fixtures. Configure the client in the test, or in a "
    "fixture that takes `minik8s`"
)

_guards: "list[ConnectionGuard]" = []  # those that are active


class OuterServerRefused(RuntimeError):
    """A test has tried to reach a server of the user. It is no OSError, after which clients would try again."""


class ConnectionGuard:
    """Refuses connections to `servers` during a `with` block, and adds the message of each to `refusals`."""

    def __init__(self, servers: Mapping[Address, str], refusals: list[str], *, hides_service_account: bool) -> None:
        """With `hides_service_account`, the token of the pod in which this process runs cannot be opened."""
        self._servers = servers
        self._refusals = refusals
        self._hides_service_account = hides_service_account
        self._exit = ExitStack()

    def __enter__(self) -> None:
        _add_audit_hook()
        patch = self._exit.enter_context(pytest.MonkeyPatch.context())
        _wrap(patch, uvloop.Loop, "create_connection", self._check_uvloop_connection)
        _wrap(patch, uvloop.Loop, "sock_connect", lambda loop, sock, address: self._check_address(address))
        for class_ in _grpc_method_classes():
            for name in {"__call__", "with_call", "future"} & vars(class_).keys():
                _wrap(patch, class_, name, self._check_grpc_call)
        proxies = parse_addresses(value for name, value in os.environ.items() if name.lower() in _PROXY_VARIABLES)
        for name in ("send", "sendall") if proxies else ():
            _wrap(patch, socket.socket, name, self._check_proxy_request)
        _guards.append(self)
        self._exit.callback(_guards.remove, self)
        # Nothing tells where an open tunnel of a proxy leads.
        _shut_down_connections(self._servers.keys() | proxies)

    def __exit__(self, *error: object) -> None:
        self._exit.close()

    def check(self, host: Any, port: Any) -> None:
        """Raise OuterServerRefused if this is the address of a server of the user."""
        if isinstance(host, bytes):
            host = host.decode(errors="replace")
        if not (isinstance(host, str) and str(port).isdecimal()):
            return
        for address, server in self._servers.items():
            if _is_same_address(address, host, int(port)):
                text = f"[{address[0]}]:{port}" if ":" in address[0] else f"{address[0]}:{port}"
                self._refusals.append(_MESSAGE.format(address=text, server=server))
                raise OuterServerRefused(self._refusals[-1])

    def check_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Raise the exception that prevents the action of an audit event, if any."""
        if event == "socket.connect":
            self._check_address(arguments[1])
        elif event == "socket.getaddrinfo" and not _is_ip(arguments[0]):  # A name that cannot be resolved is reported.
            self.check(*arguments[:2])
        elif event == "open" and self._hides_service_account and str(arguments[0]).startswith(_ACCOUNT_FILES):
            # Some clients take the token as proof that they run in a pod.
            raise FileNotFoundError(errno.ENOENT, _HIDDEN_ACCOUNT, arguments[0])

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
        if event in {"socket.connect", "socket.getaddrinfo", "open"}:
            for guard in tuple(_guards):
                guard.check_event(event, arguments)

    sys.addaudithook(hook)


def _wrap(patch: pytest.MonkeyPatch, class_: type, name: str, check: Callable[..., None]) -> None:
    """Call `check` with the arguments of a method before that runs."""
    method = getattr(class_, name)

    def checked(*arguments: Any, **options: Any) -> Any:
        check(*arguments, **options)
        return method(*arguments, **options)

    patch.setattr(class_, name, checked)


def _grpc_method_classes() -> list[type]:
    """A client that was configured earlier has imported gRPC, so this does not."""
    classes = []
    for name in ("grpc._channel", "grpc.aio._channel"):
        members = vars(sys.modules[name]).values() if name in sys.modules else ()
        classes += [each for each in members if isinstance(each, type) and each.__name__.endswith("MultiCallable")]
    return classes


def _grpc_target(method: Any) -> str:
    """Return the addresses to which a method of gRPC sends its calls; gRPC has no public name for them.

    With asyncio, older releases of grpcio do not keep them at all. The store's client notes them on its channels.
    """
    owners = (method, getattr(method, "_channel", None), *getattr(method, "_references", ()))
    targets = [getattr(owner, "_target", None) or getattr(owner, "target", None) for owner in owners]
    target = next(filter(None, targets), "")
    target = target() if callable(target) else target
    return re.sub(r"^(\w+://[^/]*/|dns:|ipv[46]:)", "", os.fsdecode(target))


def _shut_down_connections(servers: set[Address]) -> None:
    for file in list(Path("/proc/self/fd").iterdir()):
        with suppress(OSError):  # Another thread may close the file.
            if not str(file.readlink()).startswith("socket:"):
                continue
            is_blocking = os.get_blocking(int(file.name))
            with socket.socket(fileno=os.dup(int(file.name))) as connection:
                if is_blocking:  # With a default timeout, Python has just changed that, also for the original.
                    connection.setblocking(True)
                peer = connection.getpeername()
                if isinstance(peer, tuple) and any(_is_same_address(server, *peer[:2]) for server in servers):
                    connection.shutdown(socket.SHUT_RDWR)


def _is_same_address(server: Address, host: str, port: int) -> bool:
    if port != server[1]:
        return False
    return canonical_host(host) == server[0] or (_is_ip(host) and canonical_host(host) in _resolve(server[0]))


@functools.cache
def _resolve(host: str) -> frozenset[str]:
    """A name is resolved only when this process connects to an IP at the port of that server."""
    try:
        return frozenset(canonical_host(str(info[4][0])) for info in socket.getaddrinfo(host, None))
    except (OSError, UnicodeError):
        return frozenset()


def _is_ip(host: object) -> bool:
    return isinstance(host, str) and bool(re.fullmatch(r"[\d.]+|.*:.*", host))
