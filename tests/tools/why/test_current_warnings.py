"""An answer begins with what is wrong now, and no object is called healthy beside a current warning."""

from datetime import datetime

import pytest

from minik8s.tools.why.answers.diagnosis import Diagnosis
from minik8s.tools.why.diagnosis_dispatch import diagnose
from minik8s.tools.why.objects.cluster_objects import cluster_objects_from_documents, resource_of
from tests.tools.why.cluster_states import (
    CRASHED,
    RUNNING,
    Document,
    ask,
    document,
    event,
    node,
    pod,
    service,
    workload,
)


@pytest.mark.parametrize(("port", "is_served"), [(80, False), (8080, True)])
def test_port_that_the_proxy_cannot_serve_is_named_until_it_is_changed(port: int, is_served: bool) -> None:
    web = service(ports=f"port: {port}")
    diagnosis = ask([*web, pod(), node(), event(web[0], "FailedToServe", "10.0.0.7:80/TCP: it needs root")])
    assert diagnosis.is_healthy == is_served
    assert ("80/TCP: it needs root" in diagnosis.cause) != is_served


@pytest.mark.parametrize(("ready_at", "now", "is_healthy"), [(0, 3, False), (2, 3, True), (0, 7, True)])
def test_warning_counts_until_it_is_old_or_the_object_changes(ready_at: int, now: int, is_healthy: bool) -> None:
    web = pod()
    web["status"]["conditions"][0]["lastTransitionTime"] = f"2030-01-01T00:0{ready_at}:00Z"
    objects = cluster_objects_from_documents([web, node(), event(web, "DNSConfigForming", "") | {"type": "Warning"}])
    diagnosis = diagnose("pods", web, objects, now_s=datetime.fromisoformat(f"2030-01-01T00:0{now}:00Z").timestamp())
    assert diagnosis.is_healthy == is_healthy
    assert ("DNSConfigForming" in diagnosis.cause) != is_healthy


RESTARTED = RUNNING | {"restartCount": 1, "lastState": {"terminated": {"reason": "Error", "exitCode": 137}}}
TAKEN = "cannot listen: Address already in use"


def warning(about: Document, reason: str, message: str = "") -> Document:
    return event(about, reason, message) | {"type": "Warning"}


def ask_at(minute: float, *documents: Document) -> Diagnosis:
    now_s = datetime.fromisoformat("2030-01-01T00:00:00Z").timestamp() + 60 * minute
    objects = cluster_objects_from_documents([*documents, node()])
    return diagnose(resource_of(documents[0]), documents[0], objects, now_s=now_s)


@pytest.mark.parametrize(
    ("node_port", "minute", "is_named"), [(30080, 3, True), (30080, 6.2, True), (30081, 3, False), (30080, 7, False)]
)
def test_node_port_of_another_program_is_named_while_the_proxy_warns(
    node_port: int, minute: float, is_named: bool
) -> None:
    written = [{"time": "2030-01-01T00:02:00Z"}]
    web = service(ports=f"port: 8080, nodePort: {node_port}", managedFields=written)
    diagnosis = ask_at(minute, *web, pod(), warning(web[0], "FailedToServe", f"127.0.0.1:30080/TCP: {TAKEN}"))
    assert ("another program has the node port 30080" in diagnosis.cause) == is_named
    assert diagnosis.is_healthy != is_named


@pytest.mark.parametrize(("revision", "is_healthy"), [("9", True), ("11", False)])
@pytest.mark.parametrize("kind", ["Pod", "example.com/v1/Database"])
def test_warning_in_the_second_of_a_write_counts_if_it_came_later(kind: str, revision: str, is_healthy: bool) -> None:
    ready = "status: {conditions: [{type: Ready, status: 'True'}]}"
    about = pod() if kind == "Pod" else document(kind, "db", ready)
    about["metadata"] |= {"resourceVersion": "10", "managedFields": [{"time": "2030-01-01T00:01:00Z"}]}
    warned = warning(about, "Odd")
    warned["metadata"]["resourceVersion"] = revision
    assert ask_at(2, about, warned).is_healthy == is_healthy


def test_old_restart_does_not_hide_a_port_that_is_not_served() -> None:
    web = service()
    unserved = warning(web[0], "FailedToServe", "10.0.0.7:80/TCP: it needs root")
    assert "exit code 137" in ask([*web, pod(state=RESTARTED)]).cause
    assert "80/TCP: it needs root" in ask([*web, pod(state=RESTARTED), unserved]).cause


def test_message_of_the_kubelet_about_a_lost_container_is_not_quoted_as_its_output() -> None:
    lost = {"reason": "ContainerStatusUnknown", "exitCode": 137, "message": "The container could not be located"}
    cause = ask([pod(state=RESTARTED | {"lastState": {"terminated": lost}})]).cause
    assert "no longer on its node" in cause
    assert "printed" not in cause


def test_current_warning_comes_before_an_old_restart() -> None:
    web = pod(state=RESTARTED)
    assert ask_at(2, web, warning(web, "Odd")).cause.startswith("Pod shop/web has the warning Odd; ")


