"""No two Services hold the same address or node port."""

import pytest

from minik8s.control.apiserver.storage.registry import UniqueValueTaken
from minik8s.control.apiserver.writes.unique_values import ATTEMPTS_MAX, TakenValues
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.writes.bare_pipeline import with_pipeline
from tests.control.apiserver.writes.client import refused
from tests.sim.control.servers import named

SERVICES, ADDRESSES = KINDS["Service"], KINDS["IPAddress"]


def service(name, node_port=None, **spec):
    port = {"port": 80, "nodePort": node_port} if node_port else {"port": 80}
    return named(name, spec={"type": "NodePort", "ports": [port], **spec})


def picking(*node_ports):
    """The mutations of an allocator that picks one of these ports in each attempt."""
    return [lambda new, port=port: new["spec"]["ports"][0].update(nodePort=port) for port in node_ports]


@pytest.mark.parametrize("verb", ["create", "update"])
@with_pipeline
async def test_a_taken_port_is_refused_if_the_client_or_a_webhook_insists_on_it_and_else_picked_again(writes, verb):
    await writes.create(SERVICES, service("b", 30001))
    await writes.create(SERVICES, service("c", 30002))
    if verb == "update":
        await writes.create(SERVICES, service("a", type="ClusterIP"))
    write = getattr(writes, verb)
    assert (await refused(write(SERVICES, service("a", 30001)))).code == 422
    writes.plugin.mutations = picking(30001, 30001)
    assert (await refused(write(SERVICES, service("a")))).code == 422
    writes.plugin.mutations = picking(30001, 30003)
    assert (await write(SERVICES, service("a")))["spec"]["ports"][0]["nodePort"] == 30003
    assert writes.plugin.attributes["prepare"].taken_values == {"servicenodeports/30001", "servicenodeports/30002"}


@with_pipeline
async def test_a_write_that_keeps_colliding_remembers_the_values_and_gives_up(writes):
    taken = TakenValues(writes.registry)

    async def collide(port):
        collision = UniqueValueTaken([f"servicenodeports/{port}"])
        await taken.learn_from_collision(collision, SERVICES, service("a", port), requested=[])

    for port in range(1, ATTEMPTS_MAX):
        await collide(port)
    assert len(taken.names) == ATTEMPTS_MAX - 1
    assert (await refused(collide(ATTEMPTS_MAX))).code == 500


@with_pipeline
async def test_a_service_has_an_ip_address_object_for_as_long_as_it_has_the_address(writes):
    address = "10.96.0.7"
    await writes.create(SERVICES, service("a", 30001, clusterIP=address, clusterIPs=[address]))
    record = await writes.stored(ADDRESSES, address)
    assert record["spec"]["parentRef"]["name"] == "a"
    assert record["metadata"].keys() >= {"uid", "creationTimestamp"}
    await writes.update(SERVICES, named("a", spec={"type": "ExternalName", "externalName": "example.com"}))
    assert await writes.stored(ADDRESSES, address) is None
    await writes.create(SERVICES, service("b", 30001, clusterIP=address, clusterIPs=[address]))
