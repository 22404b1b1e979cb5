"""Reading objects that are plain documents."""

import pytest

from minik8s.api import documents

TEMPLATE = {"spec": {"containers": [{"name": "main"}], "initContainers": [{"name": "init"}]}}


@pytest.mark.parametrize(
    "document", [{}, {"metadata": None, "spec": None}, {"metadata": {"labels": None, "ownerReferences": None}}]
)
def test_null_and_missing_fields_are_empty(document):
    assert documents.name_of(document) == documents.namespace_of(document) == documents.node_of(document) == ""
    assert documents.labels_of(document) == documents.annotations_of(document) == {}
    assert documents.controller_of(document) is None
    assert not documents.is_terminating(document)
    assert documents.phase_of(document) == ""
    assert documents.condition_status(document, "Ready") is None
    assert not documents.containers_of(documents.pod_template_of(document))


@pytest.mark.parametrize(
    ("phase", "deleted", "expected"),
    [("Pending", None, True), ("Running", "2026-01-01T00:00:00Z", False), ("Failed", None, False)],
)
def test_a_pod_is_active_until_it_ends_or_is_deleted(phase, deleted, expected):
    assert documents.is_active({"metadata": {"deletionTimestamp": deleted}, "status": {"phase": phase}}) == expected


def test_the_controller_is_the_owner_that_says_so():
    owners = [{"name": "other"}, {"name": "web", "controller": True}]
    assert documents.controller_of({"metadata": {"ownerReferences": owners}}) == owners[1]


@pytest.mark.parametrize("status", ["ready", {"conditions": {"Ready": "True"}}, {"conditions": ["Ready", {}]}])
def test_a_custom_status_of_another_shape_has_no_ready_condition(status):
    assert documents.find_condition({"status": status}, "Ready") is None


@pytest.mark.parametrize("spec", [{"template": TEMPLATE}, {"jobTemplate": {"spec": {"template": TEMPLATE}}}])
def test_workloads_and_cronjobs_have_a_template_with_init_containers_first(spec):
    template = documents.pod_template_of({"spec": spec})
    assert [container["name"] for container in documents.containers_of(template)] == ["init", "main"]
