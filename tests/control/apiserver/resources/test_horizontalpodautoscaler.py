"""HorizontalPodAutoscalers: what they scale, how far and how fast."""

import pytest

from tests.control.apiserver.resources.kinds import created, scaler, status_update_faults, validation_errors
from tests.control.apiserver.seeds import SEEDS, seed


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            seed("HorizontalPodAutoscaler", minReplicas=1, maxReplicas=0, metrics=[{"type": "Pods"}], behavior=None),
            [
                "spec.maxReplicas: Required value: must be set and greater than 0",
                "spec.maxReplicas: Invalid value: 0: must be greater than or equal to `minReplicas`",
                "spec.metrics[0].pods: Required value: must populate information for the given metric source",
            ],
        ),
        (
            scaler(target={"kind": "Deployment", "name": "a/b"}),
            [
                "spec.scaleTargetRef.name: Invalid value: \"a/b\": may not contain '/'",
                'spec.scaleTargetRef.apiVersion: Invalid value: "": apiVersion must specify API group',
            ],
        ),
        (scaler(target={"kind": "ReplicationController", "name": "a", "apiVersion": "v1"}), []),
        (
            scaler(target={"kind": "Deployment", "name": "a", "apiVersion": "a/b/c"}, maxReplicas=-1),
            [
                "spec.maxReplicas: Invalid value: -1: must be greater than or equal to 1",
                "spec.maxReplicas: Invalid value: -1: must be greater than or equal to `minReplicas`",
                'spec.scaleTargetRef.apiVersion: Invalid value: "a/b/c": unexpected GroupVersion string: a/b/c',
            ],
        ),
        (
            scaler(behavior={"scaleUp": {"tolerance": "-1", "policies": [], "stabilizationWindowSeconds": 9999}}),
            [
                "spec.behavior.scaleUp.stabilizationWindowSeconds: Invalid value: 9999: must be less "
                "than or equal to 3600",
                "spec.behavior.scaleUp.policies: Required value: must specify at least one Policy",
                'spec.behavior.scaleUp.tolerance: Invalid value: "-1": must be greater than or equal to 0',
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("HorizontalPodAutoscaler", document) == expected


def test_autoscaler_without_metrics_defaults_to_cpu():
    spec = created("HorizontalPodAutoscaler", seed("HorizontalPodAutoscaler", metrics=None, behavior={}))["spec"]
    assert spec["metrics"][0]["resource"]["target"] == {"type": "Utilization", "averageUtilization": 80}
    assert [rules["selectPolicy"] for rules in spec["behavior"].values()] == ["Max", "Max"]


def test_status_validation_errors_match_upstream():
    assert status_update_faults(
        "HorizontalPodAutoscaler", SEEDS["HorizontalPodAutoscaler"], {"desiredReplicas": -1}, {}
    ) == ["status.desiredReplicas: Invalid value: -1: must be greater than or equal to 0"]
