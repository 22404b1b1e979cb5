"""What webhooks are shown, and what is made of their answers."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from minik8s.api.request import MERGE_PATCH, Request
from minik8s.control.apiserver.admission.dynamic import review
from minik8s.control.apiserver.core import CoreConfig
from tests.control.apiserver.admission.dynamic.hooks import ANY, CONFIG_MAP, CONFIG_MAPS, install, world
from tests.control.apiserver.admission.dynamic.webhook_server import saying, webhook_server
from tests.control.apiserver.extensions import samples
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.writes.client import DEPLOYMENT, POD, Client, refused
from tests.helpers.waiting import until

BINDING = {"metadata": {"name": "a"}, "target": {"name": "n1"}}


@world
async def test_webhook_receives_the_whole_request(api, client, server):
    server.handlers["/see"] = saying()
    await install(api, "validating", {"clientConfig": server.config("/see"), "rules": [CONFIG_MAPS]})
    await client.create("configmaps", CONFIG_MAP, fieldManager="me")
    await client.patch("configmaps", "a", {"data": {"k": "w"}})
    await client.call("delete", "configmaps", "a")
    create, update, delete = server.asked("/see")
    kind, resource = ({"group": "", "version": "v1", "kind": "ConfigMap"}, {"group": "", "version": "v1"})
    assert create["kind"] == create["requestKind"] == kind
    assert create["resource"] == resource | {"resource": "configmaps"}
    assert (create["operation"], create["name"], create["namespace"]) == ("CREATE", "a", "default")
    assert create["userInfo"]["username"] == "kubernetes-admin"
    assert create["object"]["data"] == {"k": "v"}
    assert create["object"]["kind"] == "ConfigMap"
    assert create["oldObject"] is None
    assert create["dryRun"] is False
    assert create["options"] == {"kind": "CreateOptions", "apiVersion": "meta.k8s.io/v1", "fieldManager": "me"}
    assert update["operation"] == "UPDATE"
    assert (update["oldObject"]["data"], update["object"]["data"]) == ({"k": "v"}, {"k": "w"})
    assert update["options"]["kind"] == "UpdateOptions"
    assert delete["operation"] == "DELETE"
    assert delete["object"] is None
    assert delete["oldObject"]["data"] == {"k": "w"}


@world
async def test_scale_and_binding_requests_send_the_subresource_object_to_the_webhook(api, client, server):
    double = [{"op": "replace", "path": "/spec/replicas", "value": 4}]
    server.handlers |= {"/scale": saying(patch=double), "/bind": saying()}
    rules = [ANY | {"resources": ["deployments/scale"]}]
    await install(api, "mutating", {"clientConfig": server.config("/scale"), "rules": rules})
    rules = [ANY | {"resources": ["pods/binding"]}]
    await install(api, "validating", {"clientConfig": server.config("/bind"), "rules": rules})
    await client.create("deployments", DEPLOYMENT)
    scaled = await client.patch("deployments", "a", {"spec": {"replicas": 2}}, sub="scale")
    assert scaled["spec"]["replicas"] == 4
    assert (await client.call("get", "deployments", "a"))["spec"]["replicas"] == 4
    (request,) = server.asked("/scale")
    assert (request["kind"]["kind"], request["subResource"]) == ("Scale", "scale")
    assert (request["object"]["spec"], request["oldObject"]["spec"]) == ({"replicas": 2}, {"replicas": 1})
    await client.create("pods", POD)
    await client.call("create", "pods", "a", BINDING, sub="binding")
    (request,) = server.asked("/bind")
    assert request["object"]["target"] == {"name": "n1"}


@world
async def test_evictions_are_reviewed_as_evictions(api, client, server):
    server.handlers["/evict"] = saying(allowed=False)
    rules = [ANY | {"resources": ["pods/eviction"]}]
    await install(api, "validating", {"clientConfig": server.config("/evict"), "rules": rules})
    await client.create("pods", POD)
    eviction = {"kind": "Eviction", "apiVersion": "policy/v1", "metadata": {"name": "a", "namespace": "default"}}
    error = await refused(client.call("create", "pods", "a", eviction, sub="eviction"))
    assert "denied the request" in error.message
    (request,) = server.asked("/evict")
    assert request["kind"] == {"group": "policy", "version": "v1", "kind": "Eviction"}
    assert (request["operation"], request["object"]["metadata"]["name"]) == ("CREATE", "a")


@world
async def test_proxied_requests_are_reviewed(api, client, server):
    server.handlers["/x"] = saying(allowed=False)
    rule = ANY | {"resources": ["services/proxy"], "operations": ["CONNECT"]}
    await install(api, "validating", {"clientConfig": server.config("/x"), "rules": [rule]})
    request = Request("get", "", "v1", "services", "default", "https:web:443", "proxy")
    options = {"kind": "ServiceProxyOptions", "apiVersion": "v1", "path": "/healthz"}
    error = await refused(api.as_user(ADMIN).admit_connect(request, options))
    assert "denied the request" in error.message
    (asked,) = server.asked("/x")
    assert (asked["operation"], asked["subResource"], asked["object"]) == ("CONNECT", "proxy", options)
    assert asked["kind"] == {"group": "", "version": "v1", "kind": "ServiceProxyOptions"}
    assert asked["options"] is None
    await api.as_user(ADMIN).admit_connect(
        replace(request, resource="pods", name="a"), options | {"kind": "PodProxyOptions"}
    )
    assert len(server.asked("/x")) == 1  # The rule names only Services.


@pytest.mark.parametrize("kind", ["mutating", "validating"])
@pytest.mark.parametrize(
    ("side_effects", "is_asked"), [("None", True), ("NoneOnDryRun", True), ("Some", False), ("Unknown", False)]
)
@scenario
async def test_dry_runs_reach_only_webhooks_without_side_effects_and_are_marked(tmp_path, kind, side_effects, is_asked):
    # Only v1beta1 accepts webhooks with side effects.
    async with local_api(config=CoreConfig(kubernetes_release=20)) as api, webhook_server(tmp_path) as server:
        server.handlers["/x"] = saying()
        webhook = {"clientConfig": server.config("/x"), "rules": [CONFIG_MAPS], "sideEffects": side_effects}
        await install(api, kind, webhook, version="v1beta1")
        client = Client(api)

        if is_asked:
            await client.create("configmaps", CONFIG_MAP, dryRun="All")
            (request,) = server.asked("/x")
            assert (request["dryRun"], request["options"]["dryRun"]) == (True, ["All"])
        else:
            error = await refused(client.create("configmaps", CONFIG_MAP, dryRun="All"))
            assert (error.code, error.message) == (400, 'admission webhook "h0.example.com" does not support dry run')
            assert server.asked("/x") == []

        await client.create("configmaps", CONFIG_MAP)
        assert server.asked("/x")[-1]["dryRun"] is False


@settings(max_examples=300, deadline=None)
@given(
    st.one_of(
        st.binary(max_size=80),
        st.fixed_dictionaries(
            {},
            optional={
                "apiVersion": st.sampled_from(["admission.k8s.io/v1", "", 1]),
                "kind": st.sampled_from(["AdmissionReview", None]),
                "response": st.fixed_dictionaries(
                    {},
                    optional={
                        "uid": st.sampled_from(["u", 7]),
                        "allowed": st.sampled_from([True, False, "yes", None]),
                        "status": st.sampled_from(
                            [{}, [], {"code": "x", "message": 1}, {"details": 7}, {"details": {"causes": [1]}}, None]
                        ),
                        "patch": st.sampled_from(["W10=", "!", "e30=", "W1tdXQ==", 7, ""]),
                        "patchType": st.sampled_from(["JSONPatch", "Merge", ""]),
                        "warnings": st.sampled_from([["a"], "a", [1], None]),
                        "auditAnnotations": st.sampled_from([{"a": "b"}, {"a": 1}, []]),
                    },
                ),
            },
        ).map(lambda document: json.dumps(document).encode()),
    )
)
def test_any_webhook_response_is_parsed_or_rejected(body):
    try:
        said = review.decode_review_response(body, "u", "v1", is_mutating=True)
    except review.InvalidResponse:
        return
    assert review.webhook_denial_error("x.example.com", said.status).code >= 400
    assert said.patch is None or isinstance(said.patch, list)


@world
async def test_a_webhook_sees_the_namespace_of_an_eviction_and_can_change_its_options(api, client, server):
    server.handlers["/x"] = saying(patch=[{"op": "add", "path": "/deleteOptions", "value": {"gracePeriodSeconds": 0}}])
    await install(
        api, "mutating", {"clientConfig": server.config("/x"), "rules": [ANY | {"resources": ["pods/eviction"]}]}
    )
    await client.create("pods", POD | {"spec": POD["spec"] | {"nodeName": "n1"}})
    await client.call("create", "pods", "a", {"metadata": {"name": "a"}}, sub="eviction")
    assert server.asked("/x")[0]["object"]["metadata"] == {"name": "a", "namespace": "default"}
    assert (await refused(client.call("get", "pods", "a"))).code == 404


@world
async def test_a_webhook_can_change_the_scale_of_a_custom_object(api, client, server):
    admin = api.as_user(ADMIN)
    scale = {"specReplicasPath": ".spec.count", "statusReplicasPath": ".status.replicas"}
    await samples.call(
        admin, "create", samples.CRDS, document=samples.definition(samples.version(subresources={"scale": scale}))
    )
    await until(lambda: api.served.find(*samples.GADGETS))
    await samples.call(admin, "create", samples.GADGETS, namespace="default", document=samples.gadget("g", count=1))
    server.handlers["/x"] = saying(patch=[{"op": "replace", "path": "/spec/replicas", "value": 4}])
    await install(api, "mutating", {"clientConfig": server.config("/x"), "rules": [ANY | {"resources": ["*/scale"]}]})
    place = (*samples.GADGETS, "default", "g")
    await admin.call(Request("patch", *place, "scale", body=b'{"spec":{"replicas":2}}', content_type=MERGE_PATCH))
    assert json.loads((await admin.call(Request("get", *place))).body)["spec"]["count"] == 4


@world
async def test_the_deletions_of_a_collection_have_no_name_and_the_options_of_the_query(api, client, server):
    await client.create("configmaps", CONFIG_MAP)
    server.handlers["/x"] = saying()
    await install(api, "validating", {"clientConfig": server.config("/x"), "rules": [CONFIG_MAPS]})
    await client.call("deletecollection", "configmaps", dryRun="All")
    (request,) = server.asked("/x")
    assert (request.get("name"), request["oldObject"]["metadata"]["name"]) == (None, "a")
    assert request["options"]["dryRun"] == ["All"]


@world
async def test_dry_run_in_the_body_of_an_eviction_is_not_marked_for_webhooks(api, client, server):
    server.handlers["/x"] = saying()
    rules = [ANY | {"resources": ["pods/eviction"]}]
    await install(api, "validating", {"clientConfig": server.config("/x"), "rules": rules})
    await client.create("pods", POD)
    eviction = {"metadata": {"name": "a"}, "deleteOptions": {"dryRun": ["All"]}}
    await client.call("create", "pods", "a", eviction, sub="eviction")
    (request,) = server.asked("/x")
    assert (request["dryRun"], request["object"]["deleteOptions"]["dryRun"]) == (False, ["All"])
    await client.call("get", "pods", "a")
