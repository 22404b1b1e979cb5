"""`kubectl proxy`: serves the Kubernetes API over plain HTTP on this machine, with the user's credentials."""

import re
import sys
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from minik8s.client.blocking.errors import CommandError
from minik8s.client.blocking.rest import RestClient
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments

_CHUNK_BYTES = 64 * 1024
_BODY_BYTES_MAX = 64 * 1024 * 1024
_LINE_BYTES_MAX = 64 * 1024
_FORWARDED_REQUEST_HEADERS = ("Accept", "Content-Type", "If-None-Match")
_DROPPED_RESPONSE_HEADERS = ("connection", "transfer-encoding", "keep-alive")


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if not 0 <= flags.port < 65536:
        raise CommandError(f"listen tcp: address {flags.port}: invalid port")
    # The server creates a handler for each connection, so the settings are attributes of its class.
    handler = type("Handler", (_ProxyHandler,), {"rest": kubectl.rest, "flags": flags})
    try:
        server = _ProxyServer((flags.address, flags.port), handler)
    except OSError as error:
        raise CommandError(f"listen tcp {flags.address}:{flags.port}: {(error.strerror or '').lower()}") from error
    print(f"Starting to serve on {flags.address}:{server.server_port}", flush=True)
    server.serve_forever()


class _ProxyServer(ThreadingHTTPServer):
    """Serves each connection in a thread. A client that leaves early is no error."""

    request_queue_size = BACKLOG

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


class _BodyTooLarge(Exception):
    """The request body exceeds the size limit."""


def _parse_size(digits: str, base: int) -> int:
    """Parses an unsigned number. Raises ValueError."""
    if not digits.isalnum():  # `int` would also accept signs, spaces and underscores.
        raise ValueError(f"{digits!r} is not a length")
    return int(digits, base)


class _ProxyHandler(BaseHTTPRequestHandler):
    """Forwards a request to the API server, and streams the response back."""

    rest: RestClient
    flags: FlagValues
    protocol_version = "HTTP/1.1"

    def proxy_request(self) -> None:
        path = self.path
        flags = self.flags
        if not self._is_accepted():
            self.send_error(403, "Forbidden")
            return
        if flags.www and path.startswith(flags.www_prefix):
            self._serve_static_file(path.removeprefix(flags.www_prefix))
            return
        if flags.api_prefix != "/":
            path = "/" + path.removeprefix(flags.api_prefix).lstrip("/")
        try:
            body = self._read_body()
        except _BodyTooLarge:
            self.send_error(413)
            return
        except ValueError:
            self.send_error(400)
            return
        headers = {name: self.headers[name] for name in _FORWARDED_REQUEST_HEADERS if name in self.headers}
        try:
            self._forward_request(path, body, headers)
        except (OSError, HTTPException, CommandError) as error:
            self.close_connection = True
            print(f"error: {error}", file=sys.stderr)

    def _is_accepted(self) -> bool:
        flags = self.flags
        host = re.sub(r":\d+$", "", self.headers.get("Host", ""))  # without the port
        # Against DNS rebinding: websites must not use the credentials through a browser that sends another host name.
        if not any(re.search(pattern, host) for pattern in flags.accept_hosts.split(",")):
            return False
        if not re.search(flags.accept_paths, self.path):
            return False
        return not any(re.search(pattern, self.path) for pattern in flags.reject_paths.split(","))

    def _read_body(self) -> bytes | None:
        """Returns the request body. Raises ValueError for malformed HTTP, and _BodyTooLarge."""
        if coding := self.headers.get("Transfer-Encoding"):
            if coding.strip().lower() != "chunked":
                raise ValueError(f"unknown transfer encoding {coding}")
            return self._read_chunked_body()
        size = _parse_size(self.headers.get("Content-Length") or "0", 10)
        return self._read_exactly(size) if size else None

    def _read_chunked_body(self) -> bytes:
        """Returns a body with chunked transfer encoding (RFC 9112 §7.1)."""
        body = bytearray()
        # Each chunk begins with a line such as "1a;extension", which has its size in hexadecimal digits.
        while size := _parse_size(self._read_line().partition(";")[0].strip(), 16):
            body += self._read_exactly(size)
            if len(body) > _BODY_BYTES_MAX:
                raise _BodyTooLarge
            if self._read_line():
                raise ValueError("a chunk is longer than its declared size")
        while self._read_line():
            pass  # Trailer fields are ignored.
        return bytes(body)

    def _read_line(self) -> str:
        line = self.rfile.readline(_LINE_BYTES_MAX)
        if not line.endswith(b"\n"):
            raise ValueError("a line is too long or incomplete")
        return line.decode("latin-1").rstrip("\r\n")

    def _read_exactly(self, size: int) -> bytes:
        if size > _BODY_BYTES_MAX:
            raise _BodyTooLarge
        data = self.rfile.read(size)
        if len(data) < size:
            raise ValueError("the body is incomplete")
        return data

    def _forward_request(self, path: str, body: bytes | None, headers: dict[str, str]) -> None:
        with self.rest.request_allowing_error_status(self.command, path, body, headers) as response:
            self.send_response(response.status)
            for name, value in response.getheaders():
                if name.lower() not in _DROPPED_RESPONSE_HEADERS:
                    self.send_header(name, value)
            has_length = response.headers.get("Content-Length") is not None
            if not has_length:
                self.close_connection = True
                self.send_header("Connection", "close")
            self.end_headers()
            while chunk := response.read1(_CHUNK_BYTES):
                self.wfile.write(chunk)
                self.wfile.flush()

    def _serve_static_file(self, name: str) -> None:
        root = Path(self.flags.www).resolve()
        path = (root / name.partition("?")[0].lstrip("/")).resolve()
        if not path.is_relative_to(root) or not path.is_file():
            self.send_error(404)
            return
        content = path.read_bytes()
        self.send_response(200)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, format: str, *args: Any) -> None:
        """Logs nothing, as upstream."""

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_HEAD = do_OPTIONS = proxy_request


COMMAND = CommandSpec(
    "proxy [--port=PORT] [--www=DIRECTORY]",
    "",
    run,
    (
        FlagDefinition("port", "p", kind="int", default=8001, help="The port to serve on; 0: any free port."),
        FlagDefinition("address", default="127.0.0.1", help="Local address that accepts the connections."),
        FlagDefinition(
            "accept-hosts",
            default=r"^localhost$,^127\.0\.0\.1$,^\[::1\]$",
            help="Regular expressions for the host names that are accepted.",
        ),
        FlagDefinition("accept-paths", default="^.*", help="Regular expression for the paths that are accepted."),
        FlagDefinition(
            "reject-paths",
            default="^/api/.*/pods/.*/exec,^/api/.*/pods/.*/attach",
            help="Regular expressions for the paths that are rejected.",
        ),
        FlagDefinition("api-prefix", default="/", help="URL path at which the API appears."),
        FlagDefinition("www", "w", help="Directory of files to offer beside the API."),
        FlagDefinition("www-prefix", "P", default="/static/", help="URL path at which the files of --www appear."),
    ),
)
