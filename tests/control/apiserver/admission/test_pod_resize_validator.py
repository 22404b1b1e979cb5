"""A running pod grows no larger than its node."""

import pytest

from minik8s.api.errors import Cause
from tests.control.apiserver.admission.storageclasses import refusal
from tests.control.apiserver.admission.world import cluster
from tests.control.apiserver.harness import scenario


async def place(made, *, system="linux", on="n1"):
    """A node of two processors, and a pod on it or on another."""
    node = {"metadata": {"name": "n1", "labels": {"kubernetes.io/os": system}}}
    await made.create("nodes", node)
    allocatable = {"cpu": "2", "memory": "1Gi"}
    await made.patch("nodes", "n1", {"status": {"allocatable": allocatable}}, subresource="status")
    container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": "1", "memory": "64Mi"}}}
    await made.create("pods", {"metadata": {"name": "p"}, "spec": {"nodeName": on, "containers": [container]}})


def asking(**requests):
    return {"spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": requests}}]}}


@pytest.mark.parametrize(
    ("requests", "short"),
    [
        ({"cpu": "2500m", "memory": "64Mi"}, "cpu, requested: 2500, allocatable: 2000"),
        ({"cpu": "1", "memory": "2Gi"}, "memory, requested: 2147483648, allocatable: 1073741824"),
    ],
    ids=["cpu", "memory"],
)
def test_resize_beyond_node_allocatable_is_rejected_with_403(requests, short):
    @scenario
    async def story():
        async with cluster() as made:
            await place(made)
            found = await refusal(made.patch("pods", "p", asking(**requests), subresource="resize"))
            why = f"node didn't have enough allocatable resources: {short}"
            assert (found.code, found.message) == (403, f'pods "p" is forbidden: {why}')
            assert found.causes == (Cause("NodeCapacity", ""),)

    story()


@scenario
async def test_resize_up_to_node_allocatable_is_allowed():
    async with cluster() as made:
        await place(made)
        grown = await made.patch("pods", "p", asking(cpu="2", memory="1Gi"), subresource="resize")
        assert grown["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "2", "memory": "1Gi"}


@scenario
async def test_resize_of_a_pod_on_a_windows_node_is_rejected():
    async with cluster() as made:
        await place(made, system="windows")
        found = await refusal(made.patch("pods", "p", asking(cpu="2", memory="64Mi"), subresource="resize"))
        why = 'pod resize is only supported on linux nodes, node "n1" is "windows"'
        assert found.message == f'pods "p" is forbidden: {why}'


@scenario
async def test_resize_is_rejected_if_the_node_of_the_pod_does_not_exist():
    async with cluster() as made:
        await place(made, on="n2")
        found = await refusal(made.patch("pods", "p", asking(cpu="2", memory="64Mi"), subresource="resize"))
        assert found.message == 'pods "p" is forbidden: node "n2" not found'
