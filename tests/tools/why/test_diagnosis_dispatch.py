"""The questions of `minik8s why`, with states of objects that test clusters do not have."""

import base64
import json
import shlex
from typing import Any

import pytest

from minik8s.api.patches.json_patch import apply_json_patch
from minik8s.tools.why.answers.diagnosis import Diagnosis, Level
from minik8s.tools.why.diagnosis_dispatch import diagnose
from minik8s.tools.why.objects.cluster_objects import (
    ClusterObjects,
    ObjectsNotFetchedYet,
    cluster_objects_from_documents,
    similar_name,
)
from minik8s.tools.why.objects.spec_edits import APPEND, FieldEdit, patch_operations
from tests.helpers.factories import node_document, pod_document

Document = dict[str, Any]
LIMITS = {"resources": {"limits": {"memory": "64Mi"}}}


def pod_with(status: Document, container: Document | None = None, **spec: Any) -> Document:
    """A pod on the node n1 with one container, and the state of that."""
    states = {"containerStatuses": [{"name": "c", "restartCount": 4, **status}]} if "state" in status else status
    container = {"name": "c", "image": "shop/web:1.72", **(container or {})}
    metadata = {"namespace": "shop", "uid": "u"}
    document = pod_document(container=container, metadata=metadata, spec={"nodeName": "n1", **spec})
    return document | {"status": {"phase": "Running", **states}}


def node_with_image(ready: str = "True", message: str = "") -> Document:
    condition = {"type": "Ready", "status": ready, "message": message}
    images = [{"names": ["docker.io/shop/web@sha256:1", "docker.io/shop/web:1.27"]}]
    return node_document("n1", status={"conditions": [condition], "images": images})


def event(reason: str, message: str) -> Document:
    """An event about the pod."""
    about = {"kind": "Pod", "name": "web", "namespace": "shop", "uid": "u"}
    metadata = {"name": reason, "namespace": "shop"}
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": metadata,
        "involvedObject": about,
        "reason": reason,
        "message": message,
    }


def waiting(reason: str, message: str = "") -> Document:
    return {"state": {"waiting": {"reason": reason, "message": message}}}


def ended(reason: str, code: int) -> Document:
    return {**waiting("CrashLoopBackOff"), "lastState": {"terminated": {"reason": reason, "exitCode": code}}}


REFUSED = event("Unhealthy", "Liveness probe failed: dial tcp 10.0.0.1:80: connect: connection refused")
SHELL = {"command": ["sh", "-c", "serve"]}
NOT_IN_PATH = 'unable to start container process: exec: "slep": executable file not found in $PATH'
NOT_AT_PATH = 'unable to start container process: exec: "/app/serve": stat /app/serve: no such file or directory'
HOOK = {"lifecycle": {"postStart": {"exec": {"command": ["false"]}}}}
PROBE = {"livenessProbe": {"tcpSocket": {"port": 80}}}
SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "registry", "namespace": "shop"},
    "type": "kubernetes.io/dockerconfigjson",
}
EVICTED = "The node was low on resource: memory. Container c was using 900Mi, request is 0, has larger consumption."


