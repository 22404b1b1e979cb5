"""Pods that ask for the volumes together share a request, but none gets the answer to one that was sent earlier."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import msgspec
import pytest

from minik8s.api import errors
from minik8s.api.core_v1 import PersistentVolume
from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY, PROVISIONED_BY
from minik8s.node.kubelet.volumes.volume_list import VolumeLister, path_volume_of
from tests.sim.control.steered import in_virtual_time


class SlowServer:
    def __init__(self, *, is_down: bool = False) -> None:
        self.is_down = is_down
        self.requests = 0

    async def list(self, kind):
        self.requests += 1
        await asyncio.sleep(0)
        if self.is_down:
            raise errors.service_unavailable("timeout")
        return SimpleNamespace(items=[])


@in_virtual_time
async def test_pods_that_ask_during_a_request_share_the_next_one():
    server, lister = SlowServer(), VolumeLister()
    first, *others = await asyncio.gather(*(lister.read(server, age_s_max=0) for _ in range(10)))
    assert server.requests == 2
    assert all(volumes is not first for volumes in others)


@in_virtual_time
async def test_pods_that_wait_for_a_request_share_its_failure_and_later_ones_ask_again():
    server, lister = SlowServer(is_down=True), VolumeLister()
    results = await asyncio.gather(*(lister.read(server, age_s_max=60) for _ in range(10)), return_exceptions=True)
    assert [result.code for result in results] == [503] * 10
    assert server.requests == 1
    server.is_down = False
    assert await lister.read(server, age_s_max=60) is not None


def term(*values: str, key: str = "kubernetes.io/hostname", operator: str = "In") -> dict:
    field = "matchFields" if key == "metadata.name" else "matchExpressions"
    return {field: [{"key": key, "operator": operator, "values": values}]}


@pytest.mark.parametrize(
    ("source", "terms", "only_node"),
    [
        ("hostPath", [term("a")], "a"),
        ("hostPath", [term("a", key="metadata.name"), term("a")], "a"),
        ("hostPath", [term("a", "b")], ""),
        ("hostPath", [term("a"), term("b")], ""),
        ("hostPath", [term("a"), term("ssd", key="disk")], ""),
        ("hostPath", [term("a", operator="NotIn")], ""),
        ("local", [term("a")], ""),
    ],
)
def test_volume_has_files_per_node_unless_it_is_a_host_path_for_one_host(source, terms, only_node):
    spec = {source: {"path": "/data"}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    volume = path_volume_of(msgspec.convert({"metadata": {"name": "data"}, "spec": spec}, PersistentVolume))
    assert (volume.only_node, volume.is_per_node) == (only_node, not only_node)


@in_virtual_time
async def test_refreshes_share_a_list_until_it_is_too_old():
    server, lister = SlowServer(), VolumeLister()
    requests = []
    for _ in range(3):
        await asyncio.sleep(40)
        await lister.read(server, age_s_max=60)
        requests.append(server.requests)
    assert requests == [1, 1, 2]


@in_virtual_time
async def test_kubelet_that_may_not_list_volumes_gets_no_list():
    server = SimpleNamespace(list=AsyncMock(side_effect=errors.forbidden("persistentvolumes", "", "", "no role")))
    assert await VolumeLister().read(server, age_s_max=0) is None


def persistent_volume(metadata: dict | None = None, **spec: object) -> PersistentVolume:
    return msgspec.convert({"metadata": {"name": "data", **(metadata or {})}, "spec": spec}, PersistentVolume)


@pytest.mark.parametrize(
    "volume",
    [
        persistent_volume(nfs={"server": "files", "path": "/data"}),
        persistent_volume(local={"path": "/dev/disk"}, volumeMode="Block"),
        persistent_volume(hostPath={"path": "/da\0ta"}),
        persistent_volume({"annotations": {PROVISIONED_BY: LOCAL_DIRECTORY}}, local={"path": "/data"}),
    ],
    ids=["share", "block device", "impossible path", "provisioned"],
)
def test_volume_that_cannot_share_a_directory_is_left_out(volume):
    assert path_volume_of(volume) is None


@pytest.mark.parametrize(
    ("modes", "allows_several_nodes", "is_for_one_node"),
    [
        (["ReadWriteOnce"], False, True),
        (["ReadOnlyMany"], True, False),
        (["ReadWriteOncePod", "ReadWriteMany"], True, True),
    ],
)
def test_access_modes_say_for_how_many_nodes_a_volume_can_be(modes, allows_several_nodes, is_for_one_node):
    volume = path_volume_of(persistent_volume(hostPath={"path": "/data"}, accessModes=modes))
    assert (volume.allows_several_nodes, volume.is_for_one_node) == (allows_several_nodes, is_for_one_node)
