"""What deleting does to an object: finalizers, grace, propagation, preconditions."""

import copy
import dataclasses

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver import resources
from minik8s.control.apiserver.request.delete_options import DeleteOptions, Preconditions
from minik8s.control.apiserver.resources import CONFIGMAPS, DEPLOYMENTS, NAMESPACES, PODS
from minik8s.control.apiserver.writes import deletion
from tests.control.apiserver.resources.kinds import KINDS

NOW_S = 1_800_000_000.0  # 2027-01-15T08:00:00Z


def document(**metadata):
    return {"metadata": {"name": "a", "uid": "u1", "resourceVersion": "7", **metadata}}


def test_object_without_finalizers_is_deleted_at_once():
    assert deletion.decide_deletion(CONFIGMAPS, document(), DeleteOptions(), NOW_S).is_gone


def test_finalizer_keeps_an_object_that_is_being_deleted():
    verdict = deletion.decide_deletion(DEPLOYMENTS, document(finalizers=["x/y"], generation=1), DeleteOptions(), NOW_S)
    assert (verdict.is_gone, verdict.is_changed) == (False, True)
    metadata = verdict.document["metadata"]
    assert metadata["deletionTimestamp"] == "2027-01-15T08:00:00Z"
    assert (metadata["deletionGracePeriodSeconds"], metadata["generation"]) == (0, 2)


def test_second_delete_changes_nothing():
    marked = deletion.decide_deletion(CONFIGMAPS, document(finalizers=["x/y"]), DeleteOptions(), NOW_S).document
    again = deletion.decide_deletion(CONFIGMAPS, marked, DeleteOptions(), NOW_S + 60)
    assert (again.is_gone, again.is_changed) == (False, False)


def pod_to_delete(*, node="n1", grace=30, phase="Running", **metadata):
    made = document(generation=1, **metadata)
    return made | {"spec": {"nodeName": node, "terminationGracePeriodSeconds": grace}, "status": {"phase": phase}}


@pytest.mark.parametrize(
    ("given", "asked", "grace"),
    [
        (pod_to_delete(), None, 30),
        (pod_to_delete(grace=5), None, 5),
        (pod_to_delete(), 7, 7),
        (pod_to_delete(), -1, 1),
        (pod_to_delete(), 0, None),
        (pod_to_delete(node=""), None, None),
        (pod_to_delete(phase="Succeeded"), None, None),
        (pod_to_delete(phase="Failed"), 20, None),
        (pod_to_delete(phase="Pending"), None, 30),
        (pod_to_delete(phase="Unknown"), None, 30),
    ],
    ids=[
        "its own",
        "its own, short",
        "asked for",
        "negative",
        "none asked for",
        "unscheduled",
        "finished",
        "failed",
        "starting",
        "lost",
    ],
)
def test_pod_gets_a_grace_period_only_if_it_may_be_running(given, asked, grace):
    verdict = deletion.decide_deletion(PODS, given, DeleteOptions(gracePeriodSeconds=asked), NOW_S)
    assert verdict.is_gone == (grace is None)
    if grace is not None:
        assert verdict.document["metadata"]["deletionGracePeriodSeconds"] == grace


def test_pod_deletion_timestamp_is_the_end_of_the_grace_period():
    verdict = deletion.decide_deletion(PODS, pod_to_delete(), DeleteOptions(), NOW_S)
    assert verdict.document["metadata"]["deletionTimestamp"] == "2027-01-15T08:00:30Z"


def test_grace_period_can_only_be_shortened():
    marked = deletion.decide_deletion(PODS, pod_to_delete(), DeleteOptions(), NOW_S).document
    assert not deletion.decide_deletion(PODS, marked, DeleteOptions(gracePeriodSeconds=60), NOW_S + 1).is_changed
    shorter = deletion.decide_deletion(PODS, marked, DeleteOptions(gracePeriodSeconds=5), NOW_S + 1).document
    assert shorter["metadata"]["deletionGracePeriodSeconds"] == 5
    assert shorter["metadata"]["deletionTimestamp"] == "2027-01-15T08:00:05Z"
    assert deletion.decide_deletion(PODS, shorter, DeleteOptions(gracePeriodSeconds=0), NOW_S + 2).is_gone


def test_finalizer_keeps_a_pod_deleted_with_grace_period_zero():
    verdict = deletion.decide_deletion(
        PODS, pod_to_delete(finalizers=["x/y"]), DeleteOptions(gracePeriodSeconds=0), NOW_S
    )
    assert not verdict.is_gone
    assert verdict.document["metadata"]["deletionGracePeriodSeconds"] == 0


