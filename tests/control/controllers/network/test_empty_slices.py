"""An EndpointSlice without endpoints or ports has null for them, as upstream."""

import json

from minik8s.api.core_v1 import SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.meta_v1 import document_of
from minik8s.api.request import Request
from minik8s.control.apiserver.aggregation.availability import service_endpoints_error
from minik8s.control.apiserver.storage import stored_object
from minik8s.control.controllers.network.endpointslice import EndpointSliceController
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers


@in_virtual_time
async def test_slice_of_a_service_without_pods_has_null_lists():
    async with steered_controllers(EndpointSliceController) as (client, transport):
        service = {"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 443}]}}
        created = await client.create(SERVICES, service, namespace="default")
        await settle()
        query = {"labelSelector": "kubernetes.io/service-name=web"}
        response = await transport.call(Request("list", "discovery.k8s.io", "v1", "endpointslices", query=query))
        (empty,) = json.loads(response.body)["items"]
        assert (empty["endpoints"], empty["ports"]) == (None, None)

        reference = {"name": "web", "namespace": "default", "port": 443}
        assert service_endpoints_error(reference, document_of(created), [empty])[0] == "MissingEndpoints"
        meta = empty["metadata"]
        patched = await client.patch(ENDPOINTSLICES, meta["name"], {"endpoints": []}, namespace="default")
        # As with kube-apiserver, the first such patch only changes who owns the field, and the second changes nothing.
        assert patched.metadata.generation == meta["generation"]
        assert patched.metadata.resourceVersion != meta["resourceVersion"]
        again = await client.patch(ENDPOINTSLICES, meta["name"], {"endpoints": []}, namespace="default")
        assert again.metadata.resourceVersion == patched.metadata.resourceVersion


def test_stored_empty_lists_are_read_as_null():
    metadata = {"resourceVersion": "7", "annotations": {"text": '{"ports":[],"endpoints":null}'}}
    served = {"kind": "EndpointSlice", "apiVersion": "discovery.k8s.io/v1", "metadata": metadata}
    served |= {"endpoints": None, "ports": None}
    value = stored_object.encode(served | {"endpoints": [], "ports": []}, "7")
    assert json.loads(stored_object.insert_resource_version(value, 7)) == served
