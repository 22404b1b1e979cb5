"""The user-space proxy with real sockets on 127/8."""

import asyncio
import contextlib
import gc
import os
import random
import select
import socket
import struct
from pathlib import Path

import aiohttp
import pytest
from prometheus_client import CollectorRegistry

from minik8s.kit.time.clock import Clock, SystemClock
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.rules import HEALTH, FrontendRule, ServiceFrontend
from minik8s.node.proxy.userspace import NO_SCTP, UserspaceProxy
from tests.helpers.clocks import HandClock
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.node.proxy.programs import backend, datagram_client, echo, exchange

SERVICE_IP = "127.78.0.1"


class Proxied:
    """A proxy for one service, and what went wrong with it."""

    def __init__(self, port: int, clock: Clock | None = None, **options: bool) -> None:
        self.frontend = ServiceFrontend(SERVICE_IP, port)
        self.troubles: list[str] = []
        self.proxy = UserspaceProxy(
            clock=clock or SystemClock(),
            rng=random.Random(1),
            registry=CollectorRegistry(),
            on_trouble=lambda frontend, rule, why: self.troubles.append(f"{frontend} {why}"),
            **options,
        )

    def lead_to(self, *endpoints: ServiceEndpoint) -> None:
        self.proxy.apply({self.frontend: FrontendRule("default/web", endpoints)})

    async def listening(self) -> None:
        async with asyncio.timeout(120):
            await until(lambda: self.frontend in self.proxy._servers)

    async def ask(self, text: bytes = b"hello") -> bytes:
        reader, writer = await asyncio.open_connection(self.frontend.ip, self.frontend.port)
        writer.write(text)
        writer.write_eof()
        answer = await reader.read()
        writer.close()
        return answer


@contextlib.asynccontextmanager
async def proxied(*endpoints: ServiceEndpoint):
    found = Proxied(free_port(SERVICE_IP))
    found.lead_to(*endpoints)
    task = asyncio.ensure_future(found.proxy.run())
    try:
        if endpoints:
            await found.listening()
        yield found
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


def test_tcp_connections_are_balanced_and_support_half_close(run):
    async def scenario():
        async with backend(b"a") as a, backend(b"b", "127.78.1.2") as b, proxied(a, b) as service:
            assert sorted([await service.ask() for _ in range(4)]) == [b"a hello"] * 2 + [b"b hello"] * 2

    run(scenario)


def test_service_is_open_only_while_its_pod_listens_and_leads_to_no_other_program(run):
    async def scenario():
        service = Proxied(free_port(SERVICE_IP), checks_listeners=True)
        with socket.create_server(("0.0.0.0", 0)) as other, socket.socket() as pod:
            pod.bind(("127.78.1.1", 0))
            taken = ServiceEndpoint("127.78.1.2", other.getsockname()[1])
            empty = ServiceFrontend(SERVICE_IP, taken.port)
            rule = FrontendRule("default/web", (taken, ServiceEndpoint(*pod.getsockname())))
            service.proxy.apply({service.frontend: rule, empty: FrontendRule("default/empty", ())})
            serving = asyncio.create_task(service.proxy.run())
            await until(lambda: service.troubles)
            assert service.troubles[0].startswith(f"{empty} cannot listen: Address already in use by ")
            with pytest.raises(ConnectionRefusedError):
                await service.ask()
            server = await asyncio.start_server(lambda _, writer: writer.close(), sock=pod)
            await service.listening()
            assert [await service.ask(b"") for _ in range(2)] == [b"", b""]
            server.close()
            with pytest.raises(OSError):
                await service.ask()
            await until(lambda: service.frontend not in service.proxy._servers)
            assert not select.select([other], [], [], 0)[0]
            serving.cancel()

    run(scenario)


