"""`why` names what keeps an autoscaler from adding pods."""

import pytest

from minik8s.api.documents import Document
from minik8s.tools.why.answers.diagnosis import Level
from minik8s.tools.why.answers.verdict import ObservedRequest, RequestOutcome, decide_verdict
from tests.tools.why.cluster_states import RUNNING, ask, command_of, document, owned, parse, pod, service, workload

UNABLE = "unable to fetch metrics from resource metrics API"
ACTIVE = "{type: ScalingActive, status: 'True'}"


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


def at_zero(
    conditions: str = ACTIVE, target: str = "apiVersion: apps/v1, kind: Deployment, name: web"
) -> list[Document]:
    """The Deployment web without pods, and an autoscaler that has scaled its target to zero."""
    metric = "{type: Object, object: {metric: {name: queue}, target: {value: 5}}}"
    spec = f"spec: {{minReplicas: 0, maxReplicas: 3, metrics: [{metric}], scaleTargetRef: {{{target}}}}}"
    status = f"status: {{conditions: [{{type: ScaledToZero, status: 'True'}}, {conditions}]}}"
    deployment, *_ = workload("Deployment", pod(), spec="replicas: 0")
    return [deployment, document("autoscaling/v2/HorizontalPodAutoscaler", "web", f"{spec}, {status}")]


@pytest.mark.parametrize(
    ("target", "level"),
    [
        ("apiVersion: apps/v1, kind: Deployment, name: web", Level.NOTE),
        ("apiVersion: example.com/v2, kind: Shop, name: main", Level.NOTE),
        ("apiVersion: apps/v1, kind: Deployment, name: other", Level.PROBLEM),
        ("apiVersion: example.com/v1, kind: Deployment, name: web", Level.PROBLEM),
    ],
    ids=["the workload", "its owner", "another name", "another group"],
)
def test_service_without_pods_is_a_note_if_an_autoscaler_has_removed_them(target: str, level: Level) -> None:
    deployment, autoscaler = at_zero(target=target)
    owned(deployment, document("example.com/v1/Shop", "main"))
    assert ask([service()[0], deployment, autoscaler]).level is level


@pytest.mark.parametrize(
    ("conditions", "cause"),
    [
        ("{type: ScalingActive, status: 'False', message: no such queue}", "no such queue"),
        (ACTIVE + ", {type: AbleToScale, status: 'False', message: refused}", "refused"),
        (ACTIVE + ", {type: ScalingLimited, status: 'True', reason: ScaleUpLimit}", "allows none to be added to 0"),
    ],
    ids=["no metric", "refused scale", "only a percentage"],
)
def test_workload_that_cannot_leave_zero_is_a_problem(conditions: str, cause: str) -> None:
    documents = [service()[0], *at_zero(conditions)]
    for asked in documents:
        answer = ask([asked, *(other for other in documents if other is not asked)])
        assert answer.is_problem and cause in answer.cause
        assert answer.cause.count(cause) == 1


def test_service_at_zero_explains_a_failed_request() -> None:
    verdict = decide_verdict([ask([service()[0], *at_zero()])], ObservedRequest(RequestOutcome.FAILED, "503"))
    assert verdict.cause.endswith("has scaled it to 0; and 503") and "minReplicas" in verdict.advice


def test_service_at_zero_is_a_problem_of_a_webhook() -> None:
    hook = "webhooks: [{name: a.example.com, clientConfig: {service: {namespace: shop, name: web, port: 80}}}]"
    configuration = document("admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration", "a", hook)
    answer = ask([configuration, service()[0], *at_zero()])
    assert answer.is_problem and "has scaled it to 0" in answer.cause


@pytest.mark.parametrize(
    ("kind", "field"),
    [("policy/v1/PodDisruptionBudget", "selector"), ("networking.k8s.io/v1/NetworkPolicy", "podSelector")],
)
@pytest.mark.parametrize("app", ["web", "other"])
def test_selector_that_matches_a_workload_at_zero_is_right(kind: str, field: str, app: str) -> None:
    selecting = document(kind, "web") | {"spec": {field: parse(f"matchLabels: {{app: {app}}}")}}
    assert (ask([selecting, *at_zero()]).level is Level.NOTE) == (app == "web")
