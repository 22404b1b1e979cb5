"""What an autoscaler measures, and the targets it can have."""

import pytest

from minik8s.control.apiserver.rules.autoscalermetrics import targets_cell
from tests.control.apiserver.resources.kinds import scaler, validation_errors


def metric(kind, field, target, **source):
    return {"type": kind, field: {"target": target, **source}}


CPU = {"name": "cpu"}
HITS = {"metric": {"name": "hits"}}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            scaler(metric("Resource", "resource", {"type": "Value", "value": "1"}, **CPU)),
            [
                "spec.metrics[0].resource.target.averageUtilization: Required value: must set either a "
                "target raw value or a target utilization"
            ],
        ),
        (
            scaler(
                metric("Resource", "resource", {"type": "Often", "averageValue": "0", "averageUtilization": 0}, **CPU)
            ),
            [
                'spec.metrics[0].resource.target.type: Invalid value: "Often": must be either '
                "Utilization, Value, or AverageValue",
                'spec.metrics[0].resource.target.averageValue: Invalid value: "0": must be positive',
                "spec.metrics[0].resource.target.averageUtilization: Invalid value: 0: must be greater than 0",
                "spec.metrics[0].resource.target.averageValue: Forbidden: may not set both a target "
                "raw value and a target utilization",
            ],
        ),
        (
            scaler(metric("Pods", "pods", {"type": "Value", "value": "1"}, **HITS)),
            ["spec.metrics[0].pods.target.averageValue: Required value: must specify a positive target averageValue"],
        ),
        (
            scaler(metric("Object", "object", {"type": "Value"})),
            [
                "spec.metrics[0].object.describedObject.kind: Required value",
                "spec.metrics[0].object.describedObject.name: Required value",
                "spec.metrics[0].object.metric.name: Required value: must specify a metric name",
                "spec.metrics[0].object.target.averageValue: Required value: must set either a target "
                "value or averageValue",
            ],
        ),
        (
            scaler(metric("External", "external", {"type": "Value", "value": "1", "averageValue": "1"}, **HITS)),
            [
                "spec.metrics[0].external.target.value: Forbidden: may not set both a target value for "
                "metric and a per-pod target"
            ],
        ),
        (
            scaler(
                metric(
                    "ContainerResource",
                    "containerResource",
                    {"type": "Utilization", "averageUtilization": 1},
                    name="gpu",
                )
            ),
            [
                'spec.metrics[0].containerResource.name: Invalid value: "gpu": must be a standard '
                "resource type or fully qualified",
                'spec.metrics[0].containerResource.name: Invalid value: "gpu": must be a standard '
                "resource for containers",
                "spec.metrics[0].containerResource.container: Required value: must specify a container",
            ],
        ),
        (
            scaler(
                {"type": "Pods"},
                {},
                metric("Pods", "pods", {"type": "Value", "averageValue": "1"}, **HITS) | {"resource": {}},
            ),
            [
                "spec.metrics[0].pods: Required value: must populate information for the given metric source",
                "spec.metrics[1].type: Required value: must specify a metric source type",
                'spec.metrics[1].type: Unsupported value: "": supported values: "ContainerResource", '
                '"External", "Object", "Pods", "Resource"',
                'spec.metrics[1].type: Unsupported value: "": supported values: "ContainerResource", '
                '"External", "Object", "Pods", "Resource"',
                "spec.metrics[2].resource: Forbidden: must populate the given metric source only",
            ],
        ),
    ],
)
def test_scale_target_and_metrics_are_validated(document, expected):
    assert validation_errors("HorizontalPodAutoscaler", document) == expected


def test_table_marks_average_targets_of_object_and_external_metrics():
    average = {"type": "AverageValue", "averageValue": "1"}
    own = [metric("Resource", "resource", average, **CPU), metric("Pods", "pods", average, **HITS)]
    assert targets_cell(own, []) == "cpu: <unknown>/1, <unknown>/1"
    assert targets_cell([metric("External", "external", average, **HITS)], []) == "<unknown>/1 (avg)"
