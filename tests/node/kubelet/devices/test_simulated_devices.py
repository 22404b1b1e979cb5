"""Devices of simulated nodes, which nodes write to the API themselves."""

import random

from minik8s.api.core_v1 import NODES
from minik8s.api.resource_v1 import RESOURCESLICES
from minik8s.client.client import Client
from minik8s.control.apiserver.request.users import User
from minik8s.node.kubelet.devices.simulated_devices import SimulatedDevicePublisher, simulated_slice_specs
from tests.control.apiserver.harness import ADMIN, local_api, scenario

N1 = User("system:node:n1", ("system:nodes", "system:authenticated"))


async def offers(client):
    """Of each slice: driver, number of devices, generation, number of slices in the pool."""
    return sorted(
        (each.spec.driver, len(each.spec.devices), each.spec.pool.generation, each.spec.pool.resourceSliceCount)
        for each in (await client.list(RESOURCESLICES)).items
    )


@scenario
async def test_simulated_node_publishes_resource_slices_for_the_configured_devices():
    async with local_api() as api:
        admin, node = (Client(api.as_user(user), field_manager="test") for user in (ADMIN, N1))
        await admin.create(NODES, {"metadata": {"name": "n1"}})

        async def start(specs):
            await SimulatedDevicePublisher(node, "n1", specs, random.Random(1)).run()
            return await offers(admin)

        first = [("gpu.example.com", 2, 1, 2), ("gpu.example.com", 128, 1, 2), ("nic.example.com", 1, 1, 1)]
        specs = simulated_slice_specs({"gpu.example.com": 130, "nic.example.com": 1})
        assert await start(specs) == first
        assert await start(specs) == first
        assert await start([{"driver": "a.b", "devices": [{"name": "x"}]}]) == [("a.b", 1, 2, 1)]
        assert await start([]) == []
