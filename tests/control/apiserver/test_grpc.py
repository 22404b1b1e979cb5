"""The gRPC face is the same API, and knows its callers."""

import pytest
from cryptography import x509
from msgspec.structs import replace

from minik8s.api.core_v1 import CONFIGMAPS, NAMESPACES
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.control.apiserver.authn.front_proxy import FrontProxyConfig
from minik8s.kit.crypto.tls import CertificateAuthority
from tests.control.apiserver.harness import scenario

pytestmark = pytest.mark.slow


@scenario
async def test_grpc_serves_the_same_api_as_rest(world):
    async with world.serving_api() as server:
        transport = world.grpc(server, world.admin)
        client = Client(transport, field_manager="x")
        start = await client.list(CONFIGMAPS)
        stream = await client.watch(CONFIGMAPS, revision=start.revision)
        await client.create(CONFIGMAPS, {"metadata": {"name": "a"}}, namespace="default")
        with pytest.raises(StatusError, match='configmaps "a" already exists') as caught:
            await client.create(CONFIGMAPS, {"metadata": {"name": "a"}}, namespace="default")
        assert caught.value.reason == "AlreadyExists"
        await stream.request_progress()
        seen = []
        async for event in stream:
            seen.append(event.type)
            if event.type == "BOOKMARK":
                break
        assert seen == ["ADDED", "BOOKMARK"]
        await stream.close()
        await transport.close()


@scenario
async def test_grpc_authenticates_its_callers(world):
    async with world.serving_api() as server:
        transport = world.grpc(server, world.bob)
        with pytest.raises(StatusError, match='User "bob" cannot list') as caught:
            await Client(transport, field_manager="x").list(NAMESPACES)
        assert caught.value.code == 403
        stream = await Client(transport, field_manager="x").watch(NAMESPACES, revision=1)
        with pytest.raises(StatusError):
            async for _ in stream:
                pass
        await transport.close()


@scenario
async def test_a_front_proxy_sends_requests_of_several_users_over_one_connection(world, tmp_path):
    proxies = CertificateAuthority(tmp_path, "front-proxy-ca")
    trusted = tuple(
        x509.load_pem_x509_certificate(ca.read_bytes()) for ca in (proxies.cert_file, world.serving.ca_file)
    )
    authentication = replace(
        world.config.core.authentication, front_proxy=FrontProxyConfig(trusted[:1]), client_authorities=trusted[1:]
    )
    core = replace(world.config.core, authentication=authentication)
    world.config = replace(world.config, core=core, proxy_ca_file=proxies.cert_file)
    async with world.serving_api() as server:
        identity = proxies.issue("front-proxy-client", user="front-proxy-client")
        transport = world.grpc(server, replace(identity, ca_file=world.serving.ca_file))
        admin, carol = (transport.acting_as(*user) for user in (("root", ["system:masters"]), ("carol", [])))
        await Client(admin, field_manager="x").list(NAMESPACES)
        with pytest.raises(StatusError, match='User "carol" cannot list'):
            await Client(carol, field_manager="x").list(NAMESPACES)
        impostor = world.grpc(server, world.bob)
        with pytest.raises(StatusError, match='User "bob" cannot list'):
            await Client(impostor.acting_as("root", ["system:masters"]), field_manager="x").list(NAMESPACES)
        for each in (transport, impostor):
            await each.close()
