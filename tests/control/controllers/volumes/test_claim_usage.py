"""The condition Unused of a bound claim follows the pods that name it."""

from minik8s.api.conditions import condition_status
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PODS
from minik8s.client.client import Client
from minik8s.control.controllers.volumes.claim_usage import ClaimUsageController
from tests.helpers.factories import pod_document
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers


async def unused(client: Client, name: str = "data") -> str | None:
    await settle(1)
    return condition_status(await client.get(PERSISTENTVOLUMECLAIMS, name, namespace="default"), "Unused")


@in_virtual_time
async def test_bound_claim_is_unused_unless_an_unfinished_pod_names_it() -> None:
    async with steered_controllers(ClaimUsageController) as (client, _):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "volumeName": "v"}
        await client.create(PERSISTENTVOLUMECLAIMS, {"metadata": {"name": "data"}, "spec": spec}, namespace="default")
        assert await unused(client) is None
        bound = {"status": {"phase": "Bound"}}
        await client.patch(PERSISTENTVOLUMECLAIMS, "data", bound, namespace="default", subresource="status")
        assert await unused(client) == "True"
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
        await client.create(PODS, pod_document(spec={"volumes": volumes}), namespace="default")
        assert await unused(client) == "False"
        await client.patch(PODS, "web", {"status": {"phase": "Succeeded"}}, namespace="default", subresource="status")
        assert await unused(client) == "True"

        ephemeral = [{"name": "a", "ephemeral": {"volumeClaimTemplate": {"spec": spec}}}]
        await client.create(PERSISTENTVOLUMECLAIMS, {"metadata": {"name": "b-a"}, "spec": spec}, namespace="default")
        await client.patch(PERSISTENTVOLUMECLAIMS, "b-a", bound, namespace="default", subresource="status")
        await client.create(PODS, pod_document("b", spec={"volumes": ephemeral}), namespace="default")
        assert await unused(client, "b-a") == "True", "the pod needs a claim of this name that it owns"

        held = {"name": "held", "finalizers": ["example.com/hold"]}
        await client.create(PODS, pod_document(spec={"volumes": volumes}) | {"metadata": held}, namespace="default")
        await client.delete(PODS, "held", namespace="default")
        for state, expected in ({"running": {}}, "False"), ({"terminated": {"exitCode": 0}}, "True"):
            name = pod_document()["spec"]["containers"][0]["name"]
            container = {"name": name, "image": "a", "imageID": "", "ready": False, "restartCount": 0, "state": state}
            status = {"status": {"containerStatuses": [container]}}
            await client.patch(PODS, "held", status, namespace="default", subresource="status")
            assert await unused(client) == expected
