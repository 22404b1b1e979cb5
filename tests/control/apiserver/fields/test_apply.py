"""Server-side apply through the whole write path: ownership, conflicts, what goes when it is given up."""

import json

import pytest
from hypothesis import given, settings

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH, Request
from minik8s.control.apiserver.fields.field_set import difference, intersection, union
from minik8s.control.apiserver.fields.managed_fields import APPLY, FieldManager
from minik8s.control.apiserver.request.users import User
from tests.control.apiserver.fields.applying import Cluster, cluster, configmap, deployment_with_port, owners, refused
from tests.control.apiserver.fields.steps import (
    MANAGERS,
    POD,
    PODS,
    STEPS,
    applied,
    fields_of,
    sequence,
    with_empty_maps,
)
from tests.control.apiserver.harness import ADMIN, local_api, scenario


@cluster
async def test_apply_creates_a_missing_object_and_owns_its_fields(api):
    made = await api.apply("deployments", deployment_with_port())
    ports = {'k:{"containerPort":80,"protocol":"TCP"}': {".": {}, "f:containerPort": {}}}
    container = {".": {}, "f:image": {}, "f:name": {}, "f:ports": ports}
    template = {"f:metadata": {"f:labels": {"f:app": {}}}, "f:spec": {"f:containers": {'k:{"name":"c"}': container}}}
    assert owners(made) == {"ME": {"f:spec": {"f:replicas": {}, "f:selector": {}, "f:template": template}}}
    assert made["metadata"]["generation"] == 1
    assert made["spec"]["template"]["spec"]["containers"][0]["ports"] == [{"containerPort": 80, "protocol": "TCP"}]


@cluster
async def test_repeated_server_side_apply_leaves_the_object_unchanged(api):
    first = await api.apply("deployments", deployment_with_port())
    second = await api.apply("deployments", deployment_with_port())
    assert second == first


@cluster
async def test_applying_a_field_owned_by_another_manager_returns_409(api):
    await api.apply("deployments", deployment_with_port(), "kubectl")
    error = await refused(api.apply("deployments", deployment_with_port(replicas=5), "other"))
    assert (error.code, error.reason) == (409, "Conflict")
    assert error.message == 'Apply failed with 1 conflict: conflict with "kubectl": .spec.replicas'
    assert [(cause.reason, cause.message, cause.field) for cause in error.causes] == [
        ("FieldManagerConflict", 'conflict with "kubectl"', ".spec.replicas")
    ]
    assert "name" not in error.status()["details"]


@cluster
async def test_several_conflicts_are_listed_by_manager(api):
    await api.apply("configmaps", configmap({"a": "1", "b": "1"}), "first")
    await api.merge("configmaps", "a", {"data": {"c": "1"}}, "second")
    error = await refused(api.apply("configmaps", configmap({"a": "2", "b": "2", "c": "2"}), "third"))
    assert error.message == (
        'Apply failed with 3 conflicts: conflicts with "first":\n- .data.a\n- .data.b\n'
        'conflicts with "second" using v1:\n- .data.c'
    )


@cluster
async def test_forced_apply_takes_ownership_of_conflicting_fields(api):
    await api.apply("deployments", deployment_with_port(), "kubectl")
    forced = await api.apply("deployments", deployment_with_port(replicas=5), "other", force="true")
    assert forced["spec"]["replicas"] == 5
    assert "f:replicas" not in owners(forced)["KUBECTL"]["f:spec"]
    assert "f:replicas" in owners(forced)["OTHER"]["f:spec"]


@cluster
async def test_co_owned_field_is_removed_only_when_its_last_manager_stops_applying_it(api):
    await api.apply("configmaps", configmap({"a": "1", "b": "1"}), "first")
    await api.apply("configmaps", configmap({"a": "1"}), "second")
    kept = await api.apply("configmaps", configmap({"b": "1"}), "first")
    assert kept["data"] == {"a": "1", "b": "1"}
    gone = await api.apply("configmaps", configmap({}), "second")
    assert gone["data"] == {"b": "1"}
    assert owners(gone) == {"FIRST": {"f:data": {"f:b": {}}}, "SECOND": {"f:data": {}}}


