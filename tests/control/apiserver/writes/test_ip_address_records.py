"""An address is held once, and given back."""

import asyncio

from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.writes.client import Client, refused


@scenario
async def test_cluster_ips_are_unique_and_released_when_the_service_is_deleted():
    async with local_api() as api:
        client = Client(api)
        spec = {"ports": [{"port": 80}]}
        services = [{"metadata": {"name": f"s{n}"}, "spec": spec} for n in range(20)]
        made = await asyncio.gather(*(Client(api).create("services", service) for service in services))
        addresses = [service["spec"]["clusterIP"] for service in made]
        assert len(set(addresses)) == 20
        wanted = {"metadata": {"name": "again"}, "spec": spec | {"clusterIP": addresses[0]}}
        error = await refused(client.create("services", wanted))
        assert (error.code, "provided IP is already allocated" in error.message) == (422, True)
        await client.call("delete", "services", "s0")
        assert (await client.create("services", wanted))["spec"]["clusterIP"] == addresses[0]
