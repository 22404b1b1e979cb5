"""What the programs must keep of what others write to their objects."""

import json

import pytest

from minik8s.harness.changes import StoreChange
from minik8s.sweep.disturbances.foreign_fields import (
    autoscaled_workloads,
    lost_metadata,
    reset_replicas,
    undone_restarts,
)
from minik8s.sweep.observation.differences import is_harmful
from tests.sweep.disturbances.test_catalog import NAMES, document

KEY = "example.com/minik8s-sweep"
RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"


def test_a_finalizer_and_an_annotation_must_stay_unless_the_object_is_another_one() -> None:
    written = [document("Service")]
    assert [each.path for each in lost_metadata(written, written, {}, NAMES)] == [
        "metadata.finalizers",
        "metadata.annotations",
    ]
    kept = document("Service", metadata={"finalizers": [KEY], "annotations": {KEY: "added"}})
    assert not [*lost_metadata(written, [kept], {}, NAMES)]
    assert not [*lost_metadata(written, [document("Service", metadata={"uid": "new"})], {}, NAMES)]


@pytest.mark.parametrize(("least", "most", "counts"), [(1, 3, [3]), (1, 2, [1]), (2, 2, [])])
def test_a_workload_is_scaled_within_the_limits_of_its_autoscaler(least: int, most: int, counts: list[int]) -> None:
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "minReplicas": least, "maxReplicas": most}
    documents = [document("HorizontalPodAutoscaler", spec=spec), document("Deployment", spec={"replicas": 2})]
    assert [count for _, count in autoscaled_workloads(documents)] == counts


@pytest.mark.parametrize(("own_revisions", "count"), [({0, 2}, 0), ({3}, 1)])
def test_only_a_write_of_the_programs_counts_as_a_reset(own_revisions: set[int], count: int) -> None:
    versions = [document("Deployment", spec={"replicas": each}) for each in (1, 2, 2, 1)]
    changes = [
        StoreChange("deployments/default/web", json.dumps(each).encode(), False, revision, 0.0)
        for revision, each in enumerate(versions)
    ]
    assert len([*reset_replicas(versions[:1], changes, own_revisions, NAMES)]) == count


@pytest.mark.parametrize(("field", "harms"), [("replicas", [True, True]), ("serviceAnnotations", [True, False])])
def test_a_program_may_replace_the_annotations_if_its_users_can_set_them(field: str, harms: list[bool]) -> None:
    written, schema = [document("Service")], {"properties": {"spec": {"properties": {field: {"type": "object"}}}}}
    assert [*map(is_harmful, lost_metadata(written, written, schema, NAMES))] == harms


@pytest.mark.parametrize(
    ("kept", "harms"), [(["own", RESTARTED_AT], []), (["own"], [False]), ([RESTARTED_AT], [True]), ([], [True])]
)
def test_a_program_may_undo_a_restart_but_must_keep_its_own_annotations(kept: list[str], harms: list[bool]) -> None:
    before, after = (
        [document("Deployment", spec={"template": {"metadata": {"annotations": dict.fromkeys(keys, "a")}}})]
        for keys in (["own"], kept)
    )
    assert [*map(is_harmful, undone_restarts(before, after, NAMES))] == harms
