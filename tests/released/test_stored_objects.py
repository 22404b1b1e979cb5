"""Objects that the first release stored can be written: it kept what is empty, which later ones leave out."""

import json

import pytest

from minik8s.api.discovery_v1 import GRPC_PORT
from minik8s.api.errors import StatusError
from minik8s.api.request import MERGE_PATCH, Request
from minik8s.control.apiserver.builtin_objects.bootstrap import create_builtin_objects
from minik8s.control.apiserver.resources import STORED
from minik8s.control.apiserver.storage.stored_object import object_key
from tests.control.apiserver.harness import ADMIN, local_core, scenario

CLAIM = {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}}
POD_SPEC = {
    "containers": [{"name": "c", "image": "v1"}],
    "restartPolicy": "Never",
    "volumes": [{"name": "v", "ephemeral": {"volumeClaimTemplate": CLAIM}}],
}
POD, JOB = ("", "pods"), ("batch", "jobs")


async def call(core, verb, kind, body, name=""):
    group, plural = kind
    request = Request(verb, group, "v1", plural, "default", name, body=json.dumps(body).encode())
    if verb == "patch":
        request = Request(verb, group, "v1", plural, "default", name, "", {}, request.body, MERGE_PATCH)
    return json.loads((await core.api.as_user(ADMIN).call(request)).body)


@pytest.mark.parametrize("kind", [POD, JOB], ids=["pods", "jobs"])
@scenario
async def test_empty_immutable_fields_stored_by_the_first_release_do_not_block_updates(kind):
    async with local_core() as core:
        spec = POD_SPEC if kind == POD else {"template": {"spec": POD_SPEC}}
        await call(core, "create", kind, {"metadata": {"name": "a", "finalizers": ["example.com/held"]}, "spec": spec})
        resource = next(each for each in STORED if (each.group, each.plural) == kind)
        stored = await core.registry.get(object_key(resource, "default", "a"))
        document = stored.document()
        del document["metadata"]["resourceVersion"]
        pod_spec = document["spec"] if kind == POD else document["spec"]["template"]["spec"]
        pod_spec |= {"nodeSelector": {}, "hostname": ""}
        pod_spec["containers"][0]["workingDir"] = ""
        del pod_spec["volumes"][0]["ephemeral"]["volumeClaimTemplate"]["metadata"]
        written = await core.registry.update(stored, document)
        await core.api.reader.wait_for_revision(written.revision)

        freed = await call(core, "patch", kind, {"metadata": {"finalizers": None}}, "a")
        assert "finalizers" not in freed["metadata"]
        change = {"nodeSelector": {"a": "b"}}
        with pytest.raises(StatusError, match="spec"):
            await call(core, "patch", kind, {"spec": change if kind == POD else {"template": {"spec": change}}}, "a")


@scenario
async def test_core_event_without_event_time_can_be_patched_via_events_k8s_io():
    async with local_core() as core:
        about = {"kind": "Pod", "namespace": "default", "name": "p"}
        await call(core, "create", ("", "events"), {"metadata": {"name": "e"}, "involvedObject": about})
        patched = await call(core, "patch", ("events.k8s.io", "events"), {"metadata": {"labels": {"a": "b"}}}, "e")
        assert patched["metadata"]["labels"] == {"a": "b"}


@scenario
async def test_apiserver_adds_its_grpc_port_annotation_to_an_existing_endpoint_slice():
    async with local_core() as core:
        expected = {
            "service_cidr": "10.96.0.0/12",
            "bind_address": "192.0.2.1",
            "secure_port": 6443,
            "grpc_port": 6444,
            "now": "2026-01-01T00:00:00Z",
        }
        slices, name = ("discovery.k8s.io", "endpointslices"), "kubernetes-192.0.2.1-6443"
        handler = core.api.as_user(ADMIN)
        await create_builtin_objects(handler, **expected)
        await call(core, "patch", slices, {"metadata": {"annotations": None}}, name)
        await create_builtin_objects(handler, **expected)
        assert (await call(core, "get", slices, None, name))["metadata"]["annotations"] == {GRPC_PORT: "6444"}
