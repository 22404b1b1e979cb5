"""Connections to an API server, direct or through a proxy from the kubeconfig (`proxy-url`) or the environment.

As in client-go, HTTPS_PROXY and NO_PROXY apply if the kubeconfig names no proxy. Local addresses are always reached
directly.
"""

import base64
import http.client
import os
import socket
import ssl
from dataclasses import dataclass
from urllib.parse import SplitResult, unquote, urlsplit
lazy import urllib.request
lazy from urllib.request import OpenerDirector

from minik8s.api.syntax.go_values import go_quote
from minik8s.client.blocking.errors import CommandError, ServerUnreachable
lazy from minik8s.client.blocking.tls_tunnel import as_plain_socket
lazy from minik8s.kit.crypto.tls import system_trust_context
lazy from minik8s.kit.net import proxies
lazy from minik8s.kit.net.canonical_address import join_host_port

_SOCKS_DOMAIN = 3  # the type of an address that is a name
_SOCKS_ADDRESS_BYTES = {1: 4, 4: 16}  # by the other types: IPv4 and IPv6
_SOCKS_WITH_PASSWORD = 2


@dataclass(frozen=True)
class ServerRoute:
    """The route to one server. `proxy` is None for a direct connection."""

    host: str
    port: int
    proxy: SplitResult | None = None

    def connect(
        self, timeout_s: float, proxy_tls: ssl.SSLContext | None = None, *, is_tunnel: bool = True
    ) -> socket.socket:
        """Opens a connection to the server, through the proxy if there is one. Raises Unreachable and OSError.

        `proxy_tls` is for a proxy with the scheme https. By default, the machine's authorities are trusted. Without
        `is_tunnel`, the connection ends at an HTTP proxy, which forwards requests that have a whole URL.
        """
        if self.proxy is None:
            return _open_tcp_connection((self.host, self.port), timeout_s)
        address = (self.proxy.hostname or "", self.proxy.port or proxies.PORTS[self.proxy.scheme])
        return self.greet_proxy(_open_tcp_connection(address, timeout_s), proxy_tls, is_tunnel=is_tunnel)

    def greet_proxy(
        self, connection: socket.socket, proxy_tls: ssl.SSLContext | None = None, *, is_tunnel: bool
    ) -> socket.socket:
        """Does the rest of `connect` on a TCP connection to the proxy, and closes that after a failure."""
        assert self.proxy is not None
        try:
            if self.proxy.scheme.startswith("socks"):
                self._open_socks_tunnel(connection)
                return connection
            if self.proxy.scheme == "https":
                context = proxy_tls or _system_trust_context()
                connection = as_plain_socket(context.wrap_socket(connection, server_hostname=self.proxy.hostname))
            if is_tunnel:
                self._open_http_tunnel(connection)
        except BaseException:
            connection.close()
            raise
        return connection

    def proxy_headers(self) -> dict[str, str]:
        """Returns the headers that authenticate a request to an HTTP proxy."""
        return {"Proxy-Authorization": basic_auth_header(self.proxy)} if self.proxy and self.proxy.username else {}

    def _open_http_tunnel(self, connection: socket.socket) -> None:
        target = join_host_port(self.host, self.port)
        lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}"]
        lines += [f"{name}: {value}" for name, value in self.proxy_headers().items()]
        connection.sendall("\r\n".join([*lines, "", ""]).encode())
        response = http.client.HTTPResponse(connection, method="CONNECT")
        try:
            response.begin()
            if response.status != http.client.OK:
                raise ServerUnreachable(f"Unable to connect to the server: proxy: {response.reason or response.status}")
        finally:
            response.close()

    def _open_socks_tunnel(self, connection: socket.socket) -> None:
        """Connects through a SOCKS proxy (RFC 1928, and RFC 1929 for credentials). The proxy resolves the host name."""
        self._authenticate_to_socks_proxy(connection)
        name = self.host.encode("idna")
        # Version 5, the command CONNECT, a reserved byte, and the destination.
        connection.sendall(b"\5\1\0" + bytes([_SOCKS_DOMAIN, len(name)]) + name + self.port.to_bytes(2, "big"))
        _, error, _, address_type = _receive_exactly(connection, 4)
        if error:
            raise ServerUnreachable(
                f"Unable to connect to the server: socks connect: the proxy refused with code {error}"
            )

        # The reply ends with the address and port from which the proxy has connected.
        if address_type == _SOCKS_DOMAIN:
            (address_bytes,) = _receive_exactly(connection, 1)
        else:
            address_bytes = _SOCKS_ADDRESS_BYTES.get(address_type, 0)
        _receive_exactly(connection, address_bytes + 2)

    def _authenticate_to_socks_proxy(self, connection: socket.socket) -> None:
        credentials = self._proxy_credentials()
        # Version 5, the number of methods, and the methods: 0 is without authentication.
        connection.sendall(b"\5\2\0\2" if credentials else b"\5\1\0")
        _, method = _receive_exactly(connection, 2)
        is_accepted = method == 0
        if method == _SOCKS_WITH_PASSWORD and credentials:
            user, password = (text.encode() for text in credentials)
            connection.sendall(b"\1" + bytes([len(user)]) + user + bytes([len(password)]) + password)
            _, error = _receive_exactly(connection, 2)
            is_accepted = not error
        if not is_accepted:
            raise ServerUnreachable(
                "Unable to connect to the server: socks connect: no acceptable authentication methods"
            )

    def _proxy_credentials(self) -> tuple[str, str] | None:
        assert self.proxy is not None
        return (unquote(self.proxy.username), unquote(self.proxy.password or "")) if self.proxy.username else None


