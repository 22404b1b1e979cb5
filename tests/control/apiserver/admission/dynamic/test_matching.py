"""Which requests a webhook is asked about."""

import json

import pytest

from minik8s.api.request import JSON, Request
from tests.control.apiserver.admission.dynamic.hooks import ANY, CONFIG_MAP, CONFIG_MAPS, install, world
from tests.control.apiserver.admission.dynamic.webhook_server import saying, webhook_server
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.writes.client import Client, refused

SELECTED = [
    ({"objectSelector": {"matchLabels": {"a": "b"}}}, {"a": "b"}, True),
    ({"objectSelector": {"matchLabels": {"a": "b"}}}, {"a": "c"}, False),
    ({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}}}, {}, True),
    ({"namespaceSelector": {"matchExpressions": [{"key": "x", "operator": "Exists"}]}}, {}, False),
    ({"rules": [CONFIG_MAPS | {"scope": "Cluster"}]}, {}, False),
    ({"rules": [CONFIG_MAPS | {"scope": "Namespaced"}]}, {}, True),
    ({"rules": [CONFIG_MAPS | {"operations": ["UPDATE"]}]}, {}, False),
    ({"rules": [CONFIG_MAPS | {"apiVersions": ["v2"]}]}, {}, False),
    ({"rules": [ANY]}, {}, True),
    ({"rules": [ANY | {"resources": ["*/*"]}]}, {}, True),
    ({"rules": [ANY | {"resources": ["configmaps/*"]}]}, {}, True),
    ({"rules": [ANY | {"resources": ["configmaps/status"]}]}, {}, False),
    ({"matchConditions": [{"name": "c", "expression": "object.data.k == 'v'"}]}, {}, True),
    ({"matchConditions": [{"name": "c", "expression": "object.data.k == 'w'"}]}, {}, False),
    (
        {"matchConditions": [{"name": "c", "expression": "request.dryRun || oldObject != null"}]},
        {},
        False,
    ),
    (
        {
            "matchConditions": [
                {"name": "fails", "expression": "object.data.nope == 'w'"},
                {"name": "false", "expression": "request.userInfo.username == 'nobody'"},
            ]
        },
        {},
        False,
    ),
    (
        {"matchConditions": [{"name": "c", "expression": "authorizer.group('').resource('a').check('get').allowed()"}]},
        {},
        True,
    ),
    (
        {"matchConditions": [{"name": "c", "expression": "!authorizer.requestResource.check('delete').allowed()"}]},
        {},
        False,
    ),
]


@pytest.mark.parametrize(("given", "labels", "is_asked"), SELECTED, ids=range(len(SELECTED)))
@scenario
async def test_rules_and_selectors_choose_the_webhooks_to_call(tmp_path, given, labels, is_asked):
    async with local_api() as api, webhook_server(tmp_path) as server:
        server.handlers["/x"] = saying()
        await install(api, "validating", {"clientConfig": server.config("/x"), "rules": [CONFIG_MAPS]} | given)
        await Client(api).create("configmaps", CONFIG_MAP | {"metadata": {"name": "a", "labels": labels}})
        assert bool(server.reviews) is is_asked


@world
async def test_match_condition_evaluation_error_rejects_the_request_with_403(api, client, server):
    conditions = [{"name": "c", "expression": "object.nope == 1"}]
    hook = {"clientConfig": server.config("/x"), "rules": [CONFIG_MAPS], "matchConditions": conditions}
    await install(api, "validating", hook)
    error = await refused(client.create("configmaps", CONFIG_MAP))
    assert error.code == 403
    assert "expression 'object.nope == 1' resulted in error: no such key: nope" in error.message


@world
async def test_equivalent_match_converts_to_the_version_of_the_webhook(api, client, server):
    server.handlers["/v2"] = saying()
    rule = {"apiGroups": ["autoscaling"], "apiVersions": ["v2"], "resources": ["*"], "operations": ["*"]}
    exact = {"clientConfig": server.config("/exact"), "rules": [rule], "matchPolicy": "Exact"}
    await install(api, "validating", {"clientConfig": server.config("/v2"), "rules": [rule]}, exact)
    target = {"kind": "Deployment", "name": "d", "apiVersion": "apps/v1"}
    scaler = {"metadata": {"name": "h"}, "spec": {"maxReplicas": 3, "scaleTargetRef": target}}
    scaler["spec"]["targetCPUUtilizationPercentage"] = 50
    body = json.dumps(scaler).encode()
    await api.as_user(ADMIN).call(
        Request("create", "autoscaling", "v1", "horizontalpodautoscalers", "default", body=body, content_type=JSON)
    )
    (request,) = server.asked("/v2")
    assert server.asked("/exact") == []
    assert (request["kind"]["version"], request["requestKind"]["version"]) == ("v2", "v1")
    assert request["object"]["apiVersion"] == "autoscaling/v2"
    assert request["object"]["spec"]["metrics"][0]["resource"]["name"] == "cpu"


@world
async def test_webhooks_are_not_called_for_webhook_configuration_objects(api, client, server):
    server.handlers["/x"] = saying(allowed=False)
    await install(api, "validating", {"clientConfig": server.config("/x"), "rules": [ANY]})
    await install(api, "mutating", {"clientConfig": server.config("/x"), "rules": [ANY]})
    assert server.reviews == []
    group = "admissionregistration.k8s.io"
    for kind in ("validating", "mutating"):
        await api.as_user(ADMIN).call(Request("delete", group, "v1", f"{kind}webhookconfigurations", name="hooks"))
        await api.reader.wait_until_current()
    await client.create("configmaps", CONFIG_MAP)
