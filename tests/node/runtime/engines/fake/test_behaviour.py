"""What annotations have a container do that runs nothing."""

import pytest

from minik8s.node.runtime.engines.fake.behaviour import FakeBehaviour, behaviour_from_annotations
from minik8s.node.runtime.errors import CriCallError

ONCE = {"minik8s.io/restart-policy": "OnFailure"}


def annotated(**annotations: str) -> dict[str, str]:
    return {f"fake.minik8s.io/{key.replace('_', '-')}": value for key, value in annotations.items()}


@pytest.mark.parametrize(
    ("of_container", "of_pod", "attempt", "expected"),
    [
        ({}, {}, 0, FakeBehaviour()),
        (ONCE, {}, 0, FakeBehaviour(runs_s=0)),
        ({}, annotated(exit_code="3"), 7, FakeBehaviour(runs_s=0, exit_code=3, exits_at_start=True)),
        (ONCE, annotated(exit_after_seconds="30"), 0, FakeBehaviour(runs_s=30)),
        ({}, annotated(exit_code="1", exit_after_seconds="5", times="2"), 1, FakeBehaviour(runs_s=5, exit_code=1)),
        ({}, annotated(exit_code="1", exit_after_seconds="5", times="2"), 2, FakeBehaviour()),
        ({}, annotated(start_error="no device"), 0, FakeBehaviour(start_error="no device")),
        ({}, annotated(start_error="no device", times="1"), 1, FakeBehaviour()),
        (ONCE, annotated(cpu="0.25", memory="1Ki"), 0, FakeBehaviour(runs_s=0, cpu_milli=250, memory_bytes=1024)),
        (
            {},
            {"c.fake.minik8s.io/exit-code": "4"} | annotated(exit_code="5"),
            0,
            FakeBehaviour(runs_s=0, exit_code=4, exits_at_start=True),
        ),
        (ONCE, annotated(completion="never"), 0, FakeBehaviour()),
        ({}, {"other.fake.minik8s.io/exit-code": "4"}, 0, FakeBehaviour()),
    ],
)
def test_fake_container_behaviour_is_set_by_pod_and_container_annotations(of_container, of_pod, attempt, expected):
    assert behaviour_from_annotations("c", attempt, of_container, of_pod) == expected


def test_containers_without_annotations_have_default_metrics():
    assert behaviour_from_annotations("c", 0, {}, annotated(cpu="900m")).memory_bytes > 0


@pytest.mark.parametrize(
    ("annotation", "value", "most"),
    [
        ("exit_code", "256", 255),
        ("exit_code", "-1", 255),
        ("times", "x", 10**6),
        ("ready_after_seconds", "5s", 10**9 - 1),
    ],
)
def test_non_numeric_annotation_is_rejected_by_name(annotation, value, most):
    with pytest.raises(CriCallError) as caught:
        behaviour_from_annotations("c", 0, {}, annotated(**{annotation: value}))
    name = annotation.replace("_", "-")
    assert (
        caught.value.message == f'annotation fake.minik8s.io/{name}: "{value}" is not a whole number from 0 to {most}'
    )
