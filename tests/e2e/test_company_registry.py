"""Each engine, with and without root, pulls from a company's registry, and reaches a company's servers by name.

These are a web server, a webhook, an OIDC issuer, and the etcd that is the cluster's store.
"""

import asyncio
import contextlib
import json
import shutil
import socket
import ssl
import subprocess
import tempfile
from base64 import b64encode
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import pytest
from aiohttp import web

from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority, server_context
from minik8s.kit.linux.file_trees import delete_tree_or_raise
from tests.control.apiserver.authn.little_issuer import LittleIssuer
from tests.control.apiserver.authn.tokens import signing_key
from tests.e2e.company_network import ADDRESS, DOMAIN, TRUNCATED, connect_proxy, run_in_company_network
from tests.e2e.harness import NOBODY, Cluster
from tests.e2e.rootless_cluster import Rootless
from tests.helpers.programs import missing_programs
from tests.helpers.root import needs_sys_admin
from tests.helpers.waiting import wait_until
from tests.node.runtime.images.serving import fake_registry
from tests.node.runtime.images.tars import entry, image, link, tar

_MISSING = missing_programs("nft", "ip", "busybox", "runc", "newuidmap", "etcd")

pytestmark = [
    pytest.mark.long,
    needs_sys_admin,
    pytest.mark.skipif(bool(_MISSING), reason=f"needs what scripts/setup installs (missing: {_MISSING})"),
]

REGISTRIES = {
    "full-name": f"registry.{DOMAIN}",
    "search-domain": "registry:443",
    "dns-by-tcp": TRUNCATED,
    "proxy": "registry.example.test",
}
WORD = "hello"
# As GnuPG does, this helper only works with the ID of the user who has logged in.
HELPER = """#!/bin/sh
[ "$(id -u)" = {uid} ] && echo '{{"Username": "name", "Secret": "password"}}'
"""


@pytest.fixture
def directory() -> Iterator[Path]:
    path = Path(tempfile.mkdtemp(prefix="m8s-"))
    yield path
    delete_tree_or_raise(path)


@pytest.mark.parametrize("user", ["root", "user"])
@pytest.mark.parametrize("engine", ["process", "oci"])
def test_images_are_pulled_and_servers_are_reached_by_name(directory: Path, engine: str, user: str) -> None:
    cluster = Cluster(directory) if user == "root" else Rootless(directory, has_ids=True)
    authority = CertificateAuthority(directory / "ca")
    names = [host.partition(":")[0] for host in REGISTRIES.values()]
    names += [f"{name}.{DOMAIN}" for name in ("auth", "cdn", "hook", "login", "etcd")]
    identity = authority.issue("server", user="server", hosts=names)
    tls = server_context(identity)
    issuer = LittleIssuer([signing_key()], "", url=f"https://login.{DOMAIN}:7443")
    _log_in(cluster, directory, authority, uid=0 if user == "root" else NOBODY)

    async def redirect(request: web.Request, data: bytes) -> web.StreamResponse:
        return web.Response(status=307, headers={"Location": f"https://cdn.{DOMAIN}:8443{request.path}"})

    async def scenario() -> None:
        async with (
            fake_registry(tls, (ADDRESS, 443)) as registry,
            fake_registry(tls, (ADDRESS, 8443)) as cdn,
            fake_registry(None, (ADDRESS, 80)) as wiki,
            connect_proxy() as proxy,
            _serving(_refuse_review, 9443, tls),
            _serving(issuer.answer, 7443, tls),
            _company_etcd(directory, identity, authority) as store_flags,
        ):
            registry.token = "secret"
            registry.challenge = f'Bearer realm="https://auth.{DOMAIN}/token",service="here"'
            registry.misbehave = redirect
            wiki.blobs["word"] = WORD.encode()
            for server in (registry, cdn):
                server.put("1", *_busybox_image())
            cluster.environment |= {"HTTPS_PROXY": proxy, "NO_PROXY": f"{DOMAIN},registry,10.0.0.0/8"}
            flags = [f"--engine={engine}", *store_flags, *_login_flags(issuer)]
            results = await asyncio.to_thread(_use_cluster, cluster, flags, authority, issuer.token(sub=WORD))
        assert results == dict.fromkeys([*REGISTRIES, "server", "server-in-search-domain", "webhook", "login"], WORD)
        assert cdn.requests

    run_in_company_network(directory, scenario)


def _busybox_image() -> tuple[bytes, dict[str, bytes]]:
    program = entry("bin/busybox", Path(shutil.which("busybox") or "").read_bytes(), mode=0o755)
    return image([tar(program, link("bin/sh", "busybox"))], Entrypoint=["/bin/busybox"])


def _log_in(cluster: Cluster, directory: Path, authority: CertificateAuthority, *, uid: int) -> None:
    """Gives the cluster's user the company's CA, and a credential helper."""
    files = {
        "ca.crt": authority.cert_file.read_text(),
        "config.json": json.dumps({"credsStore": "company"}),
        "docker-credential-company": HELPER.format(uid=uid),
    }
    for name, text in files.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    path = f"{directory}:{cluster.environment['PATH']}"
    cluster.environment |= {"SSL_CERT_FILE": str(directory / "ca.crt"), "DOCKER_CONFIG": str(directory), "PATH": path}


