"""The queries of a rootless cluster go to the machine's name servers as those of the machine's own programs do."""

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack, asynccontextmanager

import pytest
from dnslib import RCODE, DNSRecord

from minik8s.kit.time.clock import SystemClock
from minik8s.node.proxy import name_servers
from minik8s.node.proxy.name_servers import NameServerRelay
from tests.helpers.ports import free_port
from tests.helpers.scenario import scenario

SILENT = "silent"
CLOSED = "closed"


class OwnSockets:
    def create_socket(self, kind: socket.SocketKind, family: socket.AddressFamily = socket.AF_INET) -> socket.socket:
        return socket.socket(family, kind)


def respond(server: socket.socket, code: str) -> None:
    query, client = server.recvfrom(999)
    if code != SILENT:
        response = DNSRecord.parse(query).reply()
        response.header.rcode = getattr(RCODE, code)
        server.sendto(response.pack(), client)


@asynccontextmanager
async def relay_to(codes: dict[str, str]) -> AsyncIterator[Callable[[], Awaitable[str]]]:
    """Yields a function that returns the code of a response. `codes` say how each server, in their order, responds."""
    loop = asyncio.get_running_loop()
    port = free_port()
    relay = NameServerRelay(OwnSockets(), clock=SystemClock(), port=port)
    relay.servers = list(codes)
    with ExitStack() as cleanup:
        for ip, code in codes.items():
            if code != CLOSED:
                family = socket.AF_INET6 if ":" in ip else socket.AF_INET
                server = cleanup.enter_context(socket.socket(family, socket.SOCK_DGRAM))
                server.bind((ip, port))
                loop.add_reader(server, respond, server, code)
                cleanup.callback(loop.remove_reader, server)
        listener = socket.socket(type=socket.SOCK_DGRAM)
        listener.bind(("127.0.0.1", 0))

        async def ask() -> str:
            with socket.socket(type=socket.SOCK_DGRAM) as client:
                client.setblocking(False)
                client.sendto(DNSRecord.question("registry.corp.example").pack(), listener.getsockname())
                return RCODE[DNSRecord.parse(await loop.sock_recv(client, 999)).header.rcode]

        async with asyncio.TaskGroup() as group:
            serving = group.create_task(relay.serve(listener))
            yield ask
            serving.cancel()


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("NOERROR", "NXDOMAIN", "NOERROR"),
        ("NXDOMAIN", "NOERROR", "NXDOMAIN"),
        ("SERVFAIL", "NOERROR", "NOERROR"),
        ("REFUSED", "NXDOMAIN", "NXDOMAIN"),
        ("SERVFAIL", CLOSED, "SERVFAIL"),
        (CLOSED, "NOERROR", "NOERROR"),
        (CLOSED, CLOSED, "SERVFAIL"),
        (SILENT, "NOERROR", "NOERROR"),
    ],
)
@scenario
async def test_second_server_is_asked_only_if_the_first_fails(
    monkeypatch: pytest.MonkeyPatch, first: str, second: str, expected: str
) -> None:
    monkeypatch.setattr(name_servers, "_PATIENCE_S", 0.01 if first == SILENT else 60)
    async with relay_to({"127.0.0.2": first, "127.0.0.3": second}) as ask:
        assert [await ask() for _ in range(3)] == [expected] * 3


@scenario
async def test_machine_without_name_servers_fails_lookups() -> None:
    async with relay_to({}) as ask:
        assert await ask() == "SERVFAIL"


@scenario
async def test_last_server_has_more_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(name_servers, "_PATIENCE_S", 0)
    async with relay_to({"127.0.0.2": "NOERROR"}) as ask:
        assert await ask() == "NOERROR"


@scenario
async def test_silent_server_delays_only_one_query(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(name_servers, "_PATIENCE_S", 0)
    monkeypatch.setattr(name_servers, "_SILENCE_MEMORY_S", 3600)
    async with relay_to({"127.0.0.2": SILENT, "127.0.0.3": "NOERROR"}) as ask:
        assert await ask() == "NOERROR"
        monkeypatch.setattr(name_servers, "_PATIENCE_S", 3600)
        monkeypatch.setattr(name_servers, "_SHORT_PATIENCE_S", 0)
        assert await ask() == "NOERROR"


@scenario
async def test_server_may_have_an_ipv6_address() -> None:
    async with relay_to({"::1": "NOERROR"}) as ask:
        assert await ask() == "NOERROR"