@pytest.mark.parametrize(
    ("options", "finalizers", "result"),
    [
        (DeleteOptions(), ["x/y"], ["x/y"]),
        (DeleteOptions(propagationPolicy="Background"), ["x/y"], ["x/y"]),
        (DeleteOptions(propagationPolicy="Foreground"), [], ["foregroundDeletion"]),
        (DeleteOptions(propagationPolicy="Orphan"), ["x/y"], ["x/y", "orphan"]),
        (DeleteOptions(propagationPolicy="Orphan"), ["foregroundDeletion"], ["orphan"]),
        (DeleteOptions(orphanDependents=True), [], ["orphan"]),
        (DeleteOptions(propagationPolicy="Foreground"), ["foregroundDeletion"], ["foregroundDeletion"]),
    ],
)
def test_foreground_and_orphan_propagation_policies_add_their_finalizers(options, finalizers, result):
    verdict = deletion.decide_deletion(DEPLOYMENTS, document(finalizers=finalizers), options, NOW_S)
    assert verdict.document["metadata"]["finalizers"] == result


def test_background_delete_removes_an_earlier_foreground_deletion_finalizer():
    held = document(finalizers=["foregroundDeletion"], deletionTimestamp="2027-01-15T08:00:00Z")
    assert deletion.decide_deletion(DEPLOYMENTS, held, DeleteOptions(propagationPolicy="Background"), NOW_S).is_gone


