"""One apiserver on real sockets, with the certificates around it."""

import contextlib
import json
import random
import ssl
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
from aiohttp import web

from minik8s.client.transport_grpc import GrpcTransport
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.server import ApiServer, ApiServerConfig
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority, client_context, server_context
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.harness import local_store, running
from tests.helpers.waiting import until

MAPS = "/api/v1/namespaces/default/configmaps"


class World:
    """One apiserver in process, and the certificates around it."""

    def __init__(self, directory: Path) -> None:
        authority = CertificateAuthority(directory, "ca")
        self.serving = authority.issue("serving", user="kube-apiserver", hosts=["127.0.0.1"])
        self.admin = authority.issue("admin", user="kubernetes-admin", groups=["system:masters"])
        self.bob = authority.issue("bob", user="bob")
        self.kubelet = authority.issue("kubelet", user="system:node:n1", hosts=["127.0.0.1"])
        self.foreign = CertificateAuthority(directory / "foreign", "ca").issue(
            "eve", user="eve", groups=["system:masters"]
        )
        no_accounts = CoreConfig(admission=AdmissionConfig(disabled=["ServiceAccount"]))  # Nobody makes any.
        self.config = ApiServerConfig(
            identity=self.serving, secure_port=0, grpc_port=0, kubelet_identity=self.admin, core=no_accounts
        )

    @contextlib.asynccontextmanager
    async def serving_api(self) -> AsyncIterator[ApiServer]:
        async with local_store() as store:
            server = ApiServer(self.config, store, clock=SystemClock(), rng=random.Random(1))
            async with contextlib.AsyncExitStack() as self._last_server:
                await self._last_server.enter_async_context(running(server.run()))
                await server.listening.wait()
                await until(lambda: not server.core.not_ready_reason())
                yield server

    async def shut_down(self) -> None:
        """Stop the server that was started last, as SIGTERM does, and wait until it has ended."""
        await self._last_server.aclose()

    @contextlib.asynccontextmanager
    async def session(
        self, server: ApiServer, identity: Identity | None = None
    ) -> AsyncIterator[aiohttp.ClientSession]:
        context = client_context(identity) if identity else ssl.create_default_context(cafile=str(self.serving.ca_file))
        connector = aiohttp.TCPConnector(ssl=context)
        base = f"https://127.0.0.1:{server.secure_port}"
        async with aiohttp.ClientSession(base, connector=connector, auto_decompress=True) as session:
            yield session

    def grpc(self, server: ApiServer, identity: Identity, timeout_s: float = 60) -> GrpcTransport:
        return GrpcTransport([f"127.0.0.1:{server.grpc_port}"], identity, timeout_s=timeout_s)


@contextlib.asynccontextmanager
async def kubelet(world: World, logs) -> AsyncIterator[int]:
    app = web.Application()
    app.router.add_get("/containerLogs/{namespace}/{pod}/{container}", logs)
    app.router.add_route("*", "/{stream:exec|attach|portForward}/{rest:.*}", logs)
    runner = web.AppRunner(app)
    await runner.setup()
    context = server_context(world.kubelet, require_client=True)
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context).start()
    try:
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()


async def pod_on_node(session: aiohttp.ClientSession, port: int) -> None:
    await session.post("/api/v1/nodes", json={"metadata": {"name": "n1"}})
    status = {
        "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
    }
    patch = {"Content-Type": "application/merge-patch+json"}
    await session.patch("/api/v1/nodes/n1/status", data=json.dumps({"status": status}), headers=patch)
    pod = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    await session.post("/api/v1/namespaces/default/pods", json=pod)
    unscheduled = await session.get("/api/v1/namespaces/default/pods/p/log")
    assert (unscheduled.status, await unscheduled.text()) == (204, "")
    binding = {"metadata": {"name": "p"}, "target": {"name": "n1"}}
    bound = await session.post("/api/v1/namespaces/default/pods/p/binding", json=binding)
    assert bound.status == 201