@pytest.mark.parametrize(
    ("document", "others", "cause", "change"),
    [
        (pod_with(ended("OOMKilled", 137), LIMITS), [], "lack of memory, with a limit of 64Mi (4 restarts)", ""),
        (pod_with(ended("Error", 1)), [], "ended with exit code 1", ""),
        (
            pod_with(ended("Error", 137), PROBE),
            [event("Killing", "Container c failed liveness probe"), REFUSED],
            "the liveness probe of container c fails",
            "startupProbe",
        ),
        (
            pod_with(ended("Error", 137), PROBE | {"ports": [{"containerPort": 8080}]}),
            [event("Killing", "Container c failed liveness probe"), REFUSED],
            "the liveness probe of container c fails",
            '"tcpSocket":{"port":8080}',
        ),
        (pod_with(ended("Error", 127), SHELL), [], "ended with exit code 127", ""),
        (pod_with(waiting("RunContainerError", "internal error in StartContainer"), SHELL), [], "internal error", ""),
        (pod_with(waiting("RunContainerError", "mount /data: no such file"), SHELL), [], "mount /data", ""),
        (pod_with(waiting("RunContainerError", 'exec: "sh": not found'), SHELL), [], "no program 'sh'", "replace"),
        (pod_with(waiting("RunContainerError", NOT_IN_PATH), {"args": ["slep", "9"]}), [], "no program 'slep'", ""),
        (pod_with(waiting("RunContainerError", NOT_AT_PATH)), [], "no program '/app/serve'", ""),
        (pod_with(waiting("PostStartHookError", "exited with 1"), HOOK), [], "the postStart hook", '"lifecycle":{}'),
        (pod_with(waiting("ErrImageNeverPull")), [], "imagePullPolicy Never forbids", "IfNotPresent"),
        (
            pod_with(waiting("ImagePullBackOff", "not found")),
            [node_with_image()],
            "the image shop/web:1.72 cannot be pulled",
            "",
        ),
        (
            pod_with(waiting("ImagePullBackOff", "not found"), {"image": "shop/wbe:1.27"}),
            [node_with_image()],
            "the image shop/wbe:1.27 cannot be pulled",
            '"shop/web:1.27"',
        ),
        (
            pod_with(waiting("ErrImagePull", "401 Unauthorized")),
            [SECRET],
            "does not use the Secret registry",
            "imagePullSecrets",
        ),
        (
            pod_with(waiting("InvalidImageName"), {"image": "Web: 1"}),
            [],
            "'Web: 1' is not a valid image name",
            '"web:1"',
        ),
        (
            pod_with(waiting("CreateContainerConfigError", "container has runAsNonRoot and image will run as root")),
            [],
            "must not run as root",
            "runAsUser",
        ),
        (
            pod_with({"phase": "Failed", "reason": "Evicted", "message": EVICTED}),
            [],
            "was evicted: The node was low",
            "delete pod web",
        ),
        (pod_with({}), [node_with_image("Unknown")], "its kubelet has stopped reporting", ""),
        (
            pod_with({}, readinessGates=[{"conditionType": "lb"}]),
            [node_with_image()],
            "the condition lb of its readinessGates",
            "",
        ),
        (pod_with({}), [], "there is no node n1", "delete pod web --force"),
    ],
)
def test_pod_problems_are_diagnosed(document: Document, others: list[Document], cause: str, change: str) -> None:
    diagnosis = diagnose("pods", document, cluster_objects_from_documents([document, *others]))
    assert cause in diagnosis.cause
    assert change in (diagnosis.fix.command_line() if diagnosis.fix else "")
    assert bool(change) == bool(diagnosis.fix)
    assert bool(change) == bool(diagnosis.fix and diagnosis.assumption)


@pytest.mark.parametrize(
    ("finalizers", "others", "cause"),
    [
        (["a", "b/c"], [node_with_image()], "it has the finalizer a"),
        ([], [node_with_image("Unknown")], "its node n1 is not ready"),
        ([], [], "its node n1 no longer exists"),
        ([], [node_with_image()], "its containers have 30 s to end"),
    ],
)
def test_stuck_pod_deletions_are_diagnosed(finalizers: list[str], others: list[Document], cause: str) -> None:
    document = pod_with({})
    document["metadata"] |= {"deletionTimestamp": "t", "deletionGracePeriodSeconds": 30, "finalizers": finalizers}
    assert cause in diagnose("pods", document, cluster_objects_from_documents([document, *others])).cause


def test_fix_for_a_bare_pod_replaces_it_without_server_added_fields() -> None:
    token = {"name": "kube-api-access-x", "projected": {"sources": []}}
    mount = {"name": "kube-api-access-x", "mountPath": "/t"}
    document = pod_with(
        ended("OOMKilled", 137), {**LIMITS, "args": ["-Xmx64m"], "volumeMounts": [mount]}, volumes=[token]
    )
    fix = diagnose("pods", document, cluster_objects_from_documents([document])).fix
    assert fix is not None and fix.runs == (("replace", "--force", "-f", "-"),)
    assert json.loads(fix.stdin) == {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {
            "containers": [
                {
                    "name": "c",
                    "image": "shop/web:1.72",
                    "args": ["-Xmx64m"],
                    "resources": {"limits": {"memory": "128Mi"}},
                }
            ]
        },
    }


