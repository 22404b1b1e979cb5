"""Causes fit into an answer, and repeated values are found."""

from minik8s.api.errors import Cause, invalid
from minik8s.control.apiserver.bodies.validation_causes import duplicate_indices


def test_positions_of_duplicate_values_are_found():
    assert duplicate_indices(["a", "b", "a", "a"]) == {2, 3}
    assert duplicate_indices([{"a": [1]}, {"a": [2]}, {"a": [1]}]) == {2}


def test_causes_of_an_error_are_limited_to_about_a_megabyte():
    causes = [Cause("FieldValueInvalid", "x" * 100_000, "spec")] * 1000
    assert len(invalid("Pod", "", "a", causes).causes) == 11
    assert len(invalid("Pod", "", "a", causes[:3]).causes) == 3
