"""Namespaces: how they begin, and when they terminate."""

import pytest

from tests.control.apiserver.resources.kinds import (
    META,
    created,
    places,
    status_faults,
    status_update_faults,
    updated,
    validation_errors,
)
from tests.control.apiserver.seeds import SEEDS


def test_namespace_gets_its_name_label_and_finalizer():
    made = created("Namespace", {"metadata": {"name": "team"}, "status": {"phase": "Odd"}})
    assert made["metadata"]["labels"] == {"kubernetes.io/metadata.name": "team"}
    assert (made["spec"], made["status"]) == ({"finalizers": ["kubernetes"]}, {"phase": "Active"})
    kept = updated("Namespace", {"metadata": {"name": "team"}, "spec": {"finalizers": []}}, made)
    assert kept["spec"] == {"finalizers": ["kubernetes"]}


def test_terminating_phase_without_deletion_and_unqualified_finalizers_are_rejected():
    assert places(status_faults("Namespace", {"phase": "Terminating"}, META)) == ["status.Phase"]
    assert status_faults("Namespace", {"conditions": []}, META) == []
    assert places(validation_errors("Namespace", META | {"spec": {"finalizers": ["a"]}})) == ["spec.finalizers"]


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        ({"phase": "Active"}, {}, []),
        (
            {"phase": "Terminating"},
            {},
            ["status.Phase: Invalid value: \"Terminating\": may only be 'Active' if `deletionTimestamp` is empty"],
        ),
    ],
)
def test_status_validation_errors_match_upstream(new, old, expected):
    assert status_update_faults("Namespace", SEEDS["Namespace"], new, old) == expected
