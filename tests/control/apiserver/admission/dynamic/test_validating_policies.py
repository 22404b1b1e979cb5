"""ValidatingAdmissionPolicies: when they hold, what they see, what they say."""

import json

import pytest

from minik8s.api.request import Request
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.request.users import SERVER, User
from tests.control.apiserver.admission.dynamic.validating_policies import (
    CONFIG_MAP,
    CONFIG_MAPS,
    DEPLOYMENTS,
    GROUP,
    install,
    policy,
    put,
)
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.writes.client import DEPLOYMENT, Client, refused


def world(test):
    @scenario
    async def run():
        async with local_api() as api:
            await test(api, Client(api))

    run.__name__ = test.__name__
    return run


@world
async def test_failed_validation_is_denied_with_upstream_messages(api, client):
    await install(api, policy("object.spec.replicas <= 5", rules=[DEPLOYMENTS]))
    await client.create("deployments", DEPLOYMENT)
    error = await refused(client.patch("deployments", "a", {"spec": {"replicas": 6}}))
    message = (
        "ValidatingAdmissionPolicy 'p' with binding 'b' denied request: failed expression: object.spec.replicas <= 5"
    )
    assert (error.code, error.reason) == (422, "Invalid")
    assert error.message == f'deployments.apps "a" is forbidden: {message}'
    assert error.status()["details"]["causes"] == [{"message": message}]


CHECK = "authorizer.group('').resource('pods').check('list').allowed()"
OUT_OF_BUDGET = "denied request: validation failed due to running out of cost budget"

# (policy, whether the ConfigMap is refused, part of the message)
HELD = {
    "true": (policy("object.data.k == 'v'"), ""),
    "false": (policy("object.data.k == 'w'"), "failed expression: object.data.k == 'w'"),
    "second": (policy("true", "object.data.k == 'w'"), "failed expression: object.data.k == 'w'"),
    "message": (policy({"expression": "false", "message": "no way"}), "denied request: no way"),
    "said": (
        policy({"expression": "false", "message": "no", "messageExpression": "'n is ' + object.data.n"}),
        "denied request: n is 7",
    ),
    "said badly": (
        policy({"expression": "false", "message": "no", "messageExpression": "string(object.data.nope)"}),
        "denied request: no",
    ),
    "said nothing": (
        policy({"expression": "false", "message": "no", "messageExpression": "''"}),
        "denied request: no",
    ),
    "error": (
        policy("object.data.nope == ''"),
        "expression 'object.data.nope == ''' resulted in error: no such key: nope",
    ),
    "forgiven": (policy("object.data.nope == ''", failurePolicy="Ignore"), ""),
    "created": (policy("request.operation == 'CREATE' && oldObject == null && request.namespace == 'default'"), ""),
    "namespace": (policy("namespaceObject.metadata.name == 'default'"), ""),
    "user": (policy("request.userInfo.username == 'kubernetes-admin'"), ""),
    "variables": (
        policy(
            "variables.n == 7 && variables.twice == 14",
            variables=[
                {"name": "n", "expression": "int(object.data.n)"},
                {"name": "twice", "expression": "variables.n * 2"},
            ],
        ),
        "",
    ),
    "bad variable": (
        policy("variables.n == 7", variables=[{"name": "n", "expression": "int(object.data.k)"}]),
        'composited variable "n" fails to evaluate',
    ),
    "unused variable": (policy("true", variables=[{"name": "n", "expression": "1 / 0"}]), ""),
    "condition": (policy("false", matchConditions=[{"name": "c", "expression": "object.data.k == 'w'"}]), ""),
    "bad condition": (
        policy("true", matchConditions=[{"name": "c", "expression": "object.data.nope == 'w'"}]),
        "resulted in error: no such key: nope",
    ),
    "authorizer": (policy("authorizer.group('').resource('pods').namespace('x').check('list').allowed()"), ""),
    "authorizer of others": (
        policy("authorizer.serviceAccount('a', 'b').path('/x').check('get').allowed()"),
        "failed expression",
    ),
    "two checks": (policy(f"{CHECK} && {CHECK.replace('list', 'get')}"), ""),
    "three checks": (policy(f"{CHECK} && {CHECK} && {CHECK}"), "actual cost limit exceeded"),
    "checks within the budget": (policy(*[CHECK] * 28), ""),
    "checks beyond the budget": (policy(*[CHECK] * 29), OUT_OF_BUDGET),
    "conditions beyond their budget": (
        policy("true", matchConditions=[{"name": f"c{index}", "expression": CHECK} for index in range(8)]),
        OUT_OF_BUDGET,
    ),
    "bad annotation": (
        policy("true", auditAnnotations=[{"key": "k", "valueExpression": "string(object.data.nope)"}]),
        "expression 'string(object.data.nope)' resulted in error: no such key: nope",
    ),
    "request resource": (policy("authorizer.requestResource.check('custom').allowed()"), ""),
    "excluded": (
        policy("false", matchConstraints={"resourceRules": [CONFIG_MAPS], "excludeResourceRules": [CONFIG_MAPS]}),
        "",
    ),
    "by name": (policy("false", rules=[CONFIG_MAPS | {"resourceNames": ["b"]}]), ""),
    "expensive": (
        policy("lists.range(2000).all(x, lists.range(2000).all(y, x + y >= 0))"),
        "actual cost limit exceeded",
    ),
}


