"""What the kubelet's port answers, with a runtime that only remembers."""

import asyncio
import socket
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any

import aiohttp
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.client.delegated_access import AuthenticatedUser
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority, client_context, server_context
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.runtime.runtime_view import PodView
from minik8s.node.kubelet.server import http
from minik8s.node.kubelet.server.authorization import KubeletAuthorizer
from minik8s.node.kubelet.server.http import KubeletHttpServer
from tests.helpers.ports import free_port
from tests.node.kubelet.factories import api_pod, created, ended, running, sandbox, view


class Runtime:
    """One that has these pods, by uid."""

    def __init__(self, found: Mapping[str, PodView]) -> None:
        self._found = found

    async def pod_views(self) -> Mapping[str, PodView]:
        return self._found

    async def pod_view(self, uid: str) -> PodView:
        return self._found.get(uid, PodView(uid))


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> CertificateAuthority:
    return CertificateAuthority(tmp_path_factory.mktemp("pki"))


def make_server(pod: Pod | None, found: Mapping[str, PodView]) -> KubeletHttpServer:
    async def allows(caller: AuthenticatedUser, _: Any) -> bool:
        return caller.name == "allowed"

    delegation, stats = SimpleNamespace(allows=allows), SimpleNamespace(routes=list)
    return KubeletHttpServer(
        cri=Runtime(found),  # type: ignore[arg-type]
        find=lambda *_: pod,
        pods=list,
        access=KubeletAuthorizer(delegation, "n1"),  # type: ignore[arg-type]
        stats=stats,  # type: ignore[arg-type]
        clock=SystemClock(),
    )


def ask(
    authority: CertificateAuthority,
    path: str,
    *,
    pod: Pod | None = None,
    user: str | Identity = "allowed",
    **found: PodView,
) -> tuple[int, bytes]:
    """What a user is answered. The API allows nothing but to the user `allowed`."""

    async def main() -> tuple[int, bytes]:
        server = make_server(pod, found)
        port = free_port()
        identity = authority.issue("kubelet", user="system:node:n1", hosts=["127.0.0.1"])
        runner = await server.start("127.0.0.1", port, server_context(identity))
        context = client_context(authority.issue(user, user=user) if isinstance(user, str) else user)
        try:
            async with (
                aiohttp.ClientSession() as session,
                session.get(f"https://127.0.0.1:{port}{path}", ssl=context) as response,
            ):
                return response.status, await response.read()
        finally:
            await runner.cleanup()

    return asyncio.run(main())


@pytest.mark.parametrize(
    ("reason", "expected"),
    [
        ("ErrImagePull", "image can't be pulled"),
        ("ImagePullBackOff", "trying and failing to pull image"),
        ("CreateContainerConfigError", "CreateContainerConfigError"),
        ("PodInitializing", "PodInitializing"),
    ],
)
def test_log_request_for_a_waiting_container_reports_the_reason(authority, reason, expected):
    waiting = {"name": "c", "image": "i", "imageID": "", "ready": False, "restartCount": 0}
    pod = api_pod(status={"containerStatuses": [waiting | {"state": {"waiting": {"reason": reason}}}]})
    text = f'container "c" in pod "web" is waiting to start: {expected}\n'
    assert ask(authority, "/containerLogs/default/web/c", pod=pod) == (400, text.encode())


def test_container_that_is_about_to_restart_shows_the_log_of_its_last_run(authority, tmp_path):
    (tmp_path / "0.log").write_text("2020-01-01T00:00:00.000000000Z stdout F last words\n")
    seen = view(created(attempt=1), replace(ended(), log_path=str(tmp_path / "0.log")))
    assert ask(authority, "/containerLogs/default/web/c", pod=api_pod(), u1=seen) == (200, b"last words\n")
    assert ask(authority, "/containerLogs/default/web/c", pod=api_pod(), u1=view(created()))[0] == 400


@pytest.mark.parametrize("path", ["/runningpods/", "/runningpods"])
def test_runningpods_endpoint_lists_only_running_pods_and_containers(authority, path):
    seen = view(replace(running(), image="nginx"), ended("init"))
    status, body = ask(authority, path, u1=seen, u2=view(ended(), sandboxes=(sandbox(ready=False),)))
    assert status == 200
    assert b'"uid":"u1"},"spec":{"containers":[{"name":"c","image":"nginx"}]}' in body
    assert b"u2" not in body


def test_logs_endpoint_serves_node_log_files_but_no_symlink_to_outside(authority, tmp_path, monkeypatch):
    monkeypatch.setattr(http, "SYSTEM_LOGS", tmp_path, raising=False)
    (tmp_path / "syslog").write_text("booted")
    status, body = ask(authority, "/logs/")
    assert (status, b"syslog" in body) == (200, True)
    assert ask(authority, "/logs/syslog") == (200, b"booted")
    (tmp_path / "link").symlink_to("/etc/passwd")  # A container that may write there must not choose what is read.
    assert ask(authority, "/logs/link")[0] in (403, 404)


def test_health_endpoint_needs_authorization(authority):
    assert ask(authority, "/healthz") == (200, b"ok")
    assert ask(authority, "/healthz", user="somebody")[0] == 403


@pytest.mark.parametrize(
    ("subject", "status"),
    [
        ("CN=kube-apiserver-kubelet-client", 403),
        ("CN=kube-apiserver-kubelet-client,O=system:masters", 200),  # an API server of an earlier release
        ("CN=system:node:n2,CN=allowed,O=system:nodes", 403),  # RFC 4514 writes the last name first.
        ("CN=allowed,CN=somebody", 200),
    ],
)
def test_client_is_authorized_by_its_last_common_name_or_its_groups(authority, subject, status):
    identity = authority.issue("caller", user="replaced")
    key = serialization.load_pem_private_key(identity.key_file.read_bytes(), None)
    own = x509.load_pem_x509_certificate(identity.cert_file.read_bytes())
    certificate = x509.CertificateBuilder(
        own.issuer,
        x509.Name.from_rfc4514_string(subject),
        key.public_key(),
        1,
        own.not_valid_before_utc.replace(tzinfo=None),
        own.not_valid_after_utc.replace(tzinfo=None),
    ).sign(serialization.load_pem_private_key(authority.key_file.read_bytes(), None), hashes.SHA256())
    identity.cert_file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    assert ask(authority, "/healthz", user=identity)[0] == status


@pytest.mark.parametrize("turns", range(1, 10))
def test_server_that_is_cancelled_while_it_starts_frees_its_port(authority: CertificateAuthority, turns: int) -> None:
    context = server_context(authority.issue("kubelet", user="system:node:n1", hosts=["127.0.0.1"]))
    port = free_port()

    async def main() -> None:
        start = asyncio.create_task(make_server(None, {}).start("127.0.0.1", port, context))
        for _ in range(turns):
            await asyncio.sleep(0)
        start.cancel()
        await asyncio.wait([start])
        if not start.cancelled():
            await start.result().cleanup()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port)).close()

    asyncio.run(main())
