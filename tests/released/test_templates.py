"""Pods of workloads that the first release stored are not replaced when the workload is written again.

Its API server kept what is empty in a pod template; later ones leave it out.
"""

import msgspec
import pytest

from minik8s.api.apps_v1 import ReplicaSet
from minik8s.control.controllers.workloads.deployment_revisions import find_new_replicaset
from minik8s.control.controllers.workloads.revision_history import history_of, template_restore_patch
from tests.control.controllers.factories import as_revision, daemonset, deployment, replicaset

LABELS = {"app": "web"}


def template(container=None, **spec):
    containers = [{"name": "c", "image": "v1"} | (container or {})]
    return {"metadata": {"labels": LABELS}, "spec": {"containers": containers} | spec}


def is_known(before, after):
    """Whether each kind of owner finds what it has of `before` when its template is `after`."""
    labelled = before | {"metadata": before["metadata"] | {"labels": LABELS | {"pod-template-hash": "x"}}}
    made = msgspec.convert(
        msgspec.to_builtins(replicaset()) | {"spec": {"selector": {"matchLabels": LABELS}, "template": labelled}},
        ReplicaSet,
    )
    revision = as_revision("a", 1, template_restore_patch(daemonset(template=before)))
    found = {
        find_new_replicaset(deployment(template=after), [made]) is made,
        history_of(daemonset(template=after), [revision]).current is revision,
    }
    assert len(found) == 1
    return found.pop()


@pytest.mark.parametrize(
    "before",
    [
        template(nodeSelector={}, tolerations=[], hostname=""),
        template({"command": [], "workingDir": "", "volumeMounts": []}),
        template() | {"metadata": {"labels": LABELS, "annotations": {}}},
    ],
    ids=["pod", "container", "metadata"],
)
def test_pod_templates_that_differ_only_in_empty_fields_are_equal(before):
    assert is_known(before, template())


def test_volume_claim_template_with_empty_metadata_equals_one_without_metadata():
    def claiming(**more):
        return template(volumes=[{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": {}, **more}}}])

    assert is_known(claiming(), claiming(metadata={}))
    assert not is_known(claiming(), claiming(metadata={"labels": {"a": "b"}}))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (template(securityContext={"runAsUser": 0}), template(securityContext={})),
        (template(volumes=[{"name": "v", "emptyDir": {}}]), template(volumes=[{"name": "v"}])),
        (template(nodeSelector={"a": ""}), template()),
        (template({"image": "v2"}), template()),
    ],
    ids=["zero", "object", "label", "image"],
)
def test_pod_templates_that_differ_in_meaningful_fields_are_not_equal(before, after):
    assert not is_known(before, after)


def test_controller_revision_with_undecodable_data_is_ignored():
    assert history_of(daemonset(), [as_revision("a", 1, {"spec": 3})]).current is None