@pytest.mark.parametrize("case", HELD)
@scenario
async def test_policies_allow_and_deny_requests(case):
    definition, message = HELD[case]
    async with local_api() as api:
        await install(api, definition)
        if not message:
            await Client(api).create("configmaps", CONFIG_MAP)
        else:
            assert message in (await refused(Client(api).create("configmaps", CONFIG_MAP))).message


@pytest.mark.parametrize(("reason", "code"), [("Forbidden", 403), ("RequestEntityTooLarge", 413)])
@scenario
async def test_validation_reason_sets_the_status_code_of_the_denial(reason, code):
    async with local_api() as api:
        await install(api, policy({"expression": "false", "reason": reason}))
        error = await refused(Client(api).create("configmaps", CONFIG_MAP))
        assert (error.code, error.reason) == (code, reason)


@world
async def test_updates_and_deletions_see_the_old_object(api, client):
    await install(api, policy("oldObject == null || object == null || object.data.k == oldObject.data.k"))
    await client.create("configmaps", CONFIG_MAP)
    await refused(client.patch("configmaps", "a", {"data": {"k": "w"}}))
    await client.patch("configmaps", "a", {"data": {"z": "w"}})
    await client.call("delete", "configmaps", "a")


@world
async def test_warn_and_audit_actions_add_a_warning_and_audit_annotations(api, client):
    definition = policy("false", auditAnnotations=[{"key": "who", "valueExpression": "string(object.metadata.name)"}])
    await install(api, definition, validationActions=["Warn", "Audit"])
    body = json.dumps(CONFIG_MAP).encode()
    request = Request("create", "", "v1", "configmaps", "default", body=body)
    response = await api.as_user(ADMIN).call(request)
    assert response.warnings == (
        "Validation failed for ValidatingAdmissionPolicy 'p' with binding 'b': failed expression: false",
    )
    assert request.annotations["p/who"] == "a"
    (failure,) = json.loads(request.annotations["validation.policy.admission.k8s.io/validation_failure"])
    assert failure == {
        "message": "failed expression: false",
        "policy": "p",
        "binding": "b",
        "expressionIndex": 0,
        "validationActions": ["Warn", "Audit"],
    }


@scenario
async def test_the_plugin_can_be_switched_off():
    async with local_api(config=CoreConfig(admission=AdmissionConfig(disabled=["ValidatingAdmissionPolicy"]))) as api:
        await install(api, policy("false"))
        await Client(api).create("configmaps", CONFIG_MAP)


