"""MutatingAdmissionPolicies: what they change, what they may not, what becomes of their failures."""

import pytest

from minik8s.api.request import Request
from minik8s.control.apiserver.streams.stream_options import StreamCallOptions
from tests.control.apiserver.admission.dynamic import hooks
from tests.control.apiserver.admission.dynamic.mutating_policies import install, policy
from tests.control.apiserver.admission.dynamic.validating_policies import CONFIG_MAP, CONFIG_MAPS, DEPLOYMENTS, put
from tests.control.apiserver.admission.dynamic.webhook_server import answer, webhook_server
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.apiserver.writes.client import DEPLOYMENT, POD, Client, refused

PODS = CONFIG_MAPS | {"resources": ["pods"]}


SELF_CHECKS = """Object{spec: Object.spec{initContainers: object.spec.containers.map(
  main, Object.spec.initContainers{name: "check-" + main.name, image: main.image, workingDir: "/checks"}
)}}"""


@scenario
async def test_policy_derives_init_containers_from_the_containers():
    async with local_api() as api:
        condition = {"name": "long-lived", "expression": "object.spec.?activeDeadlineSeconds.orValue(0) == 0"}
        await install(api, policy(SELF_CHECKS, rules=[PODS], matchConditions=[condition]))
        client = Client(api)
        made = await client.create("pods", POD)
        assert [each["name"] for each in made["spec"]["initContainers"]] == ["check-c"]
        assert made["spec"]["initContainers"][0]["terminationMessagePolicy"] == "File"  # defaults too
        assert [each["name"] for each in made["spec"]["containers"]] == ["c"]


CHANGES = {
    "replace": (['[JSONPatch{op: "replace", path: "/data/k", value: "w"}]'], {"k": "w", "n": "7"}),
    "test and remove": (
        ['[JSONPatch{op: "test", path: "/data/k", value: "v"}, JSONPatch{op: "remove", path: "/data/k"}]'],
        {"n": "7"},
    ),
    "failed test": (
        ['[JSONPatch{op: "remove", path: "/data/n"}, JSONPatch{op: "test", path: "/data/k", value: "w"}]'],
        {"k": "v", "n": "7"},
    ),
    "escaped key": (
        ['[JSONPatch{op: "add", path: "/data/" + jsonpatch.escapeKey("a~b"), value: "x"}]'.replace("a~b", "a.b")],
        {"k": "v", "n": "7", "a.b": "x"},
    ),
    "conditional": (['object.data.k == "v" ? [JSONPatch{op: "remove", path: "/data/n"}] : []'], {"k": "v"}),
    "apply": (['Object{data: {"z": "y"}}'], {"k": "v", "n": "7", "z": "y"}),
    "in turn": (
        ['Object{data: {"z": "y"}}', '[JSONPatch{op: "replace", path: "/data/z", value: object.data.z + "!"}]'],
        {"k": "v", "n": "7", "z": "y!"},
    ),
    "nothing": (["[JSONPatch{}].slice(0, 0)"], {"k": "v", "n": "7"}),
}


@pytest.mark.parametrize("case", CHANGES)
@scenario
async def test_policy_mutations_change_the_object(case):
    expressions, data = CHANGES[case]
    async with local_api() as api:
        definition = policy(*expressions)
        if case == "conditional":
            definition["spec"]["mutations"] = [{"patchType": "JSONPatch", "jsonPatch": {"expression": expressions[0]}}]
        await install(api, definition)
        client = Client(api)
        await client.create("configmaps", CONFIG_MAP)
        assert (await client.call("get", "configmaps", "a"))["data"] == data


FAILURES = {
    "missing": ('[JSONPatch{op: "remove", path: "/data/nope"}]', "JSON Patch: "),
    "error": ('[JSONPatch{op: "add", path: "/data/x", value: object.data.nope}]', "no such key: nope"),
    "type": ("Object{data: 7}", "denied request: "),
    "unknown field": ('Object{dta: {"a": "b"}}', 'unknown field "dta"'),
    "type name": ('Object{metadata: Object.spec{labels: {"a": "b"}}}', 'expected "Object.metadata"'),
    "value": ('[JSONPatch{op: "add", path: "/data/x", value: optional.of(1)}]', "cannot be part of an object"),
}


