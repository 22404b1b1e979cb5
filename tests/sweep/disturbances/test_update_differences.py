"""Which differences between an update and a creation do harm."""

import json

import pytest

from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.harness.changes import StoreChange
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.disturbances.update_differences import (
    does_lasting_harm,
    is_stuck_rollout,
    is_zero_or_unset,
    objects_of_new_kinds,
    outdated_despite_waiting,
    reordered_templates,
    unobserved_generation,
)
from minik8s.sweep.disturbances.updated_specs import classify_update_leftovers
from minik8s.sweep.observation.comparable_objects import Document, NamePatterns, ObjectId, comparable_state, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.verdict.findings import describe_difference

NAMES = NamePatterns([["web"]])


@pytest.mark.parametrize(
    ("kind", "of", "path", "does_harm"),
    [
        (DifferenceKind.EXTRA, "Service", "", True),
        (DifferenceKind.EXTRA, "Secret", "", False),
        (DifferenceKind.OUTDATED, "StatefulSet", "spec.replicas", True),
        (DifferenceKind.OUTDATED, "StatefulSet", "spec.volumeClaimTemplates[0].metadata.labels.a", False),
        (DifferenceKind.CHANGED, "Deployment", "status.replicas", False),
        (DifferenceKind.CHANGED, "Website", "status.phase", True),
    ],
)
def test_data_immutable_fields_and_rollouts_may_stay(kind: DifferenceKind, of: str, path: str, does_harm: bool) -> None:
    difference = Difference(kind, 0, ObjectId((of, "", "web")), path, expected="1", actual="2")
    assert does_lasting_harm(difference, ObjectId(("Website", "", "web"))) == does_harm


@pytest.mark.parametrize(("pods", "is_stuck"), [("2", True), ("", False)])
def test_a_rollout_is_stuck_if_an_old_pod_stays(pods: str, is_stuck: bool) -> None:
    count = Difference(DifferenceKind.CHANGED, 0, ObjectId(("Deployment", "", "web")), "status.replicas", "1", pods)
    assert is_stuck_rollout(count) == is_stuck


def test_a_template_must_not_change_only_in_its_order() -> None:
    def version(*args: str) -> StoreChange:
        template = {"spec": {"containers": [{"name": "main", "args": args}]}}
        workload = {"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": template}}
        return StoreChange("deployments/default/web", json.dumps(workload).encode(), False, 1, 0.0)

    assert not [*reordered_templates([version("a", "b"), version("a", "b"), version("a", "c")], NAMES)]
    assert not [*reordered_templates([version("--since=10:12:01"), version("--since=10:12:10")], NAMES)]
    assert [*reordered_templates([version("--labels=a=1,b=2"), version("--labels=b=2,a=1")], NAMES)]
    (found,) = reordered_templates([version("a", "b"), version("b", "a")], NAMES)
    assert describe_difference(found).endswith("as the order of `spec.template.spec.containers[main].args` changes")


def test_a_status_must_follow_the_generation_if_it_usually_does() -> None:
    def website(generation: int, observed: int) -> Document:
        metadata = {"name": "web", "generation": generation}
        return {"kind": "Website", "metadata": metadata, "status": {"observedGeneration": observed}}

    assert [each.actual for each in unobserved_generation(website(2, 1), website(1, 1), NAMES)] == ["1"]
    assert not unobserved_generation(website(2, 2), website(1, 1), NAMES)
    assert not unobserved_generation(website(3, 2), website(2, 1), NAMES)


def test_only_owned_objects_of_new_kinds_are_deleted() -> None:
    owned = {"name": "web", "ownerReferences": [{"kind": "Website"}]}
    documents = [{"kind": kind, "metadata": owned} for kind in ("Service", "Ingress", "PersistentVolumeClaim")]
    found = objects_of_new_kinds([*documents, {"kind": "Role", "metadata": {}}], [ObjectId(("Service", "", "web"))])
    assert [each["kind"] for each in found] == ["Ingress"]


@pytest.mark.parametrize(
    ("of", "path", "does_harm"),
    [
        ("Website", "status.url", True),
        ("Website", "status.previousUrl", False),
        ("Deployment", "spec.template.metadata.annotations.example.com/owner", True),
        ("Deployment", "spec.template.metadata.annotations.example.com/restartedAt", False),
    ],
)
def test_only_records_of_an_update_may_stay_after_it(of: str, path: str, does_harm: bool) -> None:
    left = Difference(DifferenceKind.CHANGED, 0, ObjectId((of, "", "web")), path, actual='"minik8s-sweep-bcdf"')
    resource = ObjectId(("Website", "", "web"))
    assert any(does_lasting_harm(each, resource) for each in classify_update_leftovers([left])) == does_harm


@pytest.mark.parametrize(("expected", "actual", "is_same"), [("false", "", True), ("", "0", True), ("true", "", False)])
def test_a_zero_value_equals_a_field_that_is_not_set(expected: str, actual: str, is_same: bool) -> None:
    assert is_zero_or_unset(Difference(DifferenceKind.CHANGED, expected=expected, actual=actual)) == is_same


@pytest.mark.parametrize(
    ("ready", "errors", "is_other_updated", "is_missed"),
    [
        ("Unknown", [], True, True),
        ("Unknown", [], False, False),
        ("Unknown", ["ERROR connection refused"], True, False),
        ("False", [], True, False),
    ],
)
def test_unknown_readiness_does_not_excuse_a_missed_update(
    ready: str, errors: list[str], is_other_updated: bool, is_missed: bool
) -> None:
    metadata = {"name": "web", "namespace": "default"}
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    resource = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": metadata, "status": status}
    made: list[Document] = [
        {"apiVersion": "v1", "kind": kind, "metadata": metadata} for kind in ("Service", "StatefulSet")
    ]
    run = RunOutcome([[resource, *made]], ["apply"], errors={0: errors})
    for each in made:
        plural = f"{each['kind'].lower()}s"
        run.requests.append(LoggedRequest("create", plural, "default", "web", code=201, has_changed=True))
        run.changes.append(StoreChange(f"{plural}/web", json.dumps(each).encode(), True, 1, 0.0))
    updated = [made[0], made[1] | {"spec": {"replicas": 2}}] if is_other_updated else made
    missed = [Difference(DifferenceKind.OUTDATED, 0, object_id(made[0], NAMES), "metadata.labels.a")]
    states = comparable_state(made, NAMES), comparable_state(updated, NAMES)
    assert outdated_despite_waiting(missed, *states, UndisturbedRuns([run], NAMES)) == missed * is_missed
