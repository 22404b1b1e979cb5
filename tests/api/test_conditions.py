"""Models and plain documents give the same answers about their conditions."""

import msgspec
import pytest

from minik8s.api import conditions, documents, pod_phases
from minik8s.api.core_v1 import Pod

SCHEDULED = {"type": "PodScheduled", "status": "True"}


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (None, None),
        ({"conditions": None}, None),
        ({"conditions": [SCHEDULED]}, None),
        ({"conditions": [SCHEDULED, {"type": "Ready", "status": "Unknown"}]}, "Unknown"),
        ({"conditions": [SCHEDULED, {"type": "Ready", "status": "True"}]}, "True"),
    ],
)
def test_an_object_is_ready_only_if_that_condition_is_true(status, expected):
    document = {"status": status}
    pod = msgspec.convert(document, Pod)
    assert conditions.condition_status(pod, "Ready") == expected
    assert conditions.is_ready(pod) == documents.is_ready(document) == (expected == "True")
    assert conditions.is_condition_true(pod, "Ready") == (expected == "True")
    assert len(conditions.conditions_of(pod)) == len(documents.conditions_of(document))


@pytest.mark.parametrize(
    ("phase", "expected"), [(None, False), ("Running", False), ("Succeeded", True), ("Failed", True)]
)
def test_a_pod_has_ended_in_its_final_phases(phase, expected):
    document = {"status": {"phase": phase}}
    assert pod_phases.has_ended(msgspec.convert(document, Pod)) == documents.has_ended(document) == expected


@pytest.mark.parametrize(
    ("previous", "expected"),
    [
        (None, "now"),
        ({"status": "False", "lastTransitionTime": "then"}, "now"),
        ({"status": "True", "lastTransitionTime": "then"}, "then"),
        ({"status": "True"}, "now"),
    ],
)
def test_the_transition_time_changes_only_with_the_status(previous, expected):
    assert conditions.transition_time(previous, "True", "now") == expected