def test_suggested_commands_are_shell_quoted() -> None:
    name = "it's $(reboot) `reboot`"
    document = pod_with(waiting("InvalidImageName"), {"image": name})
    fix = diagnose("pods", document, cluster_objects_from_documents([document])).fix
    assert fix is not None
    words = shlex.split(fix.command_line(["--context=a b"]))
    assert words[:2] == ["kubectl", "--context=a b"]
    (container,) = apply_json_patch(document, json.loads(words[-1]))["spec"]["containers"]
    assert container["image"] == name.replace(" ", "")


def test_diagnosis_requests_a_related_object_that_is_not_yet_loaded() -> None:
    with pytest.raises(ObjectsNotFetchedYet) as error:
        diagnose("pods", pod_with({}), ClusterObjects({}))
    assert error.value.key == ("nodes", "", "n1")


def test_forbidden_secret_is_not_diagnosed_as_missing() -> None:
    document = pod_with(waiting("CreateContainerConfigError", "denied"), {"envFrom": [{"secretRef": {"name": "s"}}]})
    objects = ClusterObjects({("secrets", "shop", "s"): None, ("events", "shop", ""): []}, is_complete=True)
    assert "there is no Secret" not in diagnose("pods", document, objects).cause


def test_successive_append_edits_combine_into_one_valid_json_patch() -> None:
    edits = [FieldEdit(("tolerations",), {"key": key}, APPEND) for key in "ab"]
    patch = patch_operations({}, edits)
    assert patch is not None
    assert apply_json_patch({}, patch) == {"tolerations": [{"key": "a"}, {"key": "b"}]}