def test_a_namespace_becomes_terminating_until_it_is_finalized():
    namespace = document() | {"spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}}
    marked = deletion.decide_deletion(NAMESPACES, namespace, DeleteOptions(), NOW_S).document
    assert marked["status"]["phase"] == "Terminating"
    assert not deletion.is_ready_for_removal(NAMESPACES, marked)
    marked["spec"]["finalizers"] = []
    assert deletion.is_ready_for_removal(NAMESPACES, marked)


@pytest.mark.parametrize(
    ("given", "is_finished"),
    [
        (document(), False),
        (document(deletionTimestamp="t", deletionGracePeriodSeconds=0), True),
        (document(deletionTimestamp="t", finalizers=["x/y"]), False),
        (document(deletionTimestamp="t", deletionGracePeriodSeconds=30), False),
    ],
    ids=["not deleted", "nothing holds it", "a finalizer", "grace"],
)
def test_terminating_object_is_removed_with_its_last_finalizer(given, is_finished):
    assert deletion.is_ready_for_removal(PODS, given) is is_finished


def test_deletion_decision_does_not_modify_the_object():
    given = pod_to_delete(finalizers=["x/y"])
    before = copy.deepcopy(given)
    deletion.decide_deletion(PODS, given, DeleteOptions(propagationPolicy="Foreground"), NOW_S)
    assert given == before


def test_delete_with_a_mismatched_uid_or_resource_version_precondition_is_a_conflict():
    deletion.check_preconditions(PODS, document(), DeleteOptions(preconditions=Preconditions("u1", "7")))
    deletion.check_preconditions(PODS, document(), DeleteOptions(preconditions=Preconditions("u1")))
    with pytest.raises(StatusError, match=r"the UID in the precondition \(x\) does not match the UID in record \(u1\)"):
        deletion.check_preconditions(PODS, document(), DeleteOptions(preconditions=Preconditions("x")))
    with pytest.raises(StatusError, match=r"the ResourceVersion in the precondition \(1\)") as caught:
        deletion.check_preconditions(PODS, document(), DeleteOptions(preconditions=Preconditions(resourceVersion="1")))
    assert caught.value.reason == "Conflict"


@pytest.mark.parametrize("kind", ["Job", "ReplicationController"])
@pytest.mark.parametrize(
    ("given", "finalizers"),
    [
        ({}, [deletion.ORPHAN]),
        ({"propagationPolicy": "Background"}, None),
        ({"orphanDependents": False}, None),
        ({"propagationPolicy": "Foreground"}, [deletion.FOREGROUND]),
    ],
    ids=str,
)
def test_job_and_replication_controller_deletion_orphans_dependents_by_default(kind, given, finalizers):
    resource = next(each for each in resources.ALL if each.kind == kind)
    document = {"kind": kind, "metadata": {"name": "a", "uid": "u"}, "spec": {}}
    verdict = deletion.decide_deletion(resource, document, DeleteOptions(**given), 0.0)
    assert (verdict.document["metadata"].get("finalizers"), verdict.is_gone) == (finalizers, finalizers is None)


def test_job_deletion_that_orphans_pods_gives_a_warning():
    jobs = next(each for each in resources.ALL if each.kind == "Job")
    assert "child pods are preserved by default" in deletion.delete_option_warnings(jobs, DeleteOptions())[0]
    assert deletion.delete_option_warnings(jobs, DeleteOptions(propagationPolicy="Orphan")) == []
    assert deletion.delete_option_warnings(jobs, DeleteOptions(orphanDependents=True)) == []


@pytest.mark.parametrize(
    ("requested_s", "phase", "expected"),
    [
        (None, "Running", (3600, "2027-01-15T09:00:00Z")),
        (None, "Succeeded", (3600, "2027-01-15T09:00:00Z")),
        (120, "Running", (120, "2027-01-15T08:02:00Z")),
        (10, "Running", (1, "2027-01-15T08:01:00Z")),
    ],
    ids=["plain", "finished", "shorter", "already over"],
)
def test_only_a_grace_period_in_the_request_shortens_that_of_a_terminating_pod(requested_s, phase, expected):
    marked = deletion.decide_deletion(PODS, pod_to_delete(), DeleteOptions(gracePeriodSeconds=3600), NOW_S).document
    marked["status"]["phase"] = phase
    verdict = deletion.decide_deletion(PODS, marked, DeleteOptions(gracePeriodSeconds=requested_s), NOW_S + 60)
    metadata = verdict.document["metadata"]
    assert (metadata["deletionGracePeriodSeconds"], metadata["deletionTimestamp"]) == expected
    assert not verdict.is_gone


def test_a_kind_prepares_the_deletion_of_an_object_once():
    kind = dataclasses.replace(CONFIGMAPS, prepare_delete=lambda new: new["metadata"]["finalizers"].append("x/y"))
    marked = document(finalizers=[])
    for _ in range(2):
        marked = deletion.decide_deletion(kind, marked, DeleteOptions(), NOW_S).document
        assert marked["metadata"]["finalizers"] == ["x/y"]


def terminating(*, until_s, grace_s):
    """A running pod whose grace period ends `until_s` seconds from now."""
    return pod_to_delete(deletionTimestamp=f"2027-01-15T08:00:{until_s:02}Z", deletionGracePeriodSeconds=grace_s)


@pytest.mark.parametrize(
    ("given", "requested_s", "expected", "generation"),
    [
        (pod_to_delete(), 0, terminating(until_s=0, grace_s=0), 2),
        (pod_to_delete(), 5, terminating(until_s=5, grace_s=5), 2),
        (terminating(until_s=20, grace_s=30), 0, terminating(until_s=0, grace_s=0), 1),
        (terminating(until_s=20, grace_s=30), 10, terminating(until_s=0, grace_s=10), 1),
        (terminating(until_s=0, grace_s=0), -1, terminating(until_s=0, grace_s=0), 1),
        (pod_to_delete(deletionTimestamp="t"), None, pod_to_delete(deletionTimestamp="t"), 1),
    ],
)
def test_a_deleted_pod_shows_its_grace_period_even_if_it_is_removed_at_once(given, requested_s, expected, generation):
    verdict = deletion.decide_deletion(PODS, given, DeleteOptions(gracePeriodSeconds=requested_s), NOW_S)
    assert verdict.document["metadata"] == expected["metadata"] | {"generation": generation}
    has_grace = bool(expected["metadata"].get("deletionGracePeriodSeconds"))
    assert (verdict.is_changed, verdict.is_gone) == (has_grace, not has_grace)


@pytest.mark.parametrize(("grace_s", "finalizers"), [(0, ["orphan"]), (1, None)])
def test_a_propagation_policy_is_ignored_during_a_grace_period(grace_s, finalizers):
    given = terminating(until_s=0, grace_s=grace_s)
    verdict = deletion.decide_deletion(PODS, given, DeleteOptions(propagationPolicy="Orphan"), NOW_S)
    assert verdict.document["metadata"].get("finalizers") == finalizers


@pytest.mark.parametrize(("policy", "finalizers"), [(None, ["foregroundDeletion"]), ("Orphan", ["orphan", "x/y"])])
def test_a_job_keeps_the_finalizers_of_an_earlier_policy_unless_another_one_is_requested(policy, finalizers):
    given = document(finalizers=finalizers, deletionTimestamp="2027-01-15T07:00:00Z")
    verdict = deletion.decide_deletion(KINDS["Job"], given, DeleteOptions(propagationPolicy=policy), NOW_S)
    assert verdict == deletion.DeletionDecision(given)