@cluster
async def test_apply_does_not_remove_a_field_taken_over_by_an_update_manager(api):
    await api.apply("configmaps", configmap({"a": "1"}), "first")
    await api.merge("configmaps", "a", {"data": {"a": "2"}}, "second")
    kept = await api.apply("configmaps", configmap(), "first")
    assert kept["data"] == {"a": "2"}
    assert owners(kept) == {"second": {"f:data": {"f:a": {}}}}


LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


@cluster
async def test_server_side_apply_takes_over_client_side_applied_fields(api):
    applied = json.dumps(deployment_with_port())
    await api.create(
        "deployments", deployment_with_port(annotations={LAST_APPLIED: applied}), "kubectl-client-side-apply"
    )
    after = await api.apply("deployments", deployment_with_port(image="nginx:2"), "kubectl")
    assert after["spec"]["template"]["spec"]["containers"][0]["image"] == "nginx:2"
    last_applied = json.loads(after["metadata"]["annotations"][LAST_APPLIED])
    assert last_applied["spec"]["template"]["spec"]["containers"][0]["image"] == "nginx:2"
    await api.merge("deployments", "web", {"spec": {"replicas": 9}}, "someone")
    error = await refused(api.apply("deployments", deployment_with_port(), "kubectl"))
    assert error.message == 'Apply failed with 1 conflict: conflict with "someone" using apps/v1: .spec.replicas'


@cluster
async def test_dry_run_apply_returns_the_object_without_storing_it(api):
    made = await api.apply("configmaps", configmap({"a": "1"}), dryRun="All")
    assert owners(made)["ME"]
    assert (await refused(api.call("get", "configmaps", "a"))).code == 404


@pytest.mark.parametrize(
    ("document", "query", "code", "message"),
    [
        (configmap(), {"fieldManager": ""}, 422, "fieldManager: Required value: is required for apply patch"),
        (configmap(), {"fieldManager": "x" * 129}, 422, "fieldManager: Too long: may not be more than 128 bytes"),
        (configmap() | {"apiVersion": "v2"}, {}, 400, "Incorrect version specified in apply patch."),
        (configmap() | {"kind": "Secret"}, {}, 400, "invalid object type: /v1, Kind=Secret"),
        (configmap(managedFields=[]), {}, 400, "metadata.managedFields must be nil"),
        (
            configmap() | {"x": 1},
            {},
            500,
            "failed to create typed patch object (/a; /v1, Kind=ConfigMap): .x: field not declared in schema",
        ),
        (configmap({"a": 1}), {}, 500, ".data.a: expected string, got &value.valueUnstructured{Value:1}"),
        (configmap(finalizers=["a/a", "a/a"]), {}, 500, '.metadata.finalizers: duplicate entries for key [="a/a"]'),
        (b"{", {}, 400, "error decoding YAML"),
        (b"- a", {}, 400, "error decoding YAML"),
        (b"a: [", {}, 400, "error decoding YAML"),
    ],
)
@cluster
async def test_invalid_apply_is_rejected(api, document, query, code, message):
    query = {"fieldManager": "me"} | query
    error = await refused(api.call("patch", "configmaps", "a", document, content_type=APPLY_PATCH, **query))
    assert (error.code, message in error.message) == (code, True), error.message


@cluster
async def test_a_list_element_without_its_key_is_refused(api):
    document = deployment_with_port()
    del document["spec"]["template"]["spec"]["containers"][0]["name"]
    error = await refused(api.apply("deployments", document))
    assert error.message == (
        "failed to create typed patch object (/web; apps/v1, Kind=Deployment): "
        ".spec.template.spec.containers: element 0: associative list with keys has an element that omits key field "
        '"name" (and doesn\'t have default value)'
    )


@cluster
async def test_force_is_rejected_on_non_apply_patches(api):
    await api.create("configmaps", configmap())
    error = await refused(api.merge("configmaps", "a", {}, force="true"))
    assert error.message == (
        'PatchOptions.meta.k8s.io "" is invalid: force: Forbidden: may not be specified for non-apply patch'
    )


@cluster
async def test_apply_accepts_flow_style_yaml_that_is_not_valid_json(api):
    text = b'{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "1",}}'
    made = await api.call("patch", "configmaps", "a", text, content_type=APPLY_PATCH, fieldManager="m")
    assert made["data"] == {"a": "1"}


