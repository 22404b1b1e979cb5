"""What `up` asks of the API, against a server that refuses each creation for a reason of its own."""

import contextlib
import http.client
import http.server
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar

import pytest

from minik8s.cluster.clients.api import ApiClient
from minik8s.kit.crypto.tls import CertificateAuthority, Identity, server_context

SERVICES = "/api/v1/namespaces/kube-system/services"


class Refusing(http.server.BaseHTTPRequestHandler):
    """The Service `kept` is there; its address, as any that is asked for, is taken."""

    protocol_version = "HTTP/1.1"
    connections = 0
    open: ClassVar[list[socket.socket]] = []

    def setup(self) -> None:
        type(self).connections += 1
        self.open.append(self.request)
        super().setup()

    def do_GET(self) -> None:
        self.answer(200 if self.path == f"{SERVICES}/kept" else 404)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(422)

    def answer(self, status: int) -> None:
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Nobody reads it."""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[tuple[str, Identity]]:
    """Its URL, and an identity for its clients."""
    Refusing.connections = 0
    identity = CertificateAuthority(tmp_path).issue("server", user="server", hosts=["127.0.0.1"])
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as server:
        server.socket = server_context(identity).wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield f"https://127.0.0.1:{server.server_port}", identity
        server.shutdown()
        thread.join()


@pytest.fixture
def api(server: tuple[str, Identity]) -> ApiClient:
    return ApiClient(*server)


def test_failed_create_is_ignored_only_if_the_object_already_exists(api: ApiClient) -> None:
    api.create(SERVICES, {"metadata": {"name": "kept"}})
    with pytest.raises(http.client.HTTPException, match="422"):
        api.create(SERVICES, {"metadata": {"name": "new"}})


def test_requests_in_succession_share_a_connection_until_the_server_closes_it(server: tuple[str, Identity]) -> None:
    with contextlib.closing(ApiClient(*server, keep_alive=True)) as api:
        for _ in range(3):
            api.create(SERVICES, {"metadata": {"name": "kept"}})
        assert Refusing.connections == 1
        Refusing.open.pop().shutdown(socket.SHUT_RDWR)
        api.create(SERVICES, {"metadata": {"name": "kept"}})
        assert Refusing.connections == 2