def test_turn_of_a_pod_fails_until_it_listens_and_is_skipped_after_it_has_stopped(run):
    async def answered(service: Proxied) -> int:
        answers = [await asyncio.gather(service.ask(), return_exceptions=True) for _ in range(4)]
        return sum(isinstance(answer, bytes) and bool(answer) for (answer,) in answers)

    async def scenario():
        service = Proxied(free_port(SERVICE_IP), checks_listeners=True)
        with socket.socket() as pod:
            pod.bind(("127.78.1.2", 0))
            async with backend(b"a") as a:
                service.lead_to(a, ServiceEndpoint(*pod.getsockname()))
                serving = asyncio.create_task(service.proxy.run())
                await service.listening()
                assert await answered(service) == 2
                server = await asyncio.start_server(
                    lambda _, writer: writer.write(b"b") or writer.write_eof(), sock=pod
                )
                assert await answered(service) == 4
                server.close()
                assert await answered(service) == 4
                serving.cancel()

    run(scenario)


def test_large_response_is_proxied_intact(run):
    async def scenario():
        async with backend(b"a") as a, proxied(a) as service:
            text = random.Random(2).randbytes(20_000_000)
            assert await service.ask(text) == b"a " + text

    run(scenario)


def test_connection_is_retried_on_another_endpoint_if_one_is_down(run):
    async def scenario():
        async with backend(b"a") as a:
            dead = ServiceEndpoint("127.78.1.3", free_port("127.78.1.3"))
            async with proxied(a, dead) as service:
                assert {await service.ask() for _ in range(10)} == {b"a hello"}

    run(scenario)


def test_connections_are_refused_while_the_service_has_no_endpoints(run):
    async def scenario():
        async with backend(b"a") as a, proxied() as service:
            with pytest.raises(ConnectionRefusedError):
                await service.ask()
            service.lead_to(a)
            await service.listening()
            assert await service.ask() == b"a hello"
            service.lead_to()
            async with asyncio.timeout(120):
                with pytest.raises(ConnectionError):
                    while True:
                        await service.ask()

    run(scenario)


def test_when_every_endpoint_refuses_the_connection_is_reset(run):
    async def scenario():
        dead = ServiceEndpoint("127.78.1.3", free_port("127.78.1.3"))
        async with proxied(dead) as service:
            with pytest.raises(ConnectionError):
                await service.ask()

    run(scenario)


def test_an_established_connection_outlives_its_endpoint_and_its_service(run):
    async def scenario():
        async with backend(b"a") as a, backend(b"b", "127.78.1.2") as b, proxied(a) as service:
            reader, writer = await asyncio.open_connection(service.frontend.ip, service.frontend.port)
            writer.write(b"first ")
            await writer.drain()
            service.lead_to(b)
            assert await service.ask() == b"b hello"
            service.proxy.apply({})
            await until(lambda: service.frontend not in service.proxy._servers)
            writer.write(b"second")
            writer.write_eof()
            assert await reader.read() == b"a first second"
            writer.close()

    run(scenario)