@world
async def test_a_policy_without_a_binding_does_nothing(api, client):
    await put(api, "validatingadmissionpolicies", policy("false"))
    await client.create("configmaps", CONFIG_MAP)


@world
async def test_binding_namespace_selector_limits_where_the_policy_applies(api, client):
    await client.create("namespaces", {"metadata": {"name": "strict", "labels": {"env": "prod"}}})
    await install(api, policy("false"), matchResources={"namespaceSelector": {"matchLabels": {"env": "prod"}}})
    await client.create("configmaps", CONFIG_MAP)
    await refused(client.create("configmaps", CONFIG_MAP, namespace="strict"))


PARAMETERS = {
    "named": ({"name": "limits", "namespace": "default"}, "failed expression"),
    "named in the object's namespace": ({"name": "limits"}, "failed expression"),
    "selected": ({"selector": {"matchLabels": {"of": "limits"}}}, "failed expression"),
    "all": ({"selector": {}}, "failed expression"),
    "missing": ({"name": "nope"}, "no params found for policy binding with `Deny` parameterNotFoundAction"),
    "missing, allowed": ({"name": "nope", "parameterNotFoundAction": "Allow"}, ""),
    "none selected": ({"selector": {"matchLabels": {"of": "x"}}, "parameterNotFoundAction": "Allow"}, ""),
}


@pytest.mark.parametrize("case", PARAMETERS)
@scenario
async def test_policies_use_their_parameters(case):
    reference, message = PARAMETERS[case]
    async with local_api() as api:
        client = Client(api)
        labels = {"of": "limits"}
        await client.create("configmaps", {"metadata": {"name": "limits", "labels": labels}, "data": {"max": "5"}})
        definition = policy(
            "int(object.data.n) <= int(params.data.max)", paramKind={"apiVersion": "v1", "kind": "ConfigMap"}
        )
        await install(api, definition, paramRef={"parameterNotFoundAction": "Deny"} | reference)
        if message:
            assert message in (await refused(client.create("configmaps", CONFIG_MAP))).message
        else:
            await client.create("configmaps", CONFIG_MAP)


@pytest.mark.parametrize("reference", [None, {"name": "a", "parameterNotFoundAction": "Allow"}])
@scenario
async def test_unknown_parameter_kind_is_reported(reference):
    definition = policy("params == null", paramKind={"apiVersion": "x.example.com/v1", "kind": "Limit"})
    async with local_api() as api:
        await install(api, definition, paramRef=reference)
        error = await refused(Client(api).create("configmaps", CONFIG_MAP))
    assert error.message.endswith(
        "ValidatingAdmissionPolicy 'p' denied request: failed to configure policy: "
        "failed to find resource referenced by paramKind: 'x.example.com/v1, Kind=Limit'"
    )


@world
async def test_policies_do_not_apply_to_admission_policies_and_their_bindings(api, client):
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "operations": ["*"]}
    await install(api, policy("false", rules=[rule]))
    for plural, name in (("validatingadmissionpolicybindings", "b"), ("validatingadmissionpolicies", "p")):
        await api.as_user(ADMIN).call(Request("delete", GROUP, "v1", plural, name=name))
        await api.reader.wait_until_current()
    await client.create("configmaps", CONFIG_MAP)


