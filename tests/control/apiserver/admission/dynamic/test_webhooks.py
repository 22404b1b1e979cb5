"""Webhooks, asked over real TLS: in which order, and what becomes of what they say or fail to say."""

import asyncio
import base64
import json

import pytest
from aiohttp import web

from minik8s.api.request import Request
from minik8s.control.apiserver.admission.dynamic import review
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.request.deadline import REQUEST_DEADLINE_S
from tests.control.apiserver.admission.dynamic.hooks import CONFIG_MAP, CONFIG_MAPS, PODS, fails_within, install, world
from tests.control.apiserver.admission.dynamic.webhook_server import answer, saying, webhook_server
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.writes.client import POD, Client, refused


@world
async def test_validating_webhook_denial_rejects_the_request_with_its_code_and_message(api, client, server):
    server.handlers["/no"] = saying(allowed=False, status={"message": "not today", "code": 403, "reason": "Forbidden"})
    await install(api, "validating", {"clientConfig": server.config("/no"), "rules": [CONFIG_MAPS]})
    error = await refused(client.create("configmaps", CONFIG_MAP))
    assert (error.code, error.reason) == (403, "Forbidden")
    assert error.message == 'admission webhook "h0.example.com" denied the request: not today'
    await client.create("secrets", {"metadata": {"name": "a"}})
    assert len(server.reviews) == 1


@pytest.mark.parametrize(
    ("status", "code", "message"),
    [
        (None, 400, "without explanation"),
        ({"reason": "Because"}, 400, ": Because"),
        ({"code": 200, "message": "x"}, 400, ": x"),
        ({"code": 422, "message": "y"}, 422, ": y"),
    ],
)
def test_denial_messages_match_upstream(status, code, message):
    error = review.webhook_denial_error("w.example.com", status)
    assert error.code == code
    assert error.message.endswith(message)
    assert error.status()["status"] == "Failure"


@world
async def test_mutating_webhooks_are_asked_in_order_and_see_each_others_changes(api, client, server):
    async def append(request):
        value = request["object"]["data"]["k"] + "!"
        return answer(request, patch=[{"op": "replace", "path": "/data/k", "value": value}])

    server.handlers |= {"/a": append, "/b": append}
    hooks = [{"clientConfig": server.config(path), "rules": [CONFIG_MAPS]} for path in ("/a", "/b")]
    await install(api, "mutating", hooks[1], name="z-second")
    await install(api, "mutating", hooks[0], name="a-first")
    made = await client.create("configmaps", CONFIG_MAP)
    assert made["data"] == {"k": "v!!"}
    assert [path for path, _ in server.reviews] == ["/a", "/b"]
    assert (await client.call("get", "configmaps", "a"))["data"] == {"k": "v!!"}


@world
async def test_webhook_is_reinvoked_after_later_changes(api, client, server):
    async def count(request):
        return answer(request, patch=[])

    label = [{"op": "add", "path": "/metadata/labels", "value": {"by": "b"}}]
    server.handlers |= {"/a": count, "/b": saying(patch=label), "/c": count}
    await install(
        api,
        "mutating",
        {"clientConfig": server.config("/a"), "rules": [CONFIG_MAPS], "reinvocationPolicy": "IfNeeded"},
        {"clientConfig": server.config("/b"), "rules": [CONFIG_MAPS], "reinvocationPolicy": "IfNeeded"},
        {"clientConfig": server.config("/c"), "rules": [CONFIG_MAPS], "reinvocationPolicy": "IfNeeded"},
    )
    await client.create("configmaps", CONFIG_MAP)
    assert [path for path, _ in server.reviews] == ["/a", "/b", "/c", "/a"]
    assert server.asked("/a")[1]["object"]["metadata"]["labels"] == {"by": "b"}


@world
async def test_defaulting_and_built_in_plugins_run_again_after_a_webhook_mutation(api, client, server):
    sidecar = [{"op": "add", "path": "/spec/containers/-", "value": {"name": "side", "image": "s"}}]
    server.handlers["/side"] = saying(patch=sidecar)
    limits = {"type": "Container", "default": {"cpu": "1"}, "defaultRequest": {"cpu": "1"}}
    await client.create("limitranges", {"metadata": {"name": "l"}, "spec": {"limits": [limits]}})
    await install(api, "mutating", {"clientConfig": server.config("/side"), "rules": [PODS]})
    made = await client.create("pods", POD)
    assert [each["name"] for each in made["spec"]["containers"]] == ["c", "side"]
    assert made["spec"]["containers"][1]["terminationMessagePath"] == "/dev/termination-log"  # defaults too
    assert made["spec"]["containers"][1]["resources"]["limits"] == {"cpu": "1"}


