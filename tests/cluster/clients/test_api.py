"""What `up` asks of the API, against a server that refuses each creation for a reason of its own."""

import contextlib
import copy
import http.client
import http.server
import json
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar

import pytest

from minik8s.api import errors
from minik8s.cluster.clients.api import ApiClient, ApiRefusal
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority, server_context

SERVICES = "/api/v1/namespaces/kube-system/services"
FORBIDDEN = errors.forbidden("pods", "", "web", "no role")
REFUSALS = {
    "/forbidden": (403, json.dumps(FORBIDDEN.status())),
    "/missing": (404, json.dumps(errors.not_found("pods", "", "web").status())),
    "/text": (404, "404 page not found\n"),
    "/cut": (502, '{"kind": "Sta'),
    "/list": (502, "[]"),
    "/json": (502, '{"error": "down"}'),
    "/foreign": (429, '{"message": "later", "code": 7, "details": ["busy"]}'),
}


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
        exists = self.path.partition("?")[0] in (SERVICES, f"{SERVICES}/kept")
        self.answer(*REFUSALS.get(self.path, (200 if exists else 404, "")))

    def do_DELETE(self) -> None:
        self.do_GET()

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(422)

    def answer(self, status: int, body: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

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


@pytest.mark.parametrize(
    ("path", "code", "reason", "message"),
    [
        ("/forbidden", 403, "Forbidden", 'pods "web" is forbidden: no role'),
        ("/missing", 404, "NotFound", 'pods "web" not found'),
        ("/text", 404, "", "404 page not found"),
        ("/cut", 502, "", '{"kind": "Sta'),
        ("/list", 502, "", "[]"),
        ("/json", 502, "", '{"error": "down"}'),
        ("/foreign", 429, "", "later"),
    ],
)
def test_a_refusal_has_the_code_of_the_response_whatever_its_body(
    api: ApiClient, path: str, code: int, reason: str, message: str
) -> None:
    for request in (lambda: api.get(path), lambda: next(api.watch(path, 5.0))):
        with pytest.raises(errors.StatusError) as refused:
            request()
        assert (refused.value.code, refused.value.reason, refused.value.message) == (code, reason, message)
        assert str(refused.value) == f"{path}: {code} {message}"


def test_deletion_accepts_a_missing_object_and_raises_what_released_callers_catch(api: ApiClient) -> None:
    api.delete("/missing")
    with pytest.raises(http.client.HTTPException, match="/forbidden: 403"):
        api.delete("/forbidden")


def test_a_copy_of_a_refusal_keeps_its_text_and_details() -> None:
    refusal = ApiRefusal("/forbidden", 403, FORBIDDEN.status())
    copied = copy.deepcopy(refusal)
    assert (str(copied), copied.status()) == (str(refusal), FORBIDDEN.status())


@pytest.mark.parametrize("path", [SERVICES, f"{SERVICES}?dryRun=All"])
def test_failed_create_is_ignored_only_if_the_object_already_exists(api: ApiClient, path: str) -> None:
    api.create(path, {"metadata": {"name": "kept"}})
    with pytest.raises(http.client.HTTPException, match="422"):
        api.create(path, {"metadata": {"name": "new"}})


def test_requests_in_succession_share_a_connection_until_the_server_closes_it(server: tuple[str, Identity]) -> None:
    with contextlib.closing(ApiClient(*server, keep_alive=True)) as api:
        for _ in range(3):
            api.create(SERVICES, {"metadata": {"name": "kept"}})
        assert Refusing.connections == 1
        Refusing.open.pop().shutdown(socket.SHUT_RDWR)
        api.create(SERVICES, {"metadata": {"name": "kept"}})
        assert Refusing.connections == 2
