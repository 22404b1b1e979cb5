"""What a Deployment's status says of a rollout."""

from datetime import timedelta

import msgspec
import pytest

from minik8s.api.apps_v1 import ReplicaSetCondition
from minik8s.control.controllers.workloads import deployment_revisions, rollout
from minik8s.control.controllers.workloads.deployment_status import calculate_status, creation_failure_status
from tests.control.controllers.deployments import condition, decide, numbered
from tests.control.controllers.factories import NOW_S, at, changed, deployment, replicaset


def test_stalled_rollout_reports_progress_deadline_exceeded():
    stuck = {
        "type": "Progressing",
        "status": "True",
        "reason": "ReplicaSetUpdated",
        "lastUpdateTime": at(-601),
        "lastTransitionTime": at(-601),
    }
    status = {"replicas": 4, "updatedReplicas": 1, "readyReplicas": 3, "availableReplicas": 3, "conditions": [stuck]}
    sets = [numbered("new", 1, 2, available=0), numbered("old", 3, 1, image="v0")]
    asked = deployment(status=status)
    asked.metadata.annotations = {deployment_revisions.REVISION: "2"}
    actions = decide(asked, sets)
    found = condition(actions, "Progressing")
    assert (found["status"], found["reason"]) == ("False", "ProgressDeadlineExceeded")
    assert found["message"] == 'ReplicaSet "new" has timed out progressing.'
    asked.status.conditions[0].lastUpdateTime += timedelta(seconds=11)
    actions = decide(asked, sets)
    assert condition(actions, "Progressing")["reason"] == "ReplicaSetUpdated"
    assert 10 <= actions.status.again_s <= 12


def test_completed_rollout_sets_progressing_and_available_conditions_and_replica_counts():
    actions = decide(deployment(), [numbered("new", 3, 1)])
    assert condition(actions, "Progressing")["message"] == 'ReplicaSet "new" has successfully progressed.'
    assert condition(actions, "Available")["status"] == "True"
    counts = {key: value for key, value in actions.status.status.items() if key != "conditions"}
    assert counts == {
        "observedGeneration": 5,
        "replicas": 3,
        "updatedReplicas": 3,
        "readyReplicas": 3,
        "availableReplicas": 3,
        "unavailableReplicas": 0,
        "terminatingReplicas": None,
        "collisionCount": None,
    }
    assert (actions.create, actions.scale, actions.delete) == (None, {}, [])


@pytest.mark.parametrize(
    ("reported", "terminating"), [((2, 1), 3), ((2, None), None), ((0, 0), 0)], ids=["sum", "one does not say", "none"]
)
def test_terminating_replicas_are_counted_if_all_replicasets_report_them(reported, terminating):
    sets = [numbered("new", 3, 2), numbered("old", 0, 1, image="v0")]
    for one, count in zip(sets, reported, strict=True):
        one.status.terminatingReplicas = count
    assert decide(deployment(), sets).status.status["terminatingReplicas"] == terminating


def test_min_ready_seconds_is_propagated_without_a_rollout():
    actions = decide(deployment(minReadySeconds=30), [numbered("new", 3, 1)])
    assert (actions.min_ready_seconds, actions.create) == ({"new": 30}, None)
    settled = numbered("new", 3, 1)
    settled.spec.minReadySeconds = 30
    assert decide(deployment(minReadySeconds=30), [settled]).min_ready_seconds == {}


def test_replicaset_create_error_sets_progressing_to_false():
    reported = creation_failure_status(deployment(), "Failed to create", NOW_S)["conditions"][0]
    assert (reported["status"], reported["reason"], reported["message"]) == (
        "False",
        "ReplicaSetCreateError",
        "Failed to create",
    )
    assert creation_failure_status(deployment(progressDeadlineSeconds=None), "Failed to create", NOW_S) is None


def test_recreate_deployment_is_available_only_when_all_replicas_are_available():
    asked = deployment(strategy={"type": "Recreate"})
    for available, status in ((0, "False"), (2, "False"), (3, "True")):
        assert condition(decide(asked, [numbered("new", 3, 1, available=available)]), "Available")["status"] == status