@pytest.mark.parametrize("case", FAILURES)
@scenario
async def test_policy_failures_follow_the_failure_policy(case):
    expression, message = FAILURES[case]
    async with local_api() as api:
        await install(api, policy(expression))
        error = await refused(Client(api).create("configmaps", CONFIG_MAP))
        assert (error.code, error.reason) == (403, "Invalid")
        assert error.message.startswith("policy 'p' with binding 'b-p' denied request: ")
        assert message in error.message
    async with local_api() as api:
        await install(api, policy(expression, failurePolicy="Ignore"))
        made = await Client(api).create("configmaps", CONFIG_MAP)
        assert made["data"] == CONFIG_MAP["data"]


@scenario
async def test_apply_configurations_cannot_change_atomic_fields():
    async with local_api() as api:
        config = 'Object{spec: Object.spec{selector: Object.spec.selector{matchLabels: {"a": "b"}}}}'
        await install(api, policy(config, rules=[DEPLOYMENTS]))
        error = await refused(Client(api).create("deployments", DEPLOYMENT))
        assert "may not mutate atomic arrays, maps or structs: .spec.selector" in error.message


@scenario
async def test_reinvoked_policy_sees_later_changes():
    async with local_api() as api:
        append = '[JSONPatch{op: "replace", path: "/data/k", value: object.data.k + "NAME"}]'
        await install(api, policy(append.replace("NAME", "a"), name="a", reinvocationPolicy="IfNeeded"))
        await install(api, policy(append.replace("NAME", "b"), name="b"))
        made = await Client(api).create("configmaps", CONFIG_MAP)
        assert made["data"]["k"] == "vaba"


APPEND = '[JSONPatch{op: "replace", path: "/data/k", value: object.data.k + "a"}]'


@scenario
async def test_a_policy_is_reinvoked_once_after_the_webhooks(tmp_path):
    async def append(request):
        return answer(request, patch=[{"op": "add", "path": "/data/k", "value": request["object"]["data"]["k"] + "w"}])

    async with local_api() as api, webhook_server(tmp_path) as server:
        server.handlers["/"] = append
        await hooks.install(api, "mutating", {"clientConfig": server.config("/"), "rules": [CONFIG_MAPS]})
        await install(api, policy(APPEND, name="a", reinvocationPolicy="IfNeeded"))
        await install(api, policy(APPEND.replace('"a"', '"b"'), name="b"))
        assert (await Client(api).create("configmaps", CONFIG_MAP))["data"]["k"] == "vabwa"


@scenario
async def test_built_in_plugins_run_again_after_a_policy():
    async with local_api() as api:
        client, limits = Client(api), [{"type": "Container", "default": {"cpu": "1"}}]
        await client.create("limitranges", {"metadata": {"name": "l"}, "spec": {"limits": limits}})
        await install(api, policy(SELF_CHECKS, rules=[PODS]))
        (check,) = (await client.create("pods", POD))["spec"]["initContainers"]
        assert check["resources"].get("limits") == {"cpu": "1"}


@scenario
async def test_an_ignored_failure_leaves_the_other_mutations_of_its_policy():
    async with local_api() as api:
        await install(api, policy(APPEND, FAILURES["missing"][0], APPEND, failurePolicy="Ignore"))
        assert (await Client(api).create("configmaps", CONFIG_MAP))["data"]["k"] == "vaa"


@scenario
async def test_each_mutation_sees_the_defaults_and_the_variables_after_the_previous_one():
    async with local_api() as api:
        added = "object.spec.?initContainers.orValue([]).map(c, c.terminationMessagePolicy).join()"
        note = 'Object{metadata: Object.metadata{annotations: {"NAME": "[" + variables.added + "]"}}}'
        mutations = (note.replace("NAME", "first"), SELF_CHECKS, note.replace("NAME", "last"))
        await install(api, policy(*mutations, rules=[PODS], variables=[{"name": "added", "expression": added}]))
        assert (await Client(api).create("pods", POD))["metadata"]["annotations"] == {"first": "[]", "last": "[File]"}


@scenario
async def test_selectors_do_not_see_the_labels_that_another_policy_has_added():
    async with local_api() as api:
        await install(api, policy('Object{metadata: Object.metadata{labels: {"a": "b"}}}', name="a"))
        await install(api, policy(APPEND, name="b"), matchResources={"objectSelector": {"matchLabels": {"a": "b"}}})
        assert (await Client(api).create("configmaps", CONFIG_MAP))["data"]["k"] == "v"