def test_tcp_reset_from_the_endpoint_is_forwarded_to_the_client(run):
    async def scenario():
        async def slam(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.read(1)
            linger = b"\x01\0\0\0\0\0\0\0"
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
            writer.transport.abort()

        server = await asyncio.start_server(slam, "127.78.1.4", 0)
        async with proxied(ServiceEndpoint(*server.sockets[0].getsockname())) as service:
            with pytest.raises(ConnectionError):
                await service.ask()
        server.close()

    run(scenario)


def test_reset_of_a_client_at_any_moment_affects_no_other_connection(run, caplog):
    async def scenario():
        async with backend(b"a") as a, proxied(a) as service:
            address = (service.frontend.ip, service.frontend.port)
            reader, writer = await asyncio.open_connection(*address)
            for passes in range(12):  # of the event loop
                with socket.create_connection(address) as client:
                    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    for _ in range(passes):
                        await asyncio.sleep(0)
                assert await service.ask() == b"a hello"
            writer.write_eof()
            assert await reader.read() == b"a "
            writer.close()

    run(scenario)
    assert [record for record in caplog.records if record.exc_info] == []


@pytest.mark.parametrize("passes", range(4))
def test_client_that_connects_while_its_service_is_deleted_is_served_or_refused(run, passes):
    async def scenario():
        async with backend(b"a") as a, proxied(a) as service:
            with socket.create_connection((service.frontend.ip, service.frontend.port)) as client:
                client.shutdown(socket.SHUT_WR)
                client.setblocking(False)
                for _ in range(passes):
                    await asyncio.sleep(0)
                service.proxy.apply({})
                with contextlib.suppress(ConnectionResetError):
                    assert await asyncio.get_running_loop().sock_recv(client, 100) == b"a "

    gc.disable()  # A collection would close a connection that was lost.
    try:
        run(scenario)
    finally:
        gc.enable()


def test_service_accepts_a_burst_of_connections_while_the_proxy_is_busy(run):
    async def scenario():
        async with backend(b"a") as a, proxied(a) as service:
            with contextlib.ExitStack() as clients:
                # The event loop does not run meanwhile. A connection beyond the backlog would time out.
                for _ in range(120):
                    clients.enter_context(socket.create_connection((service.frontend.ip, service.frontend.port), 30))
            assert await service.ask() == b"a hello"

    run(scenario)


def test_service_address_in_use_is_reported_every_minute_and_bound_when_free(run):
    async def scenario():
        async with backend(b"a") as a:
            clock = HandClock()
            service = Proxied(free_port(SERVICE_IP), clock)
            blocker = socket.create_server((service.frontend.ip, service.frontend.port))
            service.lead_to(a)
            task = asyncio.ensure_future(service.proxy.run())
            await until(lambda: service.troubles)
            assert service.troubles == [f"{service.frontend} cannot listen: Address already in use"]
            clock.at_s += 60
            service.lead_to(a)
            await until(lambda: len(service.troubles) == 2, within_s=10)
            blocker.close()
            service.lead_to(a)
            await service.listening()
            assert await service.ask() == b"a hello"
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task

    run(scenario)


def test_one_port_serves_tcp_and_udp(run):
    async def scenario():
        async with backend(b"tcp") as tcp, echo(b"udp") as udp, proxied(tcp) as service:
            frontend = ServiceFrontend(SERVICE_IP, service.frontend.port, "UDP")
            service.proxy.apply({service.frontend: FrontendRule("s", (tcp,)), frontend: FrontendRule("s", (udp,))})
            await until(lambda: frontend in service.proxy._servers)
            with datagram_client((frontend.ip, frontend.port)) as client:
                assert await exchange(client) == b"udp hello"
            assert await service.ask() == b"tcp hello"

    run(scenario)


@pytest.mark.parametrize("has_successor", [True, False])
def test_udp_flow_stays_with_a_draining_endpoint_until_it_no_longer_serves(run, has_successor):
    async def scenario():
        async with echo(b"old") as old, echo(b"new", "127.78.1.2") as new, proxied() as service:
            address = (SERVICE_IP, service.frontend.port)
            frontend, last = ServiceFrontend(*address, "UDP"), ServiceFrontend(*address)
            service.proxy.apply({frontend: FrontendRule("s", (old,))})
            await until(lambda: frontend in service.proxy._servers)
            with datagram_client(address) as session:
                assert await exchange(session) == b"old hello"
                draining = FrontendRule("s", (new,) if has_successor else (), draining=(old,))
                service.proxy.apply({frontend: draining, last: FrontendRule("s", (new,))})
                await service.listening()
                assert await exchange(session) == b"old hello"
                service.proxy.apply({frontend: FrontendRule("s", (new,))})
                assert await exchange(session) == b"new hello"

    run(scenario)


def test_address_of_a_pod_with_host_network_is_left_to_the_pod(run):
    async def scenario():
        async with backend(b"a") as a, proxied(a) as service:
            service.proxy.apply({service.frontend: FrontendRule("s", (a,), is_endpoint_address=True)})
            await until(lambda: service.frontend not in service.proxy._servers)
            socket.create_server((service.frontend.ip, service.frontend.port)).close()
            assert service.troubles == []

    run(scenario)


@pytest.mark.parametrize("length", [1, 2])
def test_endpoint_that_leads_back_to_its_frontend_is_skipped_and_reported_once(run, length):
    async def scenario():
        async with backend(b"a") as a, proxied() as service:
            own = ServiceEndpoint(SERVICE_IP, service.frontend.port)
            other = ServiceFrontend("127.78.0.3", free_port("127.78.0.3"))
            back = own if length == 1 else ServiceEndpoint(other.ip, other.port)
            service.proxy.apply({other: FrontendRule("o", (own,)), service.frontend: FrontendRule("s", (a, back))})
            await service.listening()
            assert [await service.ask() for _ in range(4)] == [b"a hello"] * 4
            assert service.proxy._connections.labels("relayed")._value.get() == 4
            [trouble] = service.troubles
            assert f"the endpoint {back} is skipped" in trouble

    run(scenario)


def test_health_checks_report_the_number_of_local_endpoints(run):
    async def scenario():
        async with proxied() as service:
            frontend = ServiceFrontend(SERVICE_IP, service.frontend.port, HEALTH)
            url = f"http://{frontend.ip}:{frontend.port}/any"
            endpoints = (ServiceEndpoint("a", 1), ServiceEndpoint("a", 2), ServiceEndpoint("b", 1))
            async with aiohttp.ClientSession() as session:
                for rule, code, count in ((FrontendRule("n/s", ()), 503, 0), (FrontendRule("n/s", endpoints), 200, 2)):
                    service.proxy.apply({frontend: rule})
                    await until(lambda: frontend in service.proxy._servers)
                    async with session.get(url) as answer:
                        assert answer.status == code
                        assert answer.headers["X-Load-Balancing-Endpoint-Weight"] == str(count)
                        assert await answer.json() == {
                            "service": {"namespace": "n", "name": "s"},
                            "localEndpoints": count,
                            "serviceProxyHealthy": True,
                        }

    run(scenario)


def test_unsupported_protocol_is_reported(run):
    async def scenario():
        async with proxied() as service:
            frontend = ServiceFrontend(SERVICE_IP, service.frontend.port, "SCTP")
            service.proxy.apply({frontend: FrontendRule("n/s", (ServiceEndpoint("a", 1),))})
            await until(lambda: service.troubles)
            assert service.troubles == [f"{frontend} {NO_SCTP}"]

    run(scenario)


def test_client_disconnect_closes_the_backend_connection(run):
    async def scenario():
        lost = asyncio.Queue()

        async def wait_for_more(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                lost.put_nowait(await reader.read(1) and await reader.read())
            except ConnectionError as error:
                lost.put_nowait(type(error))
            writer.close()

        server = await asyncio.start_server(wait_for_more, "127.78.1.5", 0)
        async with proxied(ServiceEndpoint(*server.sockets[0].getsockname())) as service:
            for goes, seen in (("close", b""), ("abort", ConnectionResetError)):
                _, writer = await asyncio.open_connection(service.frontend.ip, service.frontend.port)
                writer.write(b"1")
                await writer.drain()
                if goes == "abort":
                    linger = b"\x01\0\0\0\0\0\0\0"
                    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
                getattr(writer.transport, goes)()
                assert await lost.get() == seen
        server.close()

    run(scenario)


def test_proxying_many_connections_leaks_no_file_descriptors(run):
    def open_files() -> int:
        return sum(1 for _ in Path("/proc/self/fd").iterdir())

    async def scenario():
        async with backend(b"a") as a, proxied(a) as service:
            await service.ask()
            before = open_files()
            for _ in range(10):
                assert await asyncio.gather(*(service.ask() for _ in range(50))) == [b"a hello"] * 50
            await until(lambda: open_files() <= before)

    run(scenario)


def test_privileged_port_is_reported_with_a_remedy(run):
    if os.geteuid() == 0:
        pytest.skip("root may listen anywhere")
    if int(Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").read_text()) <= 80:
        pytest.skip("everybody may")

    async def scenario():
        async with proxied() as service:
            service.proxy.apply({ServiceFrontend(SERVICE_IP, 80): FrontendRule("n/s", (ServiceEndpoint("a", 1),))})
            await until(lambda: service.troubles)
            assert "give the Service one from 1024 up" in service.troubles[0]

    run(scenario)
