"""Writes `answers.json` with what kube-apiserver does for each of the `cases`.

python -m tests.conformance.options.record KUBE_APISERVER ETCD
"""

import asyncio
import contextlib
import json
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import aiohttp

from minik8s.kit.crypto.tls import client_context
from tests.conformance.options.cases import generate
from tests.conformance.options.scenes import observe_all
from tests.control.apiserver.serving import World

ANSWERS = Path(__file__).with_name("answers.json")
_STORE, _PEER, _PORT = "http://127.0.0.1:23790", "http://127.0.0.1:23800", 16443


@contextlib.contextmanager
def _running(program: str, flags: dict[str, object]) -> Iterator[None]:
    with subprocess.Popen([program, *(f"--{name}={value}" for name, value in flags.items())]) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.asynccontextmanager
async def stock_session(world: World) -> AsyncIterator[aiohttp.ClientSession]:
    """Connects to the server of `stock_apiserver`, and waits until it is ready."""
    connector = aiohttp.TCPConnector(ssl=client_context(world.admin))
    async with aiohttp.ClientSession(f"https://127.0.0.1:{_PORT}", connector=connector) as session:
        async with asyncio.timeout(120):
            while True:
                with contextlib.suppress(aiohttp.ClientError):
                    if (await session.get("/readyz")).ok and (await session.get("/api/v1/namespaces/default")).ok:
                        break
                await asyncio.sleep(0.5)
        yield session


@contextlib.contextmanager
def stock_apiserver(apiserver: str, etcd: str, directory: Path) -> Iterator[World]:
    """Runs the two programs, and yields their certificates."""
    world = World(directory)
    store_flags: dict[str, object] = {
        "data-dir": directory / "etcd",
        "listen-client-urls": _STORE,
        "advertise-client-urls": _STORE,
        "listen-peer-urls": _PEER,
    }
    server_flags: dict[str, object] = {
        "etcd-servers": _STORE,
        "bind-address": "127.0.0.1",
        "advertise-address": "127.0.0.1",
        "endpoint-reconciler-type": "none",
        "secure-port": _PORT,
        "tls-cert-file": world.serving.cert_file,
        "tls-private-key-file": world.serving.key_file,
        "client-ca-file": world.serving.ca_file,
        "kubelet-client-certificate": world.admin.cert_file,
        "kubelet-client-key": world.admin.key_file,
        "service-account-key-file": world.serving.cert_file,
        "service-account-signing-key-file": world.serving.key_file,
        "service-account-issuer": "https://127.0.0.1",
        "disable-admission-plugins": "ServiceAccount",
    }
    with _running(etcd, store_flags), _running(apiserver, server_flags):
        yield world


async def _observe(world: World) -> dict[str, str]:
    async with stock_session(world) as session:
        return await observe_all(world, session, generate())


def record(apiserver: str, etcd: str, directory: Path) -> None:
    """Starts the two programs, and writes the answers."""
    with stock_apiserver(apiserver, etcd, directory) as world:
        answers = asyncio.run(_observe(world))
    ANSWERS.write_text(json.dumps(answers, indent=0) + "\n")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(sys.argv[1], sys.argv[2], Path(scratch))
