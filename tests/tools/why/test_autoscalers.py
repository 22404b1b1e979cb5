"""`why` tells an autoscaler that is slowed down from one that can never leave zero."""

import pytest

from tests.tools.why.cluster_states import RUNNING, ask, document, pod, workload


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
