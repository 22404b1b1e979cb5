"""The balancer over real sockets: spread, failover, half-closed connections, clear refusals."""

import asyncio
import contextlib
import gc
import logging
import socket
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from minik8s.api.discovery_v1 import GRPC_PORT
from minik8s.cluster.loadbalancer.apiservers import SELECTOR, SLICES
from minik8s.cluster.loadbalancer.balancer import ApiServerBackends, ApiServerBalancer, LoadBalancerConfig
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import CertificateAuthority, client_context, server_context
from minik8s.kit.process.errors import StartError
from tests.helpers.ports import free_port
from tests.helpers.waiting import until


def free_address() -> tuple[str, int]:
    return "127.0.0.1", free_port()


@contextlib.asynccontextmanager
async def echo(address: tuple[str, int]) -> AsyncIterator[None]:
    """Answers, once the client has said its last, with the port it was reached at and what was said."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        said = await reader.read()
        writer.write(f"{address[1]} ".encode() + said)
        writer.close()

    server = await asyncio.start_server(serve, *address)
    try:
        yield
    finally:
        server.close()


@contextlib.asynccontextmanager
async def running(balancer: ApiServerBalancer) -> AsyncIterator[None]:
    task = asyncio.ensure_future(balancer.run())
    try:
        yield
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


async def ask(address: tuple[str, int], text: bytes = b"hello") -> bytes:
    async with asyncio.timeout(120):
        reader, writer = await until(lambda: asyncio.open_connection(*address), failures=ConnectionRefusedError)
        writer.write(text)
        writer.write_eof()
        answer = await reader.read()
        writer.close()
        return answer


def test_healthy_backends_take_turns_and_unhealthy_ones_come_last() -> None:
    a, b, c = ("h", 1), ("h", 2), ("h", 3)
    backends = ApiServerBackends((a, b, c))
    assert [backends.connection_order()[0] for _ in range(4)] == [a, b, c, a]
    backends.out.add(b)
    assert [backends.connection_order() for _ in range(3)] == [[a, c, b], [c, a, b], [a, c, b]]


def test_backends_that_were_healthy_last_take_turns_if_none_is() -> None:
    a, b, c = ("h", 1), ("h", 2), ("h", 3)
    backends = ApiServerBackends((a, b, c))
    backends.out |= {a, b, c}
    backends.failed_checks |= {a: 9, b: 2, c: 1}
    assert [backends.connection_order() for _ in range(2)] == [[b, c, a], [c, b, a]]


def test_local_backends_are_preferred_while_one_is_healthy() -> None:
    a, b, c = ("h", 1), ("h", 2), ("h", 3)
    backends = ApiServerBackends((a, b, c), own=(b,))
    assert [backends.connection_order() for _ in range(2)] == [[b, a, c]] * 2
    backends.out |= {a, b}
    assert [backends.connection_order() for _ in range(2)] == [[c, a, b]] * 2


def test_connections_are_spread_and_half_closing_works() -> None:
    async def main() -> None:
        address, a, b = free_address(), free_address(), free_address()
        async with echo(a), echo(b), running(ApiServerBalancer(LoadBalancerConfig(listen=address, backends=(a, b)))):
            answers = [await ask(address) for _ in range(4)]
        assert sorted(answers) == sorted([f"{a[1]} hello".encode(), f"{b[1]} hello".encode()] * 2)

    asyncio.run(main())


def test_shutdown_with_open_connections_logs_no_error(caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        address, a = free_address(), free_address()

        async def greet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.closing(writer), contextlib.suppress(ConnectionError):
                writer.write(b"hello")
                await reader.read()

        server = await asyncio.start_server(greet, *a)
        async with server, running(ApiServerBalancer(LoadBalancerConfig(listen=address, backends=(a,)))):
            reader, _ = await until(lambda: asyncio.open_connection(*address), failures=ConnectionRefusedError)
            assert await reader.read(5) == b"hello"

    gc.collect()  # What other tests have left may have its say before.
    caplog.clear()
    asyncio.run(main())
    assert not [record for record in caplog.records if record.levelno > logging.INFO]


def test_connections_skip_a_dead_backend_and_reach_it_again_after_recovery() -> None:
    async def main() -> None:
        address, a, b = free_address(), free_address(), free_address()
        balancer = ApiServerBalancer(LoadBalancerConfig(listen=address, backends=(a, b), probe_interval_s=0.02))
        async with echo(a), running(balancer):
            assert {await ask(address) for _ in range(6)} == {f"{a[1]} hello".encode()}
            async with echo(b), asyncio.timeout(120):
                while await ask(address) != f"{b[1]} hello".encode():
                    pass

    asyncio.run(main())


def test_balancer_is_unhealthy_when_all_backends_are() -> None:
    async def main() -> None:
        address = free_address()
        balancer = ApiServerBalancer(LoadBalancerConfig(listen=address, backends=(free_address(),)))
        async with running(balancer):
            assert balancer.checks()["backends"]() is None
            assert await ask(address) == b""
            assert "no backend" in balancer.checks()["backends"]()

    asyncio.run(main())


def test_one_megabyte_payload_is_proxied_unchanged() -> None:
    async def main() -> None:
        address, a = free_address(), free_address()
        text = bytes(range(256)) * 4096
        async with echo(a), running(ApiServerBalancer(LoadBalancerConfig(listen=address, backends=(a,)))):
            assert await ask(address, text) == f"{a[1]} ".encode() + text

    asyncio.run(main())


def test_port_in_use_is_reported() -> None:
    async def main() -> None:
        with socket.socket() as busy:
            busy.bind(("127.0.0.1", 0))
            busy.listen()
            with pytest.raises(StartError, match="another program listens there"):
                await ApiServerBalancer(LoadBalancerConfig(listen=busy.getsockname(), backends=(free_address(),))).run()

    asyncio.run(main())


@contextlib.asynccontextmanager
async def api_server(
    address: tuple[str, int], identity: Identity, state: dict[str, int], slices: Sequence[dict[str, object]] = ()
) -> AsyncIterator[None]:
    """Answers /readyz with `state["code"]`; with 0, never. Lists EndpointSlices.

    `state["anonymous"]` is for clients without a certificate.
    """

    async def readyz(request: web.Request) -> web.Response:
        if not state["code"]:
            await asyncio.Event().wait()
        is_anonymous = not request.get_extra_info("peercert")
        return web.Response(status=state.get("anonymous", state["code"]) if is_anonymous else state["code"])

    app = web.Application()

    async def listed(request: web.Request) -> web.Response:
        assert request.query["labelSelector"] == SELECTOR
        return web.json_response({"items": slices})

    app.add_routes([web.get("/readyz", readyz), web.get(SLICES.partition("?")[0], listed)])
    runner = web.AppRunner(app, shutdown_timeout=0.1, handler_cancellation=True)
    await runner.setup()
    await web.TCPSite(runner, *address, ssl_context=server_context(identity)).start()
    try:
        yield
    finally:
        await runner.cleanup()


def test_api_servers_of_other_machines_are_discovered_and_remembered(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        own, other, other_grpc = free_address(), free_address(), free_address()
        endpoint_slice = {
            "metadata": {"annotations": {GRPC_PORT: str(other_grpc[1])}},
            "endpoints": [{"addresses": [other[0]]}],
            "ports": [{"port": other[1]}],
        }
        config = LoadBalancerConfig(
            listen=free_address(),
            grpc_listen=free_address(),
            backends=(own,),
            ca_file=authority.cert_file,
            identity=identity,
            memory=tmp_path / "servers.json",
        )
        balancer = ApiServerBalancer(config)
        async with api_server(own, identity, {"code": 200}, [endpoint_slice]), echo(other_grpc), running(balancer):
            await until(lambda: other in balancer.backends.addresses)
            assert await ask(config.grpc_listen) == f"{other_grpc[1]} hello".encode()
        assert ApiServerBalancer(config).backends.addresses == (own, other)

    asyncio.run(main())


def test_endpoint_is_used_for_discovery_when_no_known_api_server_responds(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        moved = free_address()
        endpoint_slice = {"metadata": {}, "endpoints": [{"addresses": [moved[0]]}], "ports": [{"port": moved[1]}]}
        config = LoadBalancerConfig(
            listen=free_address(),
            backends=(free_address(),),
            ca_file=authority.cert_file,
            identity=identity,
            endpoint=moved,
        )
        balancer = ApiServerBalancer(config)
        async with api_server(moved, identity, {"code": 200}, [endpoint_slice]), running(balancer):
            await until(lambda: moved in balancer.backends.addresses)

    asyncio.run(main())


@pytest.mark.parametrize("is_served", [True, False])
def test_balancer_binds_the_control_plane_endpoint_ip_before_the_host_has_it(is_served: bool) -> None:
    async def main() -> None:
        port = free_address()[1]
        config = LoadBalancerConfig(
            listen=free_address(),
            advertised=("127.0.0.1", port),
            backends=(free_address(),),
            endpoint=("192.0.2.77", port if is_served else port + 1),
        )
        async with running(ApiServerBalancer(config)):
            await until(lambda: asyncio.open_connection("127.0.0.1", port), failures=ConnectionRefusedError)
            await until(lambda: is_taken("192.0.2.77", port) == is_served)

    asyncio.run(main())


def is_taken(ip: str, port: int) -> bool:
    """Whether somebody listens at an address that this machine does not have."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_IP, 15, 1)  # IP_FREEBIND
        try:
            probe.bind((ip, port))
        except OSError:
            return True
        return False