@world
async def test_invalid_patch_from_a_mutating_webhook_fails_the_request(api, client, server):
    server.handlers["/bad"] = saying(patch=[{"op": "replace", "path": "/spec/containers/0/name", "value": "No Name"}])
    server.handlers["/odd"] = saying(patch=[{"op": "add", "path": "/spec/containers/0/ports", "value": 7}])
    server.handlers["/gone"] = saying(patch=[{"op": "remove", "path": "/spec/nope"}])
    for path, code in (("/bad", 422), ("/odd", 500), ("/gone", 500)):
        name = f"x{path[1:]}"
        await install(api, "mutating", {"clientConfig": server.config(path), "rules": [PODS]}, name=name)
        error = await refused(client.create("pods", POD))
        assert error.code == code, error.message
        await api.as_user(ADMIN).call(
            Request("delete", "admissionregistration.k8s.io", "v1", "mutatingwebhookconfigurations", name=name)
        )
        await api.reader.wait_until_current()


@world
async def test_warnings_and_annotations_are_passed_on_even_with_a_refusal(api, client, server):
    server.handlers["/warn"] = saying(warnings=["careful"], auditAnnotations={"key": "value"})
    server.handlers["/no"] = saying(allowed=False)
    await install(api, "mutating", {"clientConfig": server.config("/warn"), "rules": [CONFIG_MAPS]})
    await client.create("configmaps", CONFIG_MAP)
    assert client.response.warnings == ("careful",)
    body = json.dumps(CONFIG_MAP | {"metadata": {"name": "b"}}).encode()
    request = Request("create", "", "v1", "configmaps", "default", body=body)
    await api.as_user(ADMIN).call(request)
    assert request.annotations["h0.example.com/key"] == "value"
    said = json.loads(request.annotations["mutation.webhook.admission.k8s.io/round_0_index_0"])
    assert said == {"configuration": "hooks", "webhook": "h0.example.com", "mutated": False}
    await install(api, "validating", {"clientConfig": server.config("/no"), "rules": [CONFIG_MAPS]})
    error = await refused(client.create("configmaps", CONFIG_MAP | {"metadata": {"name": "c"}}))
    assert error.warnings == ("careful",)


async def _slow(request):
    await asyncio.sleep(30)


async def _text(request):
    return web.Response(text="<html>")


async def _missing(request):
    return web.Response(status=404)


async def _elsewhere(request):
    raise web.HTTPFound("https://127.0.0.1:1/")


async def _huge(request):
    return web.Response(body=b'{"x": "' + b"x" * (4 * 1024 * 1024) + b'"}')


async def _stranger(request):
    return answer({"uid": "another"})


