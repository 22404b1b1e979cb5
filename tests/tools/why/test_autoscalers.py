"""`why` names what keeps an autoscaler from adding pods."""

import pytest

from tests.tools.why.cluster_states import RUNNING, ask, command_of, document, pod, workload

UNABLE = "unable to fetch metrics from resource metrics API"


@pytest.mark.parametrize(
    ("desired", "reason", "is_problem"),
    [(0, "ScaleUpLimit", True), (2, "ScaleUpLimit", False), (0, "DesiredWithinRange", False)],
)
def test_policy_that_adds_no_pod_to_zero_is_a_problem(desired: int, reason: str, is_problem: bool) -> None:
    spec = "spec: {minReplicas: 0, maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}"
    limited = f"{{type: ScalingLimited, status: '{reason == 'ScaleUpLimit'}', reason: {reason}}}"
    status = f"status: {{desiredReplicas: {desired}, conditions: [{{type: ScalingActive, status: 'True'}}, {limited}]}}"
    autoscaler = document("autoscaling/v2/HorizontalPodAutoscaler", "web", f"{spec}, {status}")
    answer = ask([autoscaler, *workload("Deployment", pod(state=RUNNING))])
    assert answer.is_problem == is_problem == ("allows none to be added to 0" in answer.cause)


@pytest.mark.parametrize(
    ("message", "is_missing"),
    [
        (f"{UNABLE}: the server could not find the requested resource (get pods.metrics.k8s.io)", True),
        (f"{UNABLE}: the server is currently unable to handle the request (get pods.metrics.k8s.io)", False),
        ("no metrics returned from resource metrics API", False),
    ],
)
def test_metrics_server_is_missing_only_if_its_api_was_not_found(message: str, is_missing: bool) -> None:
    spec = "spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}"
    status = f"status: {{conditions: [{{type: ScalingActive, status: 'False', message: '{message}'}}]}}"
    autoscaler = document("autoscaling/v2/HorizontalPodAutoscaler", "web", f"{spec}, {status}")
    answer = ask([autoscaler, *workload("Deployment", pod(state=RUNNING))])
    assert answer.is_problem
    assert ("has no metrics server" if is_missing else message) in answer.cause


@pytest.mark.parametrize(("metric", "can_wake"), [("External", True), ("Resource", False)])
def test_workload_at_zero_is_scaled_by_hand_only_if_its_autoscaler_has_nothing_to_measure(
    metric: str, can_wake: bool
) -> None:
    spec = (
        f"spec: {{metrics: [{{type: {metric}}}], scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: web}}}}"
    )
    conditions = "{type: ScaledToZero, status: 'True'}, {type: ScalingActive, status: 'False'}"
    autoscaler = document(
        "autoscaling/v2/HorizontalPodAutoscaler", "web", f"{spec}, status: {{conditions: [{conditions}]}}"
    )
    deployment, *_ = workload("Deployment", pod(state=RUNNING), spec="replicas: 0")
    answer = ask([deployment, autoscaler])
    assert ("HorizontalPodAutoscaler shop/web has scaled it to 0" in answer.cause) == can_wake == (not answer.fix)
    assert can_wake or "--replicas=1" in command_of(ask([autoscaler, deployment]))
