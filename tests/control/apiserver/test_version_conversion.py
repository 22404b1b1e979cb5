"""Kinds in two versions: what is written in one is read in the other, and nothing is lost on the way."""

import copy
import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH, Request
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.resources import ALL
from minik8s.control.apiserver.resources.horizontalpodautoscaler_v1 import HORIZONTALPODAUTOSCALERS_V1
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.resources.kinds import AUTOSCALER
from tests.control.apiserver.seeds import SEEDS

CONVERTED = [resource for resource in ALL if resource.conversion]


@pytest.mark.parametrize("resource", CONVERTED, ids=lambda item: item.api_version)
def test_conversion_round_trip_loses_nothing(resource):
    stored = resource.conversion.stored
    document, _ = decoding.check_document({"metadata": {"name": "x"}} | SEEDS[resource.kind], stored, "Strict")
    stored.default(document)
    shown = resource.conversion.from_stored(copy.deepcopy(document))
    named = {key: value for key, value in shown.items() if value is not None}
    named |= {"kind": resource.kind, "apiVersion": resource.api_version}
    decoding.check_document(named, resource, "Strict")
    back = {"status": {}} | resource.conversion.to_stored(shown)
    assert {k: v for k, v in back.items() if k not in ("kind", "apiVersion")} == {"status": {}} | {
        k: v for k, v in document.items() if k not in ("kind", "apiVersion")
    } | {"status": back["status"]}


@pytest.mark.parametrize("resource", CONVERTED, ids=lambda item: item.api_version)
def test_table_row_is_the_same_in_the_served_and_the_storage_version(resource):
    stored = resource.conversion.stored
    document, _ = decoding.check_document({"metadata": {"name": "x"}} | SEEDS[resource.kind], stored)
    stored.default(document)
    assert resource.table_row(resource.conversion.from_stored(document), 1e9) == stored.table_row(document, 1e9)


async def call(handler, verb, version, name="", document=None, subresource="", **fields):
    body = json.dumps(document).encode() if document is not None else b""
    request = Request(
        verb, "autoscaling", version, "horizontalpodautoscalers", "default", name, subresource, body=body, **fields
    )
    return json.loads((await handler.call(request)).body)


@scenario
async def test_same_hpa_is_served_as_autoscaling_v1_and_v2():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        given = copy.deepcopy(AUTOSCALER)
        given["spec"]["targetCPUUtilizationPercentage"] = 70
        made = await call(handler, "create", "v1", document=given)
        # As kube-apiserver 1.36.2 answered `kubectl autoscale`.
        assert (made["apiVersion"], made["spec"]) == ("autoscaling/v1", given["spec"] | {"minReplicas": 1})
        assert made["status"] == {"currentReplicas": 0, "desiredReplicas": 0}
        newer = await call(handler, "get", "v2", "web")
        assert newer["apiVersion"] == "autoscaling/v2"
        assert newer["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] == 70
        watch = await handler.watch(
            Request("watch", "autoscaling", "v1", "horizontalpodautoscalers", "default", query={"resourceVersion": "0"})
        )
        events = aiter(watch)
        first = await anext(events)
        assert (first.type, json.loads(first.object)["spec"]) == ("ADDED", made["spec"])
        patch = {"spec": {"targetCPUUtilizationPercentage": 60}}
        kind = "application/merge-patch+json"
        patched = await call(handler, "patch", "v1", "web", patch, content_type=kind)
        assert patched["spec"]["targetCPUUtilizationPercentage"] == 60
        second = await anext(events)
        assert json.loads(second.object)["spec"] == patched["spec"]
        await watch.close()
        status = {"metadata": {"name": "web"}, "status": {"currentReplicas": 3, "desiredReplicas": 4}, "spec": {}}
        updated = await call(handler, "update", "v1", "web", status | {"spec": patched["spec"]}, "status")
        assert updated["status"] == status["status"]
        listed = await call(handler, "list", "v1")
        assert listed["apiVersion"] == "autoscaling/v1"
        assert [item["apiVersion"] for item in listed["items"]] == ["autoscaling/v1"]
        bare = await call(handler, "list", "v1", has_bare_items=True)
        assert [item.keys() for item in bare["items"]] == [{"metadata", "spec", "status"}]
        same = await call(handler, "update", "v1", "web", updated)
        assert same["metadata"]["resourceVersion"] == updated["metadata"]["resourceVersion"]
        gone = await call(handler, "delete", "v1", "web")
        assert gone["status"] == "Success"


@pytest.mark.parametrize("text", ["5", "[5]", "{", '{"scaleUp":7}', '[{"type":9}]', "[" * 300])
@pytest.mark.parametrize("name", ["metrics", "behavior", "conditions", "current-metrics"])
def test_malformed_hpa_conversion_annotations_are_rejected_or_ignored(name, text):
    @scenario
    async def attempt():
        async with local_api() as api:
            given = copy.deepcopy(AUTOSCALER)
            given["metadata"]["annotations"] = {f"autoscaling.alpha.kubernetes.io/{name}": text}
            try:
                await call(api.as_user(ADMIN), "create", "v1", document=given)
            except StatusError as error:
                assert error.code in (400, 422)

    attempt()


def test_all_versions_of_a_kind_share_one_storage_prefix():
    for resource in CONVERTED:
        assert resource.storage_prefix == resource.conversion.stored.storage_prefix
    assert HORIZONTALPODAUTOSCALERS_V1 in CONVERTED


@scenario
async def test_hpa_apply_in_v2_removes_the_cpu_target_previously_applied_in_v1():
    async with local_api() as api:

        async def apply(version, **spec):
            document = copy.deepcopy(AUTOSCALER) | {"apiVersion": f"autoscaling/{version}"}
            document["kind"] = "HorizontalPodAutoscaler"
            document["spec"] |= spec
            fields = {"query": {"fieldManager": "a"}, "content_type": APPLY_PATCH}
            return await call(api.as_user(ADMIN), "patch", version, document["metadata"]["name"], document, **fields)

        await apply("v1", targetCPUUtilizationPercentage=33)
        applied = await apply("v2")
        assert applied["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] == 80  # the default