@scenario
async def test_a_json_patch_that_adds_an_unknown_field_fails_whatever_the_failure_policy():
    async with local_api() as api:
        await install(api, policy('[JSONPatch{op: "add", path: "/dta", value: "x"}]', failurePolicy="Ignore"))
        error = await refused(Client(api).create("configmaps", CONFIG_MAP))
        assert (error.code, 'unknown field "dta"' in error.message) == (500, True)


@scenario
async def test_a_policy_changes_bindings_and_the_options_of_connections():
    async with local_api() as api:
        client = Client(api)
        await client.create("pods", POD)
        retarget = '[JSONPatch{op: "replace", path: "/target/name", value: "n2"}]'
        await install(api, policy(retarget, rules=[PODS | {"resources": ["pods/binding"]}]))
        await client.call("create", "pods", "a", {"metadata": {"name": "a"}, "target": {"name": "n1"}}, sub="binding")
        assert (await client.call("get", "pods", "a"))["spec"]["nodeName"] == "n2"
        connect = policy('Object{container: "d"}', name="q")
        connect["spec"]["matchConstraints"]["resourceRules"] = [
            PODS | {"resources": ["pods/exec"], "operations": ["CONNECT"]}
        ]
        await install(api, connect)
        options = StreamCallOptions("exec", "c", ("ls",))
        document = options.admission_document()
        await api.as_user(ADMIN).admit_connect(Request("create", "", "v1", "pods", "default", "a", "exec"), document)
        assert document["container"] == "d"
        assert options.after_admission(document).container == "d"


@scenario
async def test_mutation_expression_can_use_params_and_variables():
    async with local_api() as api:
        client = Client(api)
        await client.create("configmaps", {"metadata": {"name": "values"}, "data": {"suffix": "-x"}})
        definition = policy(
            '[JSONPatch{op: "replace", path: "/data/k", value: variables.wanted}]',
            paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
            variables=[{"name": "wanted", "expression": "object.data.k + params.data.suffix"}],
        )
        await install(api, definition, paramRef={"name": "values", "parameterNotFoundAction": "Deny"})
        made = await client.create("configmaps", CONFIG_MAP)
        assert made["data"]["k"] == "v-x"


ERRORS = {
    "none": (policy(), "spec.mutations", "must contain at least one item"),
    "list": (policy("1"), "spec.mutations[0].applyConfiguration.expression", "must evaluate to Object but got int"),
    "type": (policy("Other{}"), "spec.mutations[0].applyConfiguration.expression", "undeclared reference to 'Other'"),
    "patches": (
        policy("[1]"),
        "spec.mutations[0].jsonPatch.expression",
        "must evaluate to list(JSONPatch) but got list(int)",
    ),
    "again": (policy("Object{}", reinvocationPolicy="Often"), "spec.reinvocationPolicy", "Unsupported value"),
}


@pytest.mark.parametrize("case", ERRORS)
@scenario
async def test_invalid_mutating_admission_policy_is_rejected_with_422(case):
    definition, path, message = ERRORS[case]
    async with local_api() as api:
        error = await refused(put(api, "mutatingadmissionpolicies", definition))
        assert error.code == 422
        assert [cause.field for cause in error.causes] == [path]
        assert message in error.causes[0].message


@pytest.mark.parametrize(
    ("resource", "holder"), [("daemonsets", "/spec/template/metadata"), ("deployments", "/metadata")]
)
@scenario
async def test_a_change_that_admission_undoes_counts_for_no_generation(resource, holder):
    async with local_api() as api:
        addition = f'[JSONPatch{{op: "add", path: "{holder}/annotations", value: {{"a": "b"}}}}]'
        await install(api, policy(addition, rules=[DEPLOYMENTS | {"resources": [resource]}]))
        client, removal = Client(api), [{"op": "remove", "path": f"{holder}/annotations"}]
        made = await client.create(resource, DEPLOYMENT)
        assert await client.patch(resource, "a", removal, "application/json-patch+json") == made


@scenario
async def test_binding_that_matches_only_after_the_first_round_is_not_invoked():
    async with local_api() as api:
        label = '[JSONPatch{op: "add", path: "/metadata/labels", value: {"late": "yes"}}]'
        await install(api, policy(APPEND, label, reinvocationPolicy="IfNeeded"))
        spec = {"policyName": "p", "matchResources": {"objectSelector": {"matchLabels": {"late": "yes"}}}}
        await put(api, "mutatingadmissionpolicybindings", {"metadata": {"name": "late"}, "spec": spec})
        assert (await Client(api).create("configmaps", CONFIG_MAP))["data"]["k"] == "vaa"