@world
async def test_authorizer_variable_checks_the_requesting_user(api, client):
    check = "authorizer.group('').resource('secrets').namespace('kube-system').check('get')"
    rule = {"expression": f"{check}.allowed()", "messageExpression": "'no: ' + variables.why"}
    await install(api, policy(rule, variables=[{"name": "why", "expression": f"{check}.reason()"}]))
    await client.create("configmaps", CONFIG_MAP)
    group = "rbac.authorization.k8s.io"
    for plural, document in (
        (
            "roles",
            {"metadata": {"name": "r"}, "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]},
        ),
        (
            "rolebindings",
            {
                "metadata": {"name": "r"},
                "roleRef": {"apiGroup": group, "kind": "Role", "name": "r"},
                "subjects": [{"apiGroup": group, "kind": "User", "name": "ann"}],
            },
        ),
    ):
        body = json.dumps(document).encode()
        await api.as_user(ADMIN).call(Request("create", group, "v1", plural, "default", body=body))
        await api.reader.list(api.find_resource(group, "v1", plural), Request("list", group, "v1", plural))
    ann = Client(api, User("ann", ("system:authenticated",)))
    error = await refused(ann.create("configmaps", CONFIG_MAP | {"metadata": {"name": "z"}}))
    assert "denied request: no:" in error.message


ERRORS = {
    "syntax": (
        policy("object.x =="),
        "spec.validations[0].expression",
        'Invalid value: "object.x ==": compilation failed: ERROR: <input>:1:12: Syntax error:',
    ),
    "type": (policy("1 + 1"), "spec.validations[0].expression", "must evaluate to bool but got int"),
    "name": (policy("objekt.x"), "spec.validations[0].expression", "undeclared reference to 'objekt'"),
    "variable": (policy("variables.x == 1"), "spec.validations[0].expression", "undeclared reference to 'variables'"),
    "parameter": (policy("params.x == 1"), "spec.validations[0].expression", "undeclared reference to 'params'"),
    "request": (policy("request.nope == 1"), "spec.validations[0].expression", "undefined field 'nope'"),
    "who may": (
        policy({"expression": "true", "messageExpression": "authorizer.path('/x').check('get').reason()"}),
        "spec.validations[0].messageExpression",
        "undeclared reference to 'authorizer'",
    ),
    "order": (
        policy("true", variables=[{"name": "a", "expression": "variables.b"}, {"name": "b", "expression": "1"}]),
        "spec.variables[0].expression",
        "undefined field 'b'",
    ),
    "message": (
        policy({"expression": "true", "messageExpression": "1"}),
        "spec.validations[0].messageExpression",
        "must evaluate to string",
    ),
    "condition": (
        policy("true", matchConditions=[{"name": "c", "expression": "'a'"}]),
        "spec.matchConditions[0].expression",
        "must evaluate to bool",
    ),
    "audit": (
        policy("true", auditAnnotations=[{"key": "k", "valueExpression": "1"}]),
        "spec.auditAnnotations[0].valueExpression",
        "must evaluate to one of [string null_type] but got int",
    ),
}


@pytest.mark.parametrize("case", ERRORS)
@scenario
async def test_invalid_validating_admission_policy_is_rejected_on_write(case):
    definition, path, message = ERRORS[case]
    async with local_api() as api:
        error = await refused(put(api, "validatingadmissionpolicies", definition))
        assert error.code == 422
        assert [cause.field for cause in error.causes] == [path]
        assert message in error.causes[0].message


CHECKED = {
    "object.spec.replicas <= 5": "",
    "object.spec.template.spec.containers.all(c, c.image.startsWith('a'))": "",
    "object.metadata.labels['a'] == 'b' && oldObject.spec.paused": "",
    "object.spec.replica <= 5": "undefined field 'replica'",
    "object.spec.template.spec.containers.all(c, c.img == '')": "undefined field 'img'",
    "object.spec.replicas + 'a' == ''": "found no matching overload for '_+_' applied to '(int, string)'",
    "object.spec.replicas == 'a'": "found no matching overload for '_==_' applied to '(int, string)'",
    "variables.n > 1": "",
    "variables.n.startsWith('a')": "found no matching overload for 'startsWith'",
    "request.operation == 'CREATE' && namespaceObject.metadata.name == 'default'": "",
}


@pytest.mark.parametrize("expression", CHECKED)
@scenario
async def test_unknown_fields_are_reported_in_the_policy_status(expression):
    warning = CHECKED[expression]
    async with local_api() as api:
        variables = [{"name": "n", "expression": "object.spec.replicas"}]
        made = await put(
            api,
            "validatingadmissionpolicies",
            policy("true", expression, rules=[DEPLOYMENTS], variables=variables),
        )
        status = json.loads(made.body)["status"]
        assert status["observedGeneration"] == 1
        if not warning:
            assert status["typeChecking"] == {}
        else:
            (found,) = status["typeChecking"]["expressionWarnings"]
            assert found["fieldRef"] == "spec.validations[1].expression"
            assert found["warning"].startswith("apps/v1, Kind=Deployment: ERROR: <input>:1:")
            assert warning in found["warning"]


@world
async def test_spec_update_refreshes_observed_generation_and_type_checking_status(api, client):
    await put(api, "validatingadmissionpolicies", policy("object.spec.nope == 1", rules=[DEPLOYMENTS]))
    change = [{"op": "replace", "path": "/spec/validations/0/expression", "value": "true"}]
    request = Request(
        "patch",
        GROUP,
        "v1",
        "validatingadmissionpolicies",
        name="p",
        body=json.dumps(change).encode(),
        content_type="application/json-patch+json",
    )
    made = json.loads((await api.as_user(ADMIN).call(request)).body)
    assert made["metadata"]["generation"] == 2
    assert made["status"] == {"observedGeneration": 2, "typeChecking": {}}


@world
async def test_the_validation_actions_apply_to_a_match_condition_that_fails(api, client):
    conditions = [{"name": "team", "expression": "object.metadata.labels['team'] == 'a'"}]
    await install(api, policy("true", matchConditions=conditions), validationActions=["Warn"])
    await client.create("configmaps", CONFIG_MAP)
    (warning,) = client.response.warnings
    assert "no such key: labels" in warning


@world
async def test_match_conditions_do_not_see_the_namespace_object(api, client):
    conditions = [{"name": "blind", "expression": "namespaceObject == null"}]
    await install(api, policy("namespaceObject == null", matchConditions=conditions))
    assert "failed expression" in (await refused(client.create("configmaps", CONFIG_MAP))).message


@world
async def test_a_policy_protects_webhook_configurations(api, client):
    rule = CONFIG_MAPS | {"apiGroups": [GROUP], "resources": ["*"]}
    await install(api, policy("false", rules=[rule]))
    assert (await refused(put(api, "validatingwebhookconfigurations", {"metadata": {"name": "w"}}))).code == 422
    await api.as_user(ADMIN).call(Request("delete", GROUP, "v1", "validatingadmissionpolicies", name="p"))


@world
async def test_the_authorizer_of_a_service_account_is_not_in_the_group_of_authenticated_users(api, client):
    await install(api, policy("!authorizer.serviceAccount('a', 'b').path('/api').check('get').allowed()"))
    await client.create("configmaps", CONFIG_MAP)


@world
async def test_warnings_reach_the_client_of_a_deleted_collection_and_of_a_failed_create(api, client):
    await install(api, policy({"expression": "false", "message": "careful"}), validationActions=["Warn"])
    await client.create("configmaps", CONFIG_MAP)
    (warning,) = client.response.warnings
    error = await refused(client.create("configmaps", CONFIG_MAP))
    assert (error.reason, error.warnings) == ("AlreadyExists", (warning,))
    await client.call("deletecollection", "configmaps")
    assert client.response.warnings == (warning,)


@world
async def test_client_with_the_name_of_the_api_server_is_not_exempt(api, client):
    await install(api, policy("false", rules=[CONFIG_MAPS | {"resources": ["namespaces"]}]))
    namespace = {"metadata": {"name": "new"}}
    namesake = User(SERVER.name, SERVER.groups)
    assert "denied request" in (await refused(Client(api, namesake).create("namespaces", namespace))).message
    await Client(api, SERVER).create("namespaces", namespace)


@world
async def test_policy_sees_the_new_generation(api, client):
    await client.create("deployments", DEPLOYMENT)
    await install(api, policy("object.metadata.generation == oldObject.metadata.generation", rules=[DEPLOYMENTS]))
    await client.patch("deployments", "a", {"metadata": {"labels": {"a": "b"}}})
    assert (await refused(client.patch("deployments", "a", {"spec": {"replicas": 50}}))).code == 422
