"""UDP through the user-space proxy, with real sockets on 127/8."""

import asyncio
import random
import socket

import pytest

from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.balancer import EndpointBalancer
from minik8s.node.proxy.rules import FrontendRule
from minik8s.node.proxy.sockets import OWN_NETWORK
from minik8s.node.proxy.udp_forwarding import UdpFlows, UdpServiceForwarder
from tests.helpers.clocks import HandClock
from tests.helpers.ports import free_port
from tests.node.proxy.programs import datagram_client, echo, exchange

SERVICE_IP = "127.78.0.2"


class Served:
    """A frontend over UDP, and its clients."""

    def __init__(self, *endpoints: ServiceEndpoint, affinity_s: int = 0, flows_max: int = 100) -> None:
        self.clock = HandClock(0.0)
        self.flows = UdpFlows(clock=self.clock, idle_s=10, flows_max=flows_max)
        self.address = (SERVICE_IP, free_port(SERVICE_IP))
        self.affinity_s = affinity_s
        self.forwarder = UdpServiceForwarder(
            OWN_NETWORK.listen(socket.SOCK_DGRAM, self.address),
            EndpointBalancer(self._rule(endpoints), clock=self.clock),
            self.flows,
        )
        self._clients: list[socket.socket] = []

    def _rule(self, endpoints: tuple[ServiceEndpoint, ...]) -> FrontendRule:
        return FrontendRule("default/web", endpoints, self.affinity_s)

    def __enter__(self) -> Served:
        return self

    def __exit__(self, *_: object) -> None:
        self.forwarder.close()
        assert len(self.flows) == 0
        for client in self._clients:
            client.close()

    def lead_to(self, *endpoints: ServiceEndpoint) -> None:
        self.forwarder.update(self._rule(endpoints))

    def client(self) -> socket.socket:
        client = datagram_client(self.address)
        self._clients.append(client)
        return client


def test_udp_clients_are_balanced_and_each_flow_keeps_its_endpoint(run):
    async def scenario():
        async with echo(b"a") as a, echo(b"b", "127.78.1.2") as b:
            with Served(a, b) as service:
                clients = [service.client() for _ in range(4)]
                for _ in range(3):
                    assert [await exchange(client) for client in clients] == [b"b hello", b"a hello"] * 2
                assert len(service.flows) == 4

    run(scenario)


def test_udp_datagram_of_maximum_size_is_proxied(run):
    async def scenario():
        async with echo(b"a") as a:
            with Served(a) as service:
                text = random.Random(2).randbytes(65_507 - len(b"a "))
                assert await exchange(service.client(), text) == b"a " + text

    run(scenario)


def test_burst_that_exceeds_a_default_buffer_is_carried_both_ways(run):
    async def pass_burst(sender: socket.socket, address: tuple[str, int], receiver: socket.socket) -> None:
        receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        for _ in range(400):
            sender.sendto(b"metric", address)
        async with asyncio.timeout(10):
            for _ in range(400):
                await asyncio.get_running_loop().sock_recv(receiver, 100)

    async def scenario():
        with OWN_NETWORK.listen(socket.SOCK_DGRAM, ("127.78.1.1", 0)) as server:
            server.setblocking(False)
            with Served(ServiceEndpoint(*server.getsockname())) as service:
                client = service.client()
                await pass_burst(client, service.address, server)
                flow = service.flows.find(service.forwarder, client.getsockname())
                await pass_burst(server, flow.socket.getsockname(), client)

    run(scenario)


def test_many_single_queries_do_not_end_an_idle_stream(run):
    async def scenario():
        async with echo(b"a") as a:
            with Served(a, flows_max=4) as service:
                stream = service.client()
                await exchange(stream)
                service.clock.at_s += 3
                await exchange(stream)
                for _ in range(10):
                    await exchange(service.client())
                assert len(service.flows) == 4
                assert service.flows.find(service.forwarder, stream.getsockname())

    run(scenario)


def test_recent_query_outlasts_old_streams(run):
    async def scenario():
        async with echo(b"a") as a:
            with Served(a, flows_max=4) as service:
                streams = [service.client() for _ in range(3)]
                for stream in streams * 2:
                    service.clock.at_s += 1
                    await exchange(stream)
                query = service.client()
                await exchange(query)
                await exchange(service.client())
                assert service.flows.find(service.forwarder, query.getsockname())

    run(scenario)


def test_with_session_affinity_all_ports_of_a_client_lead_to_one_endpoint(run):
    async def scenario():
        async with echo(b"a") as a, echo(b"b", "127.78.1.2") as b:
            with Served(a, b, affinity_s=60) as service:
                assert {await exchange(service.client()) for _ in range(4)} == {b"b hello"}

    run(scenario)


def test_udp_flow_moves_to_another_endpoint_when_its_endpoint_is_removed(run):
    async def scenario():
        async with echo(b"a") as a, echo(b"b", "127.78.1.2") as b:
            with Served(a) as service:
                client = service.client()
                assert await exchange(client) == b"a hello"
                service.lead_to(a, b)
                assert await exchange(client) == b"a hello"
                service.lead_to(b)
                assert await exchange(client) == b"b hello"

    run(scenario)


@pytest.mark.parametrize("affinity_s", [0, 60])
def test_udp_client_gets_another_endpoint_on_retry_after_a_refusal(run, affinity_s):
    async def scenario():
        dead = ServiceEndpoint("127.78.1.3", free_port("127.78.1.3"))
        async with echo(b"a") as a:
            with Served(a, dead, affinity_s=affinity_s) as service:
                client = service.client()
                client.send(b"lost")
                while len(service.flows) == 0:  # It ends as soon as the loop turns again.
                    await asyncio.sleep(0)
                assert await exchange(client) == b"a hello"

    run(scenario)


def test_idle_udp_flows_expire_and_active_flows_are_kept(run):
    async def scenario():
        async with echo(b"a") as a:
            with Served(a) as service:
                first, second = service.client(), service.client()
                await exchange(first)
                await exchange(second)
                service.clock.at_s = 6
                await exchange(first)
                service.clock.at_s = 12
                service.flows.close_idle_flows()
                assert len(service.flows) == 1
                assert await exchange(second) == b"a hello"

    run(scenario)


@pytest.mark.long
def test_least_recently_used_udp_flows_are_evicted_at_the_flow_limit(run):
    async def scenario():
        async with echo(b"a") as a:
            with Served(a, flows_max=500) as service:
                constant = service.client()
                for number in range(2000):
                    client = service.client()
                    assert await exchange(client, b"%d" % number) == b"a %d" % number
                    client.close()
                    if number % 100 == 0:
                        assert await exchange(constant) == b"a hello"
                assert len(service.flows) == 500

    run(scenario)