@pytest.mark.parametrize("code", [pytest.param(500, id="unwell"), pytest.param(0, id="frozen")])
def test_unready_backend_is_skipped_until_it_is_ready(tmp_path: Path, code: int) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        a, b = free_address(), free_address()
        config = LoadBalancerConfig(
            listen=free_address(),
            backends=(a, b),
            ca_file=authority.cert_file,
            probe_interval_s=0.02,
            probe_timeout_s=0.3,
        )
        balancer = ApiServerBalancer(config)
        state = {"code": 200}
        async with api_server(a, identity, state), api_server(b, identity, {"code": 200}), running(balancer):
            async with asyncio.timeout(120):
                state["code"] = code
                await until(lambda: balancer.backends.out == {a})
                assert balancer.backends.connection_order() == [b, a]
                state["code"] = 200
                await until(lambda: not balancer.backends.out)

    asyncio.run(main())


def test_check_of_a_frozen_backend_does_not_delay_the_checks_of_the_others(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        frozen, other, state = free_address(), free_address(), {"code": 500}
        config = LoadBalancerConfig(
            listen=free_address(),
            backends=(frozen, other),
            ca_file=authority.cert_file,
            probe_interval_s=0.02,
            probe_timeout_s=3600,
            rest_after_s=3600,
        )
        balancer = ApiServerBalancer(config)
        async with api_server(frozen, identity, {"code": 0}), api_server(other, identity, state), running(balancer):
            await until(lambda: balancer.backends.out == {other})
            state["code"] = 200
            await until(lambda: not balancer.backends.out)

    asyncio.run(main())


def test_api_server_without_anonymous_auth_is_healthy(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        a, b = free_address(), free_address()
        config = LoadBalancerConfig(
            listen=free_address(),
            backends=(a, b),
            ca_file=authority.cert_file,
            identity=authority.issue("proxy", user="proxy"),
            follows=False,
            probe_interval_s=0.02,
        )
        balancer = ApiServerBalancer(config)
        async with api_server(a, identity, {"code": 200, "anonymous": 401}), running(balancer):
            async with asyncio.timeout(120):
                await until(lambda: balancer.backends.out == {b})

    asyncio.run(main())


def test_idle_balancer_notices_the_end_of_an_outage_of_all_backends(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        a, state = free_address(), {"code": 500}
        config = LoadBalancerConfig(
            listen=free_address(),
            backends=(a,),
            ca_file=authority.cert_file,
            probe_interval_s=0.02,
            rest_after_s=0,
            rest_interval_s=3600,
        )
        balancer = ApiServerBalancer(config)
        balancer.backends.out.add(a)
        async with api_server(a, identity, state), running(balancer):
            await until(lambda: balancer.backends.failed_checks)
            state["code"] = 200
            await until(lambda: balancer.checks()["backends"]() is None)

    asyncio.run(main())


def test_after_an_idle_period_connections_avoid_a_frozen_backend(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("server", user="kube-apiserver", hosts=["127.0.0.1"])

    async def main() -> None:
        a, b = free_address(), free_address()
        config = LoadBalancerConfig(
            listen=free_address(), backends=(a, b), ca_file=authority.cert_file, rest_after_s=0, first_answer_s=10
        )
        url, context = f"https://127.0.0.1:{config.listen[1]}/readyz", client_context(identity)
        async with (
            api_server(a, identity, {"code": 0}),
            api_server(b, identity, {"code": 200}),
            running(ApiServerBalancer(config)),
            aiohttp.ClientSession() as session,
            asyncio.timeout(120),
        ):
            answer = await until(lambda: session.get(url, ssl=context), failures=aiohttp.ClientConnectorError)
            assert answer.status == 200

    asyncio.run(main())


def test_after_an_idle_period_connections_avoid_an_unchecked_backend(tmp_path: Path) -> None:
    async def main() -> None:
        silent, well = ("h", 1), ("h", 2)
        balancer = ApiServerBalancer(
            LoadBalancerConfig(listen=("h", 0), backends=(silent, well), ca_file=tmp_path, first_answer_s=10)
        )
        first = asyncio.ensure_future(balancer._backends_to_try())
        await asyncio.sleep(0)
        balancer._mark_healthy(well)
        assert [(await each)[0] for each in (first, balancer._backends_to_try(), balancer._backends_to_try())] == [
            well
        ] * 3

    asyncio.run(main())