def test_replica_failure_condition_is_copied_from_the_replicaset_to_the_deployment():
    new = numbered("new", 3, 1, available=0, existing=0)
    failure = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": "quota"}
    new.status.conditions = [msgspec.convert(failure, ReplicaSetCondition)]
    assert condition(decide(deployment(), [new]), "ReplicaFailure")["message"] == "quota"
    assert condition(decide(deployment(paused=True), [new]), "ReplicaFailure") is None


def test_a_condition_that_changes_moves_to_the_end():
    complete = decide(deployment(), [numbered("new", 3, 1)]).status.status
    assert [entry["type"] for entry in complete["conditions"]] == ["Available", "Progressing"]
    web = deployment(status=complete)
    web.metadata.annotations = {deployment_revisions.REVISION: "1"}
    degraded = decide(web, [numbered("new", 3, 1, available=0)]).status.status
    assert [entry["type"] for entry in degraded["conditions"]] == ["Progressing", "Available"]


def test_a_rollback_reports_progress_and_restarts_the_deadline():
    progressing = {"type": "Progressing", "status": "True", "reason": "ReplicaSetUpdated", "lastUpdateTime": at(-500)}
    rolled_back = deployment(status={"conditions": [progressing]})
    rolled_back.metadata.annotations = {deployment_revisions.REVISION: "2"}
    actions = decide(rolled_back, [numbered("first", 3, 1, available=0), numbered("second", 1, 2, image="v2")])
    found = condition(actions, "Progressing")
    assert (found["reason"], found["lastUpdateTime"]) == ("ReplicaSetUpdated", at(0))


def status_of(asked, new, *old, **start):
    return calculate_status(asked, rollout.rollout_bounds(asked), new, old, collisions=0, now_s=NOW_S, **start)


def was_progressing(reason, since_s=-100):
    return {"conditions": [{"type": "Progressing", "status": "True", "reason": reason, "lastUpdateTime": at(since_s)}]}


COUNTS = {"replicas": 4, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1}


@pytest.mark.parametrize(
    ("before", "has_progressed"),
    [
        ({}, False),
        ({"replicas": 3, "updatedReplicas": None}, True),
        ({"replicas": 5}, True),
        ({"readyReplicas": None}, True),
        ({"availableReplicas": None}, True),
        ({"readyReplicas": 2, "availableReplicas": 2}, False),
    ],
)
def test_more_new_ready_or_available_pods_or_fewer_old_ones_restart_the_deadline(before, has_progressed):
    asked = deployment(status=COUNTS | before | was_progressing("ReplicaSetUpdated"))
    again_s = status_of(asked, replicaset("new", 1), replicaset("old", 3, available=0)).again_s
    assert again_s == (600 if has_progressed else 501)


@pytest.mark.parametrize(
    ("spec", "before", "start", "reason", "again_s"),
    [
        ({}, {}, {}, "ReplicaSetUpdated", 600),
        ({}, {}, {"rollout_to": "web"}, "FoundNewReplicaSet", 600),
        ({}, was_progressing("NewReplicaSetAvailable"), {"rollout_to": "web"}, "ReplicaSetUpdated", 600),
        ({}, was_progressing("NewReplicaSetCreated") | {"replicas": 1}, {}, "ReplicaSetUpdated", 600),
        ({}, was_progressing("ReplicaSetUpdated"), {"created": "web"}, "NewReplicaSetCreated", 600),
        ({}, was_progressing("NewReplicaSetCreated"), {"created": "web"}, "NewReplicaSetCreated", 501),
        ({}, was_progressing("ReplicaSetUpdated", -599), {}, "ReplicaSetUpdated", 2),
        ({}, was_progressing("ReplicaSetUpdated", -600), {}, "ProgressDeadlineExceeded", None),
        ({}, was_progressing("DeploymentPaused", -900), {}, "DeploymentResumed", 600),
        ({}, was_progressing("NewReplicaSetAvailable", -900) | {"replicas": 1}, {}, "NewReplicaSetAvailable", None),
        ({"paused": True}, was_progressing("ReplicaSetUpdated", -900), {}, "DeploymentPaused", None),
        ({"paused": True}, was_progressing("ProgressDeadlineExceeded"), {}, "ProgressDeadlineExceeded", None),
        ({"progressDeadlineSeconds": 2**31 - 1}, was_progressing("ReplicaSetUpdated"), {}, None, None),
        ({"progressDeadlineSeconds": 2**31 - 1, "paused": True}, {}, {}, None, None),
    ],
)
def test_progressing_follows_starts_pauses_and_the_deadline(spec, before, start, reason, again_s):
    plan = status_of(deployment(status=before, **spec), replicaset(existing=0, available=0), **start)
    reasons = {one["type"]: one["reason"] for one in plan.status["conditions"]}
    assert (reasons.get("Progressing"), plan.again_s) == (reason, again_s)


