"""A pod on a real kubelet and runtime, whose volume a driver brings that is known by its socket alone."""

import asyncio

import pytest

from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS
from minik8s.api.storage_v1 import CSIDRIVERS
from minik8s.node.disks.server import serving
from minik8s.wire.csi import csi_pb2 as csi
from tests.node.kubelet.volumes.csi.driver import StrictDriver
from tests.node.kubelet.volumes.csi.test_registry import NAME, Registrar
from tests.node.kubelet.world import World, is_gone, is_ready, world
from tests.waiting import until

pytestmark = pytest.mark.slow

WRITE = "n=0; while :; do n=$((n+1)); echo $n >data/n; sleep 0.02; done"


class Driver(StrictDriver):
    def NodeGetInfo(self, request):
        return csi.NodeGetInfoResponse(node_id="n1")


def test_csi_volume_stays_writable_through_expansion_and_a_driver_restart(tmp_path):
    async def scenario(w: World) -> None:
        w.more["sync_s"] = 0.2
        (tmp_path / "data").mkdir()
        driver = Driver(tmp_path / "data")
        services = {"pluginregistration.Registration": Registrar(), "csi.v1.Node": driver}
        socket = w.home / "kubelet/plugins_registry/d.sock"
        counter = tmp_path / "data/h/n"

        async def writes() -> None:
            before = counter.read_text()
            await until(lambda: counter.read_text() not in ("", before), "the pod to write on")

        async def size() -> str:
            found = await w.client.get(PERSISTENTVOLUMECLAIMS, "c", namespace="default")
            return found.status.capacity["storage"]

        await make_claim(w)
        async with w.running_kubelet():
            mounts = [{"name": "v", "mountPath": "/data"}]
            volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]
            await w.create("web", "sh", "-c", WRITE, container={"volumeMounts": mounts}, volumes=volumes)
            async with serving(socket, services):
                await w.wait("web", is_ready)
                await until(counter.exists)
                await writes()
                larger = {"spec": {"capacity": {"storage": "2Gi"}}}
                await w.client.patch(PERSISTENTVOLUMES, "pv", larger)

                async def has_grown() -> bool:
                    return await size() == "2Gi"

                await until(has_grown)
                assert driver.sizes == {"h": 2 << 30}
                await writes()
            await writes()  # while no driver is there
            await w.client.delete(PODS, "web", namespace="default", grace_period_s=1)
            async with serving(socket, services):
                await w.wait("web", is_gone)
            assert (driver.staged, driver.published) == ({}, {}) and counter.exists()

    async def main() -> None:
        async with world(tmp_path) as found:
            await scenario(found)

    asyncio.run(main())


async def make_claim(w: World) -> None:
    """A claim that is bound to a volume of the driver."""
    await w.client.create(CSIDRIVERS, {"metadata": {"name": NAME}, "spec": {"attachRequired": False}})
    size = {"storage": "1Gi"}
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "volumeName": "pv"}
    claim = {"metadata": {"name": "c"}, "spec": spec | {"resources": {"requests": size}}}
    made = await w.client.create(PERSISTENTVOLUMECLAIMS, claim, namespace="default")
    held = {"namespace": "default", "name": "c", "uid": made.metadata.uid}
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": size, "claimRef": held}
    source = {"csi": {"driver": NAME, "volumeHandle": "h", "fsType": "ext4"}}
    await w.client.create(PERSISTENTVOLUMES, {"metadata": {"name": "pv"}, "spec": spec | source})
    status = {"status": {"phase": "Bound", "capacity": size}}
    await w.client.patch(PERSISTENTVOLUMECLAIMS, "c", status, namespace="default", subresource="status")
