"""What tests wait for."""

import pytest

from minik8s.testing.wait_conditions import describe_actual_state, wait_flags


@pytest.mark.parametrize(
    ("condition", "wanted"),
    [
        ("Available", ["create", "condition=Available"]),
        ("Available=False", ["create", "condition=Available=False"]),
        ("condition=Available", ["create", "condition=Available"]),
        ("jsonpath={.data.a}=b", ["create", "jsonpath={.data.a}=b"]),
        ("delete", ["delete"]),
    ],
)
def test_wait_condition_also_waits_for_the_object_to_be_created(condition: str, wanted: list[str]) -> None:
    assert wait_flags(condition) == wanted


@pytest.mark.parametrize(
    ("condition", "said"),
    [
        ("Ready", "Ready=False (Slow), replicas=2"),
        ("jsonpath={.data.greeting}=Hello Ann", "{.data.greeting} is 'Hello Bob'"),
        ("jsonpath={.data.name}=Ann", "{.data.name} is ''"),
        ("jsonpath={.data[}=Ann", "error parsing jsonpath {.data[}, unterminated array"),
    ],
)
def test_wait_failure_shows_the_actual_state_of_the_object(condition: str, said: str) -> None:
    status = {"conditions": [{"type": "Ready", "status": "False", "reason": "Slow"}], "replicas": 2}
    assert describe_actual_state({"data": {"greeting": "Hello Bob"}, "status": status}, condition) == said