@cluster
async def test_yaml_is_accepted_and_duplicate_keys_are_reported(api):
    text = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  x: '1'\n  x: '2'\n"
    error = await refused(
        api.call("patch", "configmaps", "a", text, content_type=APPLY_PATCH, fieldManager="m", fieldValidation="Strict")
    )
    assert error.code == 400
    assert error.message == (
        "error strict decoding YAML: error converting YAML to JSON: yaml: unmarshal errors:\n"
        '  line 6: key "x" already set in map'
    )
    made = await api.call("patch", "configmaps", "a", text, content_type=APPLY_PATCH, fieldManager="m")
    assert made["data"] == {"x": "2"}


@scenario
async def test_apply_without_the_create_permission_creates_nothing():
    async with local_api() as api:
        admin, bob = api.as_user(ADMIN), Cluster(api)
        bob._handler = api.as_user(User("bob", ("system:authenticated",)))
        group = "rbac.authorization.k8s.io"
        role = {
            "metadata": {"name": "r"},
            "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["patch"]}],
        }
        subject = {"kind": "User", "apiGroup": group, "name": "bob"}
        reference = {"kind": "Role", "apiGroup": group, "name": "r"}
        binding = {"metadata": {"name": "b"}, "subjects": [subject], "roleRef": reference}
        for plural, document in (("roles", role), ("rolebindings", binding)):
            body = json.dumps(document).encode()
            await admin.call(Request("create", group, "v1", plural, "default", body=body))
        error = await refused(bob.apply("configmaps", configmap({"a": "1"})))
        assert error.code == 403
        assert 'User "bob" cannot create resource "configmaps"' in error.message
        await Cluster(api).apply("configmaps", configmap({"b": "1"}))
        assert (await bob.apply("configmaps", configmap({"a": "1"})))["data"] == {"a": "1"}


@given(STEPS, PODS, MANAGERS)
@settings(max_examples=60, deadline=None)
def test_apply_is_idempotent(steps, config, manager):
    once = applied(sequence(steps), config, manager)
    twice = applied(once, config, manager)
    assert with_empty_maps(twice[0]) == with_empty_maps(once[0])
    assert twice == once or twice[0] != once[0]  # Owners only change with a value.
    assert applied(twice, config, manager) == twice


@given(STEPS, PODS, MANAGERS)
@settings(max_examples=60, deadline=None)
def test_without_force_no_manager_loses_an_existing_field(steps, config, manager):
    state = sequence(steps)
    try:
        live, entries = applied(state, config, manager, force=False)
    except StatusError as error:
        assert error.reason == "Conflict"
        assert error.causes
        return
    writer = FieldManager(manager, APPLY, "v1")
    there = POD.all_fields(live)
    for before in state[1]:
        if writer.owns_entry(before):
            continue
        after = next(
            (
                each
                for each in entries
                if each["manager"] == before["manager"]
                and not writer.owns_entry(each)
                and each["operation"] == before["operation"]
            ),
            {"fieldsV1": {}},
        )
        lost = difference(before["fieldsV1"], after["fieldsV1"])
        assert not intersection(lost, there), (before, after)


@given(STEPS, PODS, MANAGERS)
@settings(max_examples=60, deadline=None)
def test_empty_apply_keeps_the_fields_of_other_managers(steps, config, manager):
    state = sequence(steps)
    nothing = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}}
    live, entries = applied(applied(state, config, manager), nothing, manager)
    assert not any(FieldManager(manager, APPLY, "v1").owns_entry(entry) for entry in entries)
    owned = {}
    for entry in entries:
        owned = union(owned, entry["fieldsV1"])
    assert not difference(owned, union(POD.all_fields(live), fields_of(live))), "what is owned is there"


@cluster
async def test_applied_entry_replaces_all_entries_of_a_repeated_key(api):
    manifest = deployment_with_port()
    (container,) = manifest["spec"]["template"]["spec"]["containers"]
    container["env"] = [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]
    await api.create("deployments", manifest)
    container["env"] = [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "a", "key": "a"}}}]
    applied = await api.apply("deployments", manifest, force="true")
    assert applied["spec"]["template"]["spec"]["containers"][0]["env"] == container["env"]
