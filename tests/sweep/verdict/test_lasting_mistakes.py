"""What is wrong in every undisturbed run, and what a program may keep on purpose."""

import json

import pytest

from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.harness.changes import StoreChange
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.observation.comparable_objects import Document, NamePatterns, comparable_fields
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.verdict.lasting_mistakes import lasting_mistakes
from tests.sweep.disturbances.test_catalog import WEBSITE, document

CONTAINER = {"ports": [{"containerPort": 80}], "envFrom": [{"configMapRef": {"name": "web-settings"}}]}
POD = document(
    "Pod", metadata={"labels": {"app": "web"}}, spec={"containers": [CONTAINER], "serviceAccountName": "web"}
)


def mistakes(made: Document, *, is_left: bool, resource: Document = WEBSITE, diagnosis: str = "") -> list[str]:
    plural, name = f"{made['kind'].lower()}s", made["metadata"]["name"]
    run = RunOutcome([[resource, made, POD], [made] * is_left], ["apply"], diagnoses={0: [diagnosis]})
    run.requests = [LoggedRequest("create", plural, "default", name, code=201, has_changed=True)]
    run.changes = [StoreChange(f"{plural}/{name}", json.dumps(made).encode(), True, 1, 0.0)]
    undisturbed = UndisturbedRuns([run], NamePatterns([["web", name]]), manifest=[resource])
    return [each.cause_and_effect_sentence for each in lasting_mistakes(undisturbed)]


def test_an_object_with_the_name_of_a_deleted_resource_must_not_stay() -> None:
    assert mistakes(document("Role", "web-reader"), is_left=True) == [
        "Without any disturbance, Role web-reader is left after the deletion."
    ]


@pytest.mark.parametrize("made", [document("ConfigMap", "web-settings"), document("ServiceAccount")])
def test_what_only_the_pods_have_used_must_not_stay_even_if_volumes_do(made: Document) -> None:
    resource = WEBSITE | {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain"}}}
    assert len(mistakes(made, is_left=True, resource=resource)) == 1


@pytest.mark.parametrize(
    ("made", "resource"),
    [
        (document("Role", "websites"), WEBSITE),
        (document("Secret"), WEBSITE),
        (document("ConfigMap", "web-results"), WEBSITE),
        (document("Role", owner="Website"), WEBSITE),
        (document("Role"), WEBSITE | {"spec": {"deletionPolicy": "Retain"}}),
    ],
    ids=["shared", "data", "no settings", "not collected yet", "on purpose"],
)
def test_other_objects_may_stay(made: Document, resource: Document) -> None:
    assert not mistakes(made, is_left=True, resource=resource)


@pytest.mark.parametrize(("port", "count"), [("http", 1), (80, 0), (8080, 0)])
def test_a_service_must_not_name_a_port_that_its_pods_lack(port: str | int, count: int) -> None:
    service = document("Service", spec={"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": port}]})
    assert len(mistakes(service, is_left=False)) == count


def test_an_item_that_each_reconciliation_appends_is_one_finding_and_no_difference() -> None:
    def website(count: int) -> Document:
        conditions = [{"type": "Ready", "status": "True", "at": f"2026-01-01T00:00:0{each}Z"} for each in range(count)]
        return WEBSITE | {"status": {"conditions": conditions}}

    assert not mistakes(document("Role"), is_left=False, resource=website(2))
    assert mistakes(document("Role"), is_left=False, resource=website(3)) == [
        "Without any disturbance, `status.conditions` of Website web has the same item 3 times."
    ]
    assert comparable_fields(website(3)) == comparable_fields(website(1))


@pytest.mark.parametrize(
    ("name", "spec", "count"),
    [("web-peers", {}, 1), ("web-peers", {"config": "web-peers"}, 0), ("trusted-ca", {}, 0)],
    ids=["named after the resource", "named by the user", "a prerequisite"],
)
def test_a_pod_must_not_wait_for_a_config_map_of_the_program(name: str, spec: Document, count: int) -> None:
    made = document("Pod", "web-0", spec={"containers": [], "volumes": [{"configMap": {"name": name}}]})
    diagnosis = f"Pod web-0 does not start: there is no ConfigMap default/{name} (it is named in spec.volumes)"
    assert len(mistakes(made, is_left=False, resource=WEBSITE | {"spec": spec}, diagnosis=diagnosis)) == count
