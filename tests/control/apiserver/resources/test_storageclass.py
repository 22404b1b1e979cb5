"""StorageClasses: reclaim policies, topologies, and what never changes."""

import pytest

from tests.control.apiserver.resources.kinds import META, NAME, places, update_faults, validation_errors


def test_validation_errors_match_upstream():
    assert validation_errors("StorageClass", {"metadata": NAME, "reclaimPolicy": "Recycle", "provisioner": "a"}) == [
        'reclaimPolicy: Unsupported value: "Recycle": supported values: "Delete", "Retain"'
    ]


def test_errors_for_immutable_fields_match_upstream():
    assert update_faults("StorageClass", {"provisioner": "a"} | META, {"provisioner": "b"} | META) == [
        'provisioner: Invalid value: "a": field is immutable'
    ]


def topology(*expressions):
    terms = [{"matchLabelExpressions": [{"key": key, "values": values} for key, values in expressions]}]
    return META | {"provisioner": "a.b", "allowedTopologies": terms}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (topology(("a", [])), ["allowedTopologies[0].matchLabelExpressions[0].values"]),
        (
            topology(("a", ["x", "x"]), ("a", ["y"])),
            [f"allowedTopologies[0].matchLabelExpressions{place}" for place in ("[0].values[1]", "[1].key")],
        ),
    ],
)
def test_invalid_fields_are_rejected(document, expected):
    assert places(validation_errors("StorageClass", document)) == expected
