"""Programs of the stock etcd, started by tests: its server and etcdctl."""

import asyncio
import json
import os
import shutil
from asyncio.subprocess import DEVNULL, PIPE, STDOUT
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest

from minik8s.kit.crypto.identity import Identity
from tests.helpers.ports import free_port

needs_etcd = pytest.mark.skipif(not shutil.which("etcd"), reason="Debian's etcd-server is not installed")
needs_etcdctl = pytest.mark.skipif(not shutil.which("etcdctl"), reason="Debian's etcd-client is not installed")


@asynccontextmanager
async def stock_etcd(directory: Path, identity: Identity | None = None) -> AsyncIterator[str]:
    """HOST:PORT of a fresh single-member etcd. With an identity, it uses TLS and requires client certificates."""
    address, peer = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
    client = f"{'https' if identity else 'http'}://{address}"
    args = {
        "name": "stock",
        "data-dir": directory,
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": f"stock={peer}",
        "log-level": "error",
        "bcrypt-cost": 4,
    }
    if identity:
        files = {"cert-file": identity.cert_file, "key-file": identity.key_file, "trusted-ca-file": identity.ca_file}
        args |= files | {"client-cert-auth": "true"}
    flags = [f"--{name}={value}" for name, value in args.items()]
    process = await asyncio.create_subprocess_exec("etcd", *flags, stdout=DEVNULL, stderr=DEVNULL)
    try:
        async with open_channel(address, identity) as channel:
            await asyncio.wait_for(channel.channel_ready(), 60)
        yield address
    finally:
        process.kill()
        await process.wait()


def open_channel(address: str, identity: Identity | None) -> grpc.aio.Channel:
    """A channel with this client certificate, or without TLS."""
    if not identity:
        return grpc.aio.insecure_channel(address)
    certificate, key, authority = identity.read()
    return grpc.aio.secure_channel(address, grpc.ssl_channel_credentials(authority, key, certificate))


async def etcdctl(endpoints: str, *args: str, timeout_s: float = 60, status: int = 0) -> str:
    """What `etcdctl ARGS` prints; fails unless it exits with `status`."""
    process = await start_etcdctl(endpoints, *args)
    try:
        out, _ = await asyncio.wait_for(process.communicate(), timeout_s)
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    text = out.decode()
    assert process.returncode == status, f"etcdctl {' '.join(args)}: exit {process.returncode}: {text}"
    return text


async def etcdctl_json(endpoints: str, *args: str) -> Any:
    """The parsed answer of `etcdctl ARGS -w json`."""
    return json.loads(await etcdctl(endpoints, *args, "-w", "json"))


async def start_etcdctl(endpoints: str, *args: str) -> asyncio.subprocess.Process:
    """A running etcdctl with its standard input and output as pipes. `endpoints` may carry flags after a space."""
    return await asyncio.create_subprocess_exec(
        "etcdctl",
        "--endpoints",
        *endpoints.split(),
        *args,
        env={"ETCDCTL_API": "3", "PATH": os.environ["PATH"]},
        stdin=PIPE,
        stdout=PIPE,
        stderr=STDOUT,
    )