def test_unschedulable_pod_on_a_full_node_gets_no_scale_down_fix() -> None:
    """Other pods use the only node: a Deployment without pods would help nobody."""
    full = node_with_image()
    full["status"]["allocatable"] = {"cpu": "1", "memory": "1Gi", "pods": "1"}
    other = pod_with({})
    other["metadata"] = {"name": "other", "namespace": "shop", "uid": "o"}
    document = pod_with({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False"}]}, nodeName="")
    diagnosis = diagnose("pods", document, cluster_objects_from_documents([document, other, full]))
    assert "has room for no more than 1 pods" in diagnosis.cause
    assert diagnosis.fix is None


def test_ready_pod_with_restarts_gets_advice_to_read_logs_but_no_rollback() -> None:
    state = {"state": {"running": {}}, "ready": True, "lastState": {"terminated": {"exitCode": 2}}}
    document = pod_with(state)
    document["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    diagnosis = diagnose("pods", document, cluster_objects_from_documents([document]))
    assert "is ready, but has restarted: container c ended with exit code 2" in diagnosis.cause
    assert diagnosis.fix is None and "logs web -c c --previous" in diagnosis.advice


def test_pod_is_not_reported_to_fit_on_a_node_whose_pods_are_unknown() -> None:
    document = pod_with({"phase": "Pending"}, nodeName="")
    known = {("nodes", "", ""): [node_with_image()], ("pods", "", ""): None}
    assert "fits" not in diagnose("pods", document, ClusterObjects(known, is_complete=True)).cause


def test_unbound_pvc_is_not_blamed_on_a_storage_class_that_cannot_be_read() -> None:
    metadata = {"name": "data", "namespace": "shop"}
    spec = {"storageClassName": "fast"}
    document = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
    objects = ClusterObjects({("storageclasses.storage.k8s.io", "", ""): None}, is_complete=True)
    diagnosis = diagnose("persistentvolumeclaims", document, objects)
    assert diagnosis.cause == "PersistentVolumeClaim shop/data is not bound: no event says why"


def test_diagnosis_of_a_related_object_is_prefixed_with_its_name() -> None:
    assert Diagnosis("it is full").with_subject("Pod a/b").cause == "Pod a/b: it is full"


@pytest.mark.parametrize(
    ("classes", "cause"),
    [([], "device class gpu does not exist"), (["gpu"], "1 cannot allocate all claims")],
)
def test_pod_that_waits_for_devices_is_diagnosed(classes: list[str], cause: str) -> None:
    group = {"apiVersion": "resource.k8s.io/v1"}
    requests = [{"name": "gpu", "exactly": {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1}}]
    meta = {"name": "one", "namespace": "shop", "uid": "c"}
    claim = {**group, "kind": "ResourceClaim", "metadata": meta, "spec": {"devices": {"requests": requests}}}
    offered = [{**group, "kind": "DeviceClass", "metadata": {"name": name}, "spec": {}} for name in classes]
    status = {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False"}]}
    waiting_pod = pod_with(status, nodeName="", resourceClaims=[{"name": "gpu", "resourceClaimName": "one"}])
    roomy = node_with_image() | {"status": node_with_image()["status"] | {"allocatable": {"pods": "9"}}}
    diagnosis = diagnose("pods", waiting_pod, cluster_objects_from_documents([waiting_pod, roomy, claim, *offered]))
    assert cause in diagnosis.cause
    assert "DeviceTaintRule" not in diagnosis.advice

    spec = {"deviceSelector": {}, "taint": {"key": "repair", "effect": "NoSchedule"}}
    rule = {**group, "kind": "DeviceTaintRule", "metadata": {"name": "repair"}, "spec": spec}
    objects = cluster_objects_from_documents([waiting_pod, roomy, claim, rule, *offered])
    assert "DeviceTaintRule repair taints devices" in diagnose("pods", waiting_pod, objects).advice


def test_pod_that_waits_for_a_claim_template_is_diagnosed() -> None:
    claims = [{"name": "gpu", "resourceClaimTemplateName": "one-gpu"}]
    waiting_pod = pod_with({"phase": "Pending"}, nodeName="", resourceClaims=claims)
    roomy = node_with_image() | {"status": node_with_image()["status"] | {"allocatable": {"pods": "9"}}}
    diagnosis = diagnose("pods", waiting_pod, cluster_objects_from_documents([waiting_pod, roomy]))
    assert "the ResourceClaimTemplate one-gpu does not exist" in diagnosis.cause


def test_pod_that_waits_for_an_extended_resource_is_diagnosed() -> None:
    spec = {"extendedResourceName": "a.b/gpu"}
    offered = {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "gpu"}, "spec": spec}
    containers = [{"name": "c", "image": "i", "resources": {"requests": {"a.b/gpu": "1"}}}]
    status = {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False"}]}
    waiting_pod = pod_with(status, nodeName="", containers=containers)
    roomy = node_with_image() | {"status": node_with_image()["status"] | {"allocatable": {"pods": "9"}}}
    diagnosis = diagnose("pods", waiting_pod, cluster_objects_from_documents([waiting_pod, roomy, offered]))
    assert "cannot allocate all claims" in diagnosis.cause


@pytest.mark.parametrize(
    ("name", "others", "meant"),
    [
        ("wbe", ["web", "db"], "web"),
        ("web-conf", ["web-config"], "web-config"),
        ("token", ["tokens", "tokenz"], ""),
        ("data-1", ["data-2"], ""),
        ("database1", ["database2"], ""),
        ("shop-config-dev", ["shop-config-prod"], ""),
        ("shard-a", ["shard-b"], ""),
    ],
)
def test_similar_name_is_suggested_only_for_a_likely_typo(name: str, others: list[str], meant: str) -> None:
    assert similar_name(name, others) == meant


def of_kind(api_version: str, kind: str, name: str = "web", **fields: Any) -> Document:
    metadata = {"name": name, "namespace": "shop", "uid": kind, "generation": 2}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


@pytest.mark.parametrize(
    ("used", "hard", "command"),
    [("5", "5", '{"pods":"7"}'), ("1", "3", None)],
    ids=["used up", "raised since the refusal"],
)
def test_exceeded_quota_is_diagnosed_from_the_resource_quota_status(used: str, hard: str, command: str | None) -> None:
    message = "exceeded quota: few, requested: pods=1, used: pods=1, limited: pods=1"
    status = {"observedGeneration": 2, "conditions": [{"type": "ReplicaFailure", "status": "True", "message": message}]}
    replicaset = of_kind("apps/v1", "ReplicaSet", spec={"replicas": 2, "template": {"spec": {}}}, status=status)
    quota = of_kind("v1", "ResourceQuota", "few", spec={"hard": {"pods": hard}}, status={"used": {"pods": used}})
    diagnosis = diagnose("replicasets.apps", replicaset, cluster_objects_from_documents([replicaset, quota]))
    if command:
        assert diagnosis.fix and command in diagnosis.fix.command_line()
    else:
        assert diagnosis.level is Level.UNKNOWN and diagnosis.fix is None


@pytest.mark.parametrize(
    ("resource", "document"),
    [
        ("services", of_kind("v1", "Service", spec={"selector": {"app": "web"}})),
        ("poddisruptionbudgets.policy", of_kind("policy/v1", "PodDisruptionBudget", spec={"selector": {}})),
        ("statefulsets.apps", of_kind("apps/v1", "StatefulSet", spec={}, status={"observedGeneration": 2})),
    ],
)
def test_diagnosis_is_unknown_if_listing_pods_is_forbidden(resource: str, document: Document) -> None:
    diagnosis = diagnose(resource, document, ClusterObjects({("pods", "shop", ""): None}, is_complete=True))
    assert diagnosis.level is Level.UNKNOWN and "the list of pods cannot be read" in diagnosis.cause


READY = {"type": "Ready", "status": "True"}


@pytest.mark.parametrize(
    ("status", "level"),
    [
        ({"conditions": [READY]}, Level.HEALTHY),
        ({"conditions": [READY, {"type": "Degraded", "status": "True"}]}, Level.PROBLEM),
        ({"conditions": [READY], "observedGeneration": 1}, Level.UNKNOWN),
        ({"conditions": [READY | {"observedGeneration": 1}]}, Level.UNKNOWN),
        ({"conditions": [READY | {"status": "Unknown"}]}, Level.UNKNOWN),
        ({"phase": "Broken"}, Level.UNKNOWN),
        ({"conditions": {"Ready": False}}, Level.UNKNOWN),
        ({"conditions": ["Ready", {"type": ["Ready"]}]}, Level.UNKNOWN),
        ("broken", Level.UNKNOWN),
        (None, Level.UNKNOWN),
    ],
)
def test_custom_resource_is_healthy_only_with_an_up_to_date_condition(status: Any, level: Level) -> None:
    document = of_kind("example.com/v1", "Bucket", status=status)
    diagnosis = diagnose("buckets.example.com", document, cluster_objects_from_documents([]))
    assert diagnosis.level is level and bool(diagnosis.checked) == diagnosis.is_healthy


@pytest.mark.parametrize("may_read", [True, False])
@pytest.mark.parametrize("state", [ended("Error", 1), {"state": {"running": {"startedAt": ""}}}], ids=["log", "probe"])
def test_diagnosis_hides_secret_values_in_container_logs_and_probe_output(state: Document, may_read: bool) -> None:
    uses = {"envFrom": [{"secretRef": {"name": "pin", "optional": True}}], "readinessProbe": {"exec": SHELL}}
    secret = of_kind("v1", "Secret", "pin", data={"PIN": base64.b64encode(b"4711").decode()})
    probe = event("Unhealthy", "Readiness probe failed: wrong PIN 4711")
    known = {
        ("secrets", "shop", "pin"): [secret] if may_read else None,
        ("pods/log", "shop", "web/c"): [{"lines": ["wrong PIN 4711"]}],
        ("events", "shop", ""): [probe],
    }
    diagnosis = diagnose("pods", pod_with(state, uses), ClusterObjects(known, is_complete=True))
    assert "not shown" in diagnosis.cause and "4711" not in repr(diagnosis)