async def _refuse_review(request: web.BaseRequest) -> web.Response:
    review = await request.json()
    response = {"uid": review.pop("request")["uid"], "allowed": False, "status": {"message": WORD}}
    return web.json_response(review | {"response": response})


@contextlib.asynccontextmanager
async def _serving(answer: Callable, port: int, tls: ssl.SSLContext) -> AsyncIterator[None]:
    runner = web.ServerRunner(web.Server(answer), shutdown_timeout=0.01)
    await runner.setup()
    try:
        await web.TCPSite(runner, ADDRESS, port, ssl_context=tls).start()
        yield
    finally:
        await runner.cleanup()


@contextlib.asynccontextmanager
async def _company_etcd(directory: Path, server: Identity, authority: CertificateAuthority) -> AsyncIterator[list[str]]:
    """Runs a stock etcd that requires client certificates. Yields the flags of `up` for it."""
    url = f"https://etcd.{DOMAIN}:2379"
    client = authority.issue("client", user="client")
    files = {"cafile": client.ca_file, "certfile": client.cert_file, "keyfile": client.key_file}
    for name, file in files.items():
        shutil.copyfile(file, directory / name)
        (directory / name).chmod(0o644)
    flags = [
        f"--data-dir={directory}/etcd",
        f"--listen-client-urls=https://{ADDRESS}:2379",
        f"--advertise-client-urls={url}",
    ]
    flags += [f"--cert-file={server.cert_file}", f"--key-file={server.key_file}", f"--trusted-ca-file={server.ca_file}"]
    with subprocess.Popen(
        ["etcd", *flags, "--client-cert-auth", "--unsafe-no-fsync"], stderr=subprocess.DEVNULL
    ) as etcd:
        try:
            await asyncio.to_thread(wait_until, _etcd_listens, "etcd", failures=OSError)
            yield [f"--store-endpoints={url}", *(f"--store-{name}={directory / name}" for name in files)]
        finally:
            etcd.kill()


def _etcd_listens() -> bool:
    with socket.create_connection((ADDRESS, 2379), timeout=1):
        return True


def _login_flags(issuer: LittleIssuer) -> list[str]:
    settings = {"issuer-url": issuer.url, "client-id": "us", "username-prefix": "-", "signing-algs": "ES256"}
    return [f"--extra-config=apiserver.oidc-{name}={value}" for name, value in settings.items()]


def _webhook_configuration(authority: CertificateAuthority) -> str:
    client = {"url": f"https://hook.{DOMAIN}:9443", "caBundle": b64encode(authority.cert_file.read_bytes()).decode()}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["resourcequotas"]}
    hook = {"name": f"hook.{DOMAIN}", "clientConfig": client, "rules": [rule]}
    hook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    return json.dumps(kind | {"metadata": {"name": "company"}, "webhooks": [hook]})


def _use_cluster(cluster: Cluster, flags: list[str], authority: CertificateAuthority, token: str) -> dict[str, str]:
    """Returns what each pod prints or why it cannot start, the answer of the webhook, and the user of the token."""
    pods = {name: (host, ["echo", WORD]) for name, host in REGISTRIES.items()}
    for name, host in {"server": f"wiki.{DOMAIN}", "server-in-search-domain": "wiki"}.items():
        fetch = f"for n in 1 2 3; do busybox wget -qO- http://{host}/v2/a/blobs/word && break; busybox sleep 2; done"
        pods[name] = (REGISTRIES["full-name"], ["sh", "-c", fetch])
    try:
        cluster.up(*flags, "--apiservers", "1", "--nodes", "1")
        cluster.kubectl("create", "-f", "-", stdin=_webhook_configuration(authority))
        for name, (host, arguments) in pods.items():
            pod_flags = [f"--image={host}/a:1", "--image-pull-policy=Always", "--restart=Never"]
            cluster.kubectl("run", name, *pod_flags, "--", *arguments)
        results = {name: wait_until(lambda name=name: _result(cluster, name), f"the end of {name}") for name in pods}
        refusal = cluster.kubectl("create", "quota", "refused", check=False)
        cluster.kubectl("config", "set-credentials", "employee", f"--token={token}")
        user = cluster.kubectl("auth", "whoami", "--user=employee", "--output=jsonpath={..username}", check=False)
        return results | {"webhook": refusal.rpartition("denied the request: ")[2].strip(), "login": user.strip()}
    finally:
        cluster.minik8s("down", "--delete", check=False)


def _result(cluster: Cluster, pod: str) -> str:
    status = cluster.get("pod", pod)["status"]
    if status["phase"] in ("Succeeded", "Failed"):
        return cluster.kubectl("logs", pod).strip().rpartition("\n")[2] or "no output"
    waiting = status.get("containerStatuses", [{}])[0].get("state", {}).get("waiting", {})
    return waiting.get("message", "") if "Pull" in waiting.get("reason", "") else ""
