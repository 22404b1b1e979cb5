"""The controller: what is in the API becomes answers, and Ingresses get its status."""

import asyncio
import base64
import contextlib
import random
import shutil
import ssl
from collections.abc import AsyncIterator, Awaitable
from pathlib import Path

import aiohttp
import pytest

from minik8s.api.core_v1 import EVENTS, SECRETS, SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.ingress_controller import CONTROLLER
from minik8s.api.networking_v1 import INGRESSCLASSES, INGRESSES
from minik8s.client.client import Client
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.request.users import User
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.net.machine_route import NO_MACHINE_ROUTE, MachineRoute
from minik8s.kit.time.clock import SystemClock
from minik8s.node.ingress.ingress import Config, IngressController
from tests.control.apiserver.harness import ADMIN, local_api, running, scenario
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.node.ingress.factories import backend, service_document, slice_document
from tests.node.ingress.nginx_program import NGINX, with_nginx
from tests.node.ingress.peers import exchange, request
from tests.node.ingress.programs import IP, program

pytestmark = pytest.mark.long


@contextlib.asynccontextmanager
async def controller(nginx: str = "", machine: MachineRoute = NO_MACHINE_ROUTE) -> AsyncIterator[tuple[Client, Config]]:
    """A controller with its own rights alone, a class that is the default one, and an administrator's client."""
    async with local_api(config=CoreConfig(authorization_modes=("RBAC",))) as api:
        admin = Client(api.as_user(ADMIN), field_manager="test")
        spec = {"controller": CONTROLLER}
        meta = {"name": "minik8s", "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}}
        await admin.create(INGRESSCLASSES, {"metadata": meta, "spec": spec})
        user = User("system:minik8s:ingress", ("system:authenticated",))
        config = Config(IP, free_port(IP), free_port(IP), nginx=nginx, machine=machine)
        client = Client(api.as_user(user), field_manager="ingress-controller")
        made = IngressController(config, client, clock=SystemClock(), rng=random.Random(1))
        async with running(made.run()):
            yield admin, config


def ingress_document(**spec) -> dict:
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend("web")}]
    return {"metadata": {"name": "web"}, "spec": {"rules": [{"host": "web.example", "http": {"paths": paths}}]} | spec}


@scenario
async def test_a_rolling_update_of_the_backend_fails_no_request():
    async with controller() as (admin, config), contextlib.AsyncExitStack() as programs:
        url, headers = f"http://{config.ip}:{config.http_port}/", {"Host": "web.example"}
        generations = [contextlib.AsyncExitStack() for _ in range(4)]
        old = await generations[0].enter_async_context(program("0"))
        await admin.create(SERVICES, service_document("web"), namespace="default")
        await admin.create(ENDPOINTSLICES, slice_document("web", old), namespace="default")
        await admin.create(INGRESSES, ingress_document(), namespace="default")
        client = await programs.enter_async_context(aiohttp.ClientSession(headers=headers))

        async def answerer() -> str:
            async with client.get(url) as answer:
                return (await answer.json())["name"] if answer.status == 200 else ""

        await until(lambda: is_(answerer(), "0"), failures=aiohttp.ClientConnectionError)
        for number, stack in enumerate(generations[1:], 1):
            new = await stack.enter_async_context(program(str(number)))
            await admin.patch(ENDPOINTSLICES, "web-1", slice_document("web", new), namespace="default")
            seen = ""
            while seen != str(number):
                seen = await answerer()
                assert seen, "a request failed"
            await generations[number - 1].aclose()
            assert [await answerer() for _ in range(20)] == [str(number)] * 20
        await generations[-1].aclose()


async def is_(call: Awaitable[str], expected: str) -> bool:
    return await call == expected


@scenario
async def test_ingress_gets_its_address_and_error_events():
    async with controller() as (admin, config):
        await admin.create(INGRESSES, ingress_document(), namespace="default")

        async def address() -> list[str | None]:
            found = await admin.get(INGRESSES, "web", namespace="default")
            balancer = found.status and found.status.loadBalancer
            return [each.ip for each in (balancer and balancer.ingress) or ()]

        async def has(expected: list[str]) -> bool:
            return await address() == expected

        await until(lambda: has([config.ip]))

        async def is_reported() -> bool:
            events = await admin.list(EVENTS, namespace="default")
            reported = {(each.type, each.reason, each.message) for each in events.items}
            error = ("Warning", "Misconfigured", 'service "default/web" does not exist')
            urls = f"http://{config.ip}:{config.http_port} and https://{config.ip}:{config.https_port}"
            ports = ("Normal", "ServedAtOtherPorts", f"The controller listens at {urls}")
            return {("Normal", "Sync", "Scheduled for sync"), error, ports} <= reported

        await until(is_reported)
        await admin.patch(INGRESSES, "web", {"spec": {"ingressClassName": "other"}}, namespace="default")
        await until(lambda: has([]))


