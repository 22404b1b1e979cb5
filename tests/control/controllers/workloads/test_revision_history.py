"""What a ControllerRevision holds."""

import msgspec
import pytest

from minik8s.api.apps_v1 import CONTROLLERREVISIONS, DAEMONSETS
from minik8s.control.controllers.workloads.daemonset import DaemonSetController
from minik8s.control.controllers.workloads.revision_history import (
    HASH,
    WorkloadRevisions,
    revisions_beyond_limit,
    template_restore_patch,
)
from tests.control.controllers.factories import as_revision, changed, daemonset, node, owned_by, template
from tests.control.controllers.single_steps import SteppedCluster


def test_controller_revision_data_is_serialized_with_sorted_keys():
    spec = {"restartPolicy": "Always", "containers": [{"name": "c", "image": "i"}]}
    owner = daemonset(template={"spec": spec, "metadata": {"labels": {"b": "1", "a": "2"}}})
    assert msgspec.json.encode(template_restore_patch(owner)) == (
        b'{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"a":"2","b":"1"}},'
        b'"spec":{"containers":[{"image":"i","name":"c"}],"restartPolicy":"Always"}}}}'
    )


@pytest.mark.parametrize(
    ("limit", "live", "keeps_live", "deleted"),
    [
        (None, [], False, [1, 2]),
        (10, ["r1"], False, [2, 3]),
        (10, ["r1"], True, [2]),
        (13, [], False, []),
        (-1, [], False, []),
    ],
)
def test_oldest_unused_revisions_beyond_the_limit_are_deleted(limit, live, keeps_live, deleted):
    history = WorkloadRevisions(None, [as_revision(f"r{number}", number, {}) for number in range(1, 13)])
    surplus = revisions_beyond_limit(daemonset(revisionHistoryLimit=limit), history, live, keeps_live=keeps_live)
    assert [one.revision for one in surplus] == deleted


def test_rollback_makes_the_earlier_revision_the_newest():
    cluster = SteppedCluster(DaemonSetController, daemonset())
    for image, numbers in [("v1", [1]), ("v2", [1, 2]), ("v3", [1, 2, 3]), ("v1", [4, 2, 3])]:
        cluster.change(DAEMONSETS, "agent", spec={"template": template(image)})
        assert [one.revision for one in cluster.settle().all(CONTROLLERREVISIONS)] == numbers


def test_revision_has_the_change_cause_and_is_adopted_again_as_an_orphan():
    cause = {"kubernetes.io/change-cause": "first"}
    cluster = SteppedCluster(DaemonSetController, changed(daemonset(), metadata={"annotations": cause})).settle()
    meta = cluster.only(CONTROLLERREVISIONS).metadata
    assert (meta.annotations, meta.labels) == (cause, {"app": "web", HASH: meta.name.removeprefix("agent-")})
    cluster.change(CONTROLLERREVISIONS, meta.name, metadata={"ownerReferences": None})
    assert cluster.update_caches() == {"d/agent"}
    assert cluster.reconcile() == ["patch controllerrevisions agent-*"]


@pytest.mark.parametrize(
    ("difference", "collisions"),
    [
        ({}, None),
        ({"data": {"other": 1}}, 1),
        ({"metadata": {"ownerReferences": None}}, 1),
        ({"metadata": {"ownerReferences": owned_by("other")}}, 1),
    ],
)
def test_taken_name_is_a_collision_unless_it_is_the_same_revision(difference, collisions):
    cluster = SteppedCluster(DaemonSetController, daemonset())
    cluster.reconcile()
    cluster.add(changed(cluster.only(CONTROLLERREVISIONS), **difference))
    assert ("raise AlreadyExists" in cluster.reconcile(is_stale=True)) == bool(collisions)
    assert cluster.only(DAEMONSETS).status.collisionCount == collisions


def test_revision_gets_another_name_after_a_collision():
    cluster = SteppedCluster(DaemonSetController, daemonset()).settle()
    cluster.add(changed(cluster.only(CONTROLLERREVISIONS), metadata={"ownerReferences": owned_by("other")}))
    assert cluster.reconcile()[-1] == "raise AlreadyExists"
    assert cluster.reconcile() == ["create controllerrevisions agent-*"]


def test_no_pod_is_created_without_its_revision():
    cluster = SteppedCluster(DaemonSetController, daemonset(), node())
    cluster.refused["create controllerrevisions"] = "Forbidden"
    assert cluster.reconcile() == ["create controllerrevisions agent-*", "raise Forbidden"]


def test_revision_with_another_spelling_of_the_template_is_still_the_current_one():
    cluster = SteppedCluster(DaemonSetController, daemonset()).settle()
    revision = cluster.only(CONTROLLERREVISIONS)
    revision.data["spec"]["template"]["metadata"]["creationTimestamp"] = None
    cluster.add(revision)
    assert cluster.reconcile() == []