def test_old_restart_does_not_hide_the_failure_of_another_container() -> None:
    web = pod(state=RESTARTED)
    web["spec"]["containers"].append({"name": "d", "image": "web:1"})
    failed = {"name": "d", "state": {"terminated": {"reason": "Error", "exitCode": 3}}}
    web["status"]["containerStatuses"].append(failed)
    assert "container d ended with exit code 3" in ask([web]).cause


def test_old_restart_does_not_hide_a_rollout_that_has_failed() -> None:
    documents = workload("Deployment", pod("web-1", state=RESTARTED))
    documents[0]["status"]["conditions"] = [{"type": "Progressing", "status": "False", "message": "it timed out"}]
    assert ask(documents).cause == "Deployment shop/web: it timed out"


@pytest.mark.parametrize("has_sandbox", ["True", "False"])
def test_volume_that_cannot_be_mounted_comes_before_the_last_end_of_the_container(has_sandbox: str) -> None:
    message = 'MountVolume.SetUp failed for volume "data": path "/volumes/a" does not exist'
    waiting = {"ready": False, "state": {"waiting": {"reason": "ContainerCreating", "message": message}}}
    db = pod(spec="volumes: [{name: data, hostPath: {path: /volumes/a}}]", state=RESTARTED | waiting)
    db["status"]["conditions"].append({"type": "PodReadyToStartContainers", "status": has_sandbox})
    assert ask([db, warning(db, "FailedMount", message)]).cause == f"Pod shop/web does not start: {message}"


@pytest.mark.parametrize(("address", "is_shared"), [("127.9.0.2", True), ("10.9.0.2", False)])
def test_server_on_all_addresses_is_told_of_pod_ip_if_it_shares_the_network(address: str, is_shared: bool) -> None:
    web = pod(state=CRASHED)
    web["status"]["podIP"] = address
    diagnosis = ask([web], {"web/c": "OSError: [Errno 98] Address already in use"})
    assert ("must listen on $POD_IP" in diagnosis.cause) == is_shared


def test_server_that_has_taken_the_port_of_its_service_is_told_of_pod_ip() -> None:
    web = service(ports="port: 8080")
    diagnosis = ask([*web, pod(), warning(web[0], "FailedToServe", f"10.0.0.7:8080/TCP: {TAKEN}")])
    assert not diagnosis.is_healthy and "POD_IP" in diagnosis.advice


def test_taken_port_is_named_when_the_warnings_of_many_nodes_are_combined() -> None:
    web = service(ports="port: 8080, nodePort: 30080")
    combined = warning(web[0], "FailedToServe", f"(combined from similar events): 127.0.0.9:30080/TCP: {TAKEN}")
    assert "another program has the node port 30080" in ask([*web, pod(), combined]).cause


def test_another_node_port_is_no_advice_for_sctp() -> None:
    web = service(ports="port: 8080, nodePort: 30080, protocol: SCTP")
    diagnosis = ask([*web, pod(), warning(web[0], "FailedToServe", "127.0.0.1:30080/SCTP: only TCP and UDP")])
    assert diagnosis.advice == "Use TCP or UDP, or `minik8s up --engine oci`."


MEASURED = {"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": 10}}}


@pytest.mark.parametrize(
    ("reason", "second_metric", "is_healthy"),
    [
        ("FailedComputeMetricsReplicas", MEASURED, True),
        ("FailedGetResourceMetric", MEASURED, True),
        ("FailedGetScale", MEASURED, True),
        ("FailedGetResourceMetric", {"type": "Resource"}, False),
        ("FailedUpdateStatus", MEASURED, False),
    ],
)
def test_late_warning_of_an_autoscaler_counts_unless_its_status_shows_that_step_to_work(
    reason: str, second_metric: Document, is_healthy: bool
) -> None:
    spec = "spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}"
    scaler = document("autoscaling/v2/HorizontalPodAutoscaler", "web", spec)
    conditions = [{"type": name, "status": "True"} for name in ("AbleToScale", "ScalingActive")]
    for condition in conditions:
        condition["lastTransitionTime"] = "2030-01-01T00:00:00Z"
    scaler["status"] = {"conditions": conditions, "currentMetrics": [MEASURED, second_metric]}
    answer = ask([scaler, *workload("Deployment", pod(state=RUNNING)), warning(scaler, reason)])
    assert answer.is_healthy == is_healthy
    assert (reason in answer.cause) != is_healthy


@pytest.mark.parametrize(
    ("reason", "is_healthy"), [("FailedGetResourceMetric", True), ("FailedGetExternalMetric", False)]
)
def test_autoscaler_at_zero_needs_no_metrics_of_pods(reason: str, is_healthy: bool) -> None:
    spec = "spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: example.com/v1, kind: Shop, name: web}}"
    scaler = document("autoscaling/v2/HorizontalPodAutoscaler", "web", spec)
    condition = {"status": "True", "lastTransitionTime": "2030-01-01T00:00:00Z"}
    scaler["status"] = {"conditions": [condition | {"type": name} for name in ("ScaledToZero", "ScalingActive")]}
    assert ask([scaler, warning(scaler, reason)]).is_healthy == is_healthy