@scenario
async def test_served_tls_certificate_is_updated_when_its_secret_changes(tmp_path: Path):
    authority = CertificateAuthority(tmp_path, "ca")
    trusting = ssl.create_default_context(cafile=str(authority.cert_file))

    def secret(name: str) -> dict:
        identity = authority.issue(name, user=name, hosts=["web.example"])
        files = {"tls.crt": identity.cert_file, "tls.key": identity.key_file}
        data = {key: base64.b64encode(file.read_bytes()).decode() for key, file in files.items()}
        return {"metadata": {"name": "web-tls"}, "type": "kubernetes.io/tls", "data": data}

    async with controller() as (admin, config):

        async def shown(context: ssl.SSLContext, host: str = "web.example") -> str:
            """The common name in the certificate that a host shows."""
            connecting = asyncio.open_connection(config.ip, config.https_port, ssl=context, server_hostname=host)
            try:
                _, writer = await connecting
            except OSError:  # not trusted, or not there yet
                return ""
            certificate = writer.get_extra_info("peercert")
            writer.close()
            return dict(pair for (pair,) in certificate["subject"])["commonName"]

        await admin.create(SECRETS, secret("first"), namespace="default")
        tls = [{"hosts": ["web.example"], "secretName": "web-tls"}]
        await admin.create(INGRESSES, ingress_document(tls=tls), namespace="default")
        await until(lambda: is_(shown(trusting), "first"))
        await admin.patch(SECRETS, "web-tls", secret("second"), namespace="default")
        await until(lambda: is_(shown(trusting), "second"))
        assert await shown(trusting, "other.example") == ""

        async with aiohttp.ClientSession(headers={"Host": "web.example"}) as client:
            url = f"http://{config.ip}:{config.http_port}/a?b"
            async with client.get(url, allow_redirects=False) as answer:
                found = answer.status, answer.headers["Location"]
        assert found == (308, f"https://web.example:{config.https_port}/a?b")


async def has_event(admin: Client, name: str, text: str) -> bool:
    events = await admin.list(EVENTS, namespace="default")
    return any(event.involvedObject.name == name and text in event.message for event in events.items)


async def answer_of(config: Config, path: str = "/") -> bytes:
    return await exchange(config.http_port, request("GET", path).replace(b"Host: h", b"Host: web.example"))


@scenario
@with_nginx
async def test_nginx_and_the_built_in_proxy_take_over_from_each_other_and_events_say_why():
    async def is_served_by(server: bytes) -> bool:
        assert (await answer_of(config))[9:12] == b"200"
        return b"Server: " + server in await answer_of(config, "/..")

    async with controller(nginx=NGINX or "") as (admin, config), program("web") as endpoint:
        await admin.create(SERVICES, service_document("web"), namespace="default")
        await admin.create(ENDPOINTSLICES, slice_document("web", endpoint), namespace="default")
        await admin.create(INGRESSES, ingress_document(), namespace="default")
        await until(lambda: has_event(admin, "web", "nginx serves this Ingress"))
        await until(lambda: is_served_by(b"nginx"), failures=AssertionError)  # The endpoint may follow the Ingress.
        meta = {"name": "rpc", "annotations": {"nginx.ingress.kubernetes.io/backend-protocol": "GRPC"}}
        document = {"metadata": meta, "spec": {"defaultBackend": backend("web")}}
        await admin.create(INGRESSES, document, namespace="default")
        await until(lambda: is_served_by(b"minik8s"))
        await until(lambda: has_event(admin, "rpc", "because nginx does not support gRPC"))
        await until(lambda: has_event(admin, "web", "because nginx does not support another Ingress"))
        await admin.delete(INGRESSES, "rpc", namespace="default")
        await until(lambda: is_served_by(b"nginx"))


@scenario
async def test_built_in_proxy_serves_while_nginx_does_not_start():
    async with controller(nginx=shutil.which("false") or "") as (admin, config):
        await admin.create(INGRESSES, ingress_document(), namespace="default")
        await until(lambda: has_event(admin, "web", "because nginx does not start"))
        assert (await answer_of(config))[9:12] == b"503"


@scenario
async def test_name_of_the_machine_does_not_lead_back_to_the_controller():
    async with controller(machine=MachineRoute(ip=IP)) as (admin, config):
        ports = [{"port": 80, "targetPort": config.http_port}]
        spec = {"type": "ExternalName", "externalName": "host.minik8s.internal", "ports": ports}
        await admin.create(SERVICES, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")
        await admin.create(INGRESSES, ingress_document(), namespace="default")

        async def is_reported() -> bool:
            events = await admin.list(EVENTS, namespace="default")
            return any("is the ingress controller itself" in event.message for event in events.items)

        await until(is_reported)