async def _nothing(request):
    return web.json_response({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1"})


async def _old(request):
    body = {"uid": request["uid"], "allowed": True}
    return web.json_response({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1beta1", "response": body})


async def _untyped(request):
    body = {"uid": request["uid"], "allowed": True, "patch": base64.b64encode(b"[]").decode()}
    return web.json_response({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "response": body})


async def _cut(request):
    response = web.Response(body=b"x", headers={"Connection": "close"})
    response.force_close()
    return response


GARBAGE = {
    "slow": (_slow, "context deadline exceeded"),
    "text": (_text, "failed to call webhook: couldn't get version/kind"),
    "error": (
        fails_within,
        'an error on the server ("boom") has prevented the request from succeeding',
    ),
    "missing": (_missing, "failed to call webhook: the server could not find the requested resource"),
    "redirect": (_elsewhere, "has prevented the request from succeeding"),
    "huge": (_huge, "is larger than"),
    "stranger": (_stranger, 'got "another"'),
    "nothing": (_nothing, "received invalid webhook response: webhook response was absent"),
    "old": (_old, "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got"),
    "untyped": (_untyped, "webhook returned response.patch but not response.patchType"),
    "cut": (_cut, "couldn't get version/kind"),
}


@pytest.mark.long
@pytest.mark.parametrize("how", GARBAGE)
@scenario
async def test_failing_webhook_follows_its_failure_policy(tmp_path, how):
    handler, message = GARBAGE[how]
    async with local_api() as api, webhook_server(tmp_path) as server:
        client = Client(api)
        server.handlers["/x"] = handler
        hook = {"clientConfig": server.config("/x"), "rules": [CONFIG_MAPS], "timeoutSeconds": 1}
        await install(api, "mutating", hook)
        error = await refused(client.create("configmaps", CONFIG_MAP))
        assert (error.code, error.reason) == (500, "InternalError")
        assert error.message.startswith('Internal error occurred: failed calling webhook "h0.example.com": ')
        assert message in error.message
        await _relax(api, "mutating")
        body = json.dumps(CONFIG_MAP).encode()
        request = Request("create", "", "v1", "configmaps", "default", body=body)
        await api.as_user(ADMIN).call(request)
        name = "failed-open.mutation.webhook.admission.k8s.io/round_0_index_0"
        assert request.annotations[name] == "h0.example.com"


async def _relax(api, kind):
    """Let failures of the webhook pass."""
    plural = f"{kind}webhookconfigurations"
    operation = [{"op": "replace", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}]
    await api.as_user(ADMIN).call(
        Request(
            "patch",
            "admissionregistration.k8s.io",
            "v1",
            plural,
            name="hooks",
            body=json.dumps(operation).encode(),
            content_type="application/json-patch+json",
        )
    )
    resource = api.find_resource("admissionregistration.k8s.io", "v1", plural)
    await api.reader.list(resource, Request("list", "admissionregistration.k8s.io", "v1", plural))


@world
async def test_a_webhook_may_refuse_a_deletion(api, client, server):
    server.handlers["/x"] = saying(allowed=False)
    rule = CONFIG_MAPS | {"operations": ["DELETE"]}
    await install(api, "validating", {"clientConfig": server.config("/x"), "rules": [rule]})
    await client.create("configmaps", CONFIG_MAP)
    error = await refused(client.call("delete", "configmaps", "a"))
    assert "denied the request" in error.message
    await client.call("get", "configmaps", "a")


@scenario
async def test_webhooks_backed_by_simulated_pods_are_skipped(tmp_path):
    service = {"metadata": {"name": "guard"}, "spec": {"selector": {"app": "guard"}, "ports": [{"port": 443}]}}
    hook = {"clientConfig": {"service": {"namespace": "default", "name": "guard"}}, "rules": [CONFIG_MAPS]}
    for has_running_pods in (True, False):
        async with local_api(config=CoreConfig(has_running_pods=has_running_pods)) as api:
            client = Client(api)
            await client.create("services", service)
            await install(api, "validating", hook)
            if has_running_pods:
                assert "no endpoints available" in (await refused(client.create("configmaps", CONFIG_MAP))).message
                continue
            made = await api.as_user(ADMIN).call(
                Request("create", "", "v1", "configmaps", namespace="default", body=json.dumps(CONFIG_MAP).encode())
            )
            assert 'webhook "h0.example.com" is not called' in made.warnings[0]


@world
async def test_audit_annotations_have_the_patch_of_a_webhook(api, client, server):
    patch = [{"op": "add", "path": "/data/more", "value": "1"}]
    server.handlers["/add"] = saying(patch=patch)
    await install(api, "mutating", {"clientConfig": server.config("/add"), "rules": [CONFIG_MAPS]})
    await client.create("configmaps", CONFIG_MAP)
    annotation = json.loads(client.request.annotations["patch.webhook.admission.k8s.io/round_0_index_0"])
    assert annotation == {
        "configuration": "hooks",
        "webhook": "h0.example.com",
        "patch": patch,
        "patchType": "JSONPatch",
    }


@world
async def test_webhook_is_told_no_more_time_than_the_request_has_left(api, client, server):
    untrusted = server.config("/", caBundle="")  # The error of the handshake shows the URL.
    await install(api, "validating", {"clientConfig": untrusted, "rules": [CONFIG_MAPS], "timeoutSeconds": 30})
    REQUEST_DEADLINE_S.set(asyncio.get_running_loop().time() + 20)
    error = await refused(client.create("configmaps", CONFIG_MAP))
    assert "?timeout=" in error.message
    assert "?timeout=30s" not in error.message