def _open_tcp_connection(address: tuple[str, int], timeout_s: float) -> socket.socket:
    connection = socket.create_connection(address, timeout_s)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    return connection


def basic_auth_header(url: SplitResult) -> str:
    """Returns the user and the password in a URL as the value of a header."""
    pair = f"{unquote(url.username or '')}:{unquote(url.password or '')}"
    return f"Basic {base64.b64encode(pair.encode()).decode()}"


def find_server_route(host: str, port: int, *, is_secure: bool, proxy_url: str = "") -> ServerRoute:
    """Returns the route to a server; `proxy_url` is the kubeconfig's proxy. Raises CommandError."""
    try:
        if proxy_url:
            return ServerRoute(host, port, proxies.parse_proxy_url(proxy_url))
        settings = proxies.settings_from_environment(os.environ)
        return ServerRoute(host, port, settings.find_proxy("https" if is_secure else "http", host, port))
    except ValueError as error:
        shown_url = go_quote(proxies.without_login(proxy_url))
        raise CommandError(f"invalid proxy-url {shown_url}: {error}" if proxy_url else str(error)) from None


def url_opener() -> OpenerDirector:
    """Returns a URL opener for manifests on web servers, which also uses the proxies of the environment."""
    settings = proxies.settings_from_environment(os.environ)

    class Proxies(urllib.request.ProxyHandler):
        """Selects the proxy for each request, including redirects. Other urllib handlers send the request."""

        def http_open(self, request: urllib.request.Request) -> None:
            url = urlsplit(request.full_url)
            proxy = settings.find_proxy(url.scheme, url.hostname or "", url.port)
            if proxy is None:
                return
            if proxy.scheme != "http":
                raise ValueError(f"proxies of the scheme {proxy.scheme} are not supported here")
            if proxy.username:
                request.add_unredirected_header("Proxy-Authorization", basic_auth_header(proxy))
            request.set_proxy(proxy.netloc.rpartition("@")[2], proxy.scheme)

        https_open = http_open

    return urllib.request.build_opener(Proxies({}), urllib.request.HTTPSHandler(context=_system_trust_context()))


def _system_trust_context() -> ssl.SSLContext:
    return system_trust_context()


def _receive_exactly(connection: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        piece = connection.recv(size - len(data))
        if not piece:
            raise ConnectionResetError("the proxy closed the connection")
        data += piece
    return data