@pytest.mark.parametrize("status", [None, {"replicas": 0}])
def test_replicaset_that_has_not_reported_yet_has_only_unavailable_pods(status):
    counts = status_of(deployment(), changed(changed(replicaset(), status=None), status=status)).status
    del counts["conditions"]
    assert counts == dict.fromkeys(COUNTS, 0) | {
        "observedGeneration": 5,
        "unavailableReplicas": 3,
        "terminatingReplicas": 0,
        "collisionCount": None,
    }


@pytest.mark.parametrize(
    ("other", "copied"), [({}, [("FailedCreate", "quota")]), ({"status": "False"}, []), ({"type": "Other"}, [])]
)
@pytest.mark.parametrize("order", [list, reversed], ids=["new", "old"])
def test_replica_failure_lasts_as_long_as_a_replicaset_has_it(order, other, copied):
    failure = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": "quota"}
    asked = deployment(status={"conditions": [failure | {"reason": "FailedDelete"}]})
    failing = changed(replicaset(), status={"conditions": [failure | other]})
    written = status_of(asked, *order([failing, replicaset("healthy")])).status["conditions"]
    assert [(one["reason"], one["message"]) for one in written if one["type"] == "ReplicaFailure"] == copied


@pytest.mark.parametrize(
    ("revision", "before", "reason"),
    [
        ("2", {}, "FoundNewReplicaSet"),
        ("1", was_progressing("ProgressDeadlineExceeded"), "ReplicaSetUpdated"),
        ("2", was_progressing("ProgressDeadlineExceeded"), "ProgressDeadlineExceeded"),
    ],
)
def test_turning_to_an_existing_replicaset_starts_a_rollout_before_any_pod_changes(revision, before, reason):
    asked = changed(deployment(status=before), metadata={"annotations": {deployment_revisions.REVISION: revision}})
    assert condition(decide(asked, [numbered("a", 0, 2)]), "Progressing")["reason"] == reason


def test_rollout_is_no_longer_complete_if_there_are_old_pods():
    asked = deployment(status=was_progressing("NewReplicaSetAvailable"))
    assert status_of(asked, replicaset("new", 1), replicaset("old", 3)).again_s == 600


@pytest.mark.parametrize(
    ("new", "old", "is_complete"),
    [
        (replicaset(), replicaset("old", 0), True),
        (replicaset(), replicaset("old", 0, existing=1), False),
        (replicaset(replicas=2), replicaset("old", 1), False),
        (replicaset(replicas=2), replicaset("old", 0), False),
        (changed(replicaset(), status={"availableReplicas": 2}), replicaset("old", 0), False),
    ],
)
def test_rollout_is_complete_only_with_exactly_the_desired_pods_updated_and_available(new, old, is_complete):
    reasons = [one["reason"] for one in status_of(deployment(), new, old).status["conditions"]]
    assert ("NewReplicaSetAvailable" in reasons) == is_complete


@pytest.mark.parametrize(("available", "status"), [(1, "False"), (2, "True")])
def test_availability_counts_old_and_new_pods_and_allows_for_max_unavailable(available, status):
    new = changed(replicaset(), status={"availableReplicas": available})
    written = status_of(deployment(4), new, replicaset("old", 1)).status
    assert (written["readyReplicas"], written["conditions"][0]["status"]) == (4, status)
