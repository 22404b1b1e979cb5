"""One API server in this process, behind several gRPC ports."""

import contextlib
import random
from unittest.mock import AsyncMock, MagicMock

from prometheus_client import CollectorRegistry

from minik8s.control.apiserver.authn.authenticator import Authenticator
from minik8s.control.apiserver.authn.certificates import CertificateAuthenticator
from minik8s.control.apiserver.authn.token_file import TokenFile
from minik8s.control.apiserver.grpc import GrpcServer
from minik8s.control.apiserver.grpc_health import GrpcHealthService
from minik8s.control.apiserver.metrics import Metrics
from minik8s.control.apiserver.reads.store_lag import StoreLag
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.request_lifecycle import RequestLifecycle, RequestLimitsConfig
from minik8s.kit.crypto.tls import CertificateAuthority, server_context
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.harness import local_api

TOKENS = TokenFile(((b"open-sesame", User("kubernetes-admin", ("system:masters",))),))


@contextlib.asynccontextmanager
async def faces(directory, count=2):
    """One API behind `count` gRPC ports: (servers, an ExitStack per server, the admin's identity)."""
    authority = CertificateAuthority(directory)
    server = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1", "kubernetes"])
    admin = authority.issue("admin", user="kubernetes-admin", groups=["system:masters"])
    async with local_api() as api:
        servers, stacks = [], []
        for _ in range(count):
            stack = contextlib.AsyncExitStack()
            face = GrpcServer(
                api,
                Authenticator(SystemClock(), tokens=[TOKENS], certificates=CertificateAuthenticator(SystemClock())),
                RequestLifecycle(
                    RequestLimitsConfig(), Metrics(CollectorRegistry(), lambda *place: True), clock=SystemClock()
                ),
                server_context(server),
                rng=random.Random(1),
                health=GrpcHealthService(MagicMock(lag=StoreLag.CURRENT, catches_up=AsyncMock(return_value=True))),
            )
            port = await stack.enter_async_context(face.serving("127.0.0.1", 0))
            servers.append(f"127.0.0.1:{port}")
            stacks.append(stack)
        try:
            yield api, servers, stacks, admin
        finally:
            for stack in stacks:
                await stack.aclose()
