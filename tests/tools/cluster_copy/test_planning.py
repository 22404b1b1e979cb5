"""The plan of a copy: what is kept, invented, changed and left out."""

import copy
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import pytest

from minik8s.api.documents import name_of
from minik8s.api.nodes.simulation import COPIED, LOST, READY_IN_SOURCE
from minik8s.cluster.directory.cluster import Cluster
from minik8s.tools.cluster_copy.copy_addresses import addressed_objects
from minik8s.tools.cluster_copy.copy_plan import CopyNote, CopyPlan
from minik8s.tools.cluster_copy.differences import differences
from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS
from minik8s.tools.cluster_copy.planning import plan_copy
from minik8s.tools.cluster_copy.sources.contents import SourceContents
from minik8s.tools.cluster_copy.summary import summary_lines
from tests.tools.cluster_copy import generated_dump as dump
from tests.tools.cluster_copy.generated_dump import Document

A, B = dump.node("a"), dump.node("b", zone="zone-b")
RECORD = Cluster(name="copy", stores=1, apiservers=1, nodes=0, network=20, ports={}, engine="fake", is_copy=True)


def plan_of(*objects: Document, complete: str = "") -> CopyPlan:
    kinds = frozenset(BUILT_IN_KINDS[kind] for kind in complete.split())
    taken_at = datetime(2026, 3, 2, tzinfo=UTC)
    return plan_copy(SourceContents([*objects], "kubectl-get", "the dump d", taken_at=taken_at, complete_kinds=kinds))


def one(plan: CopyPlan, kind: str) -> Document:
    (found,) = plan.of_kind(kind)
    return found


def reasons(notes: list[CopyNote], kind: str) -> dict[str, str]:
    return {note.name: note.reason for note in notes if note.kind == kind}


def owned_by(kind: str, api_version: str, pod: Document) -> Document:
    reference = {"apiVersion": api_version, "kind": kind, "name": "owner", "uid": "u-1", "controller": True}
    return pod | {"metadata": pod["metadata"] | {"ownerReferences": [reference]}}


def test_healthy_source_is_kept_whole_and_is_not_modified() -> None:
    objects = dump.generate(3, 30)
    before = copy.deepcopy(objects)
    plan = plan_of(*objects)
    assert objects == before
    assert {each["metadata"]["uid"] for each in objects} <= {each["metadata"]["uid"] for each in plan.objects}
    assert plan.changed == plan.left_out == plan.already_broken == []


def test_no_address_of_the_source_is_left_and_services_have_endpoints() -> None:
    external = dump.document("Service", "db", spec={"clusterIP": "***HIDDEN***", "ports": [{"port": 5432}]})
    endpoints = dump.document("Endpoints", "db", subsets=[{"addresses": [{"ip": "10.9.9.9"}], "ports": [{"port": 1}]}])
    objects = addressed_objects(
        plan_of(A, *dump.deployment("web", [A]), dump.service("web"), external, endpoints), RECORD
    )
    assert not [text for text in ("10.9.9.9", "10.244.", "10.96.", "192.0.2.", "HIDDEN") if text in str(objects)]
    by_kind = {each["kind"]: each for each in objects}
    assert by_kind["EndpointSlice"]["endpoints"][0]["addresses"] == [by_kind["Pod"]["status"]["podIP"]]
    assert by_kind["Endpoints"]["subsets"][0]["addresses"] == [{"ip": "241.0.0.1"}]


def test_old_versions_are_converted_and_unknown_kinds_are_listed() -> None:
    backend = {"serviceName": "web", "servicePort": 80}
    ingress = dump.document("Ingress", "web", apiVersion="extensions/v1beta1", spec={"backend": backend})
    spec = {"maxReplicas": 5, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}
    autoscaler = dump.document("HorizontalPodAutoscaler", "web", apiVersion="autoscaling/v1", spec=spec)
    assert one(plan_of(autoscaler), "HorizontalPodAutoscaler")["apiVersion"] == "autoscaling/v2"
    plan = plan_of(ingress, dump.document("PodSecurityPolicy", "old", "", apiVersion="policy/v1beta1"))
    assert one(plan, "Ingress")["spec"] == {"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}
    assert list(reasons(plan.left_out, "PodSecurityPolicy")) == ["old"]


def test_redacted_host_aliases_are_removed_and_reported() -> None:
    plan = plan_of(A, *dump.deployment("web", [A], hostAliases=[{"ip": "***HIDDEN***", "hostnames": ["db"]}]))
    assert "hostAliases" not in one(plan, "Pod")["spec"]
    assert reasons(plan.changed, "Deployment") == {"web": "invalid or hidden values are removed: hostAliases"}


def _paths(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    steps = value if isinstance(value, dict) else range(min(len(value), 1)) if isinstance(value, list) else ()
    for step in steps:
        yield (*path, step)
        if step not in ("containers", "images"):
            yield from _paths(value[step], (*path, step))


@pytest.mark.long
@pytest.mark.parametrize("damage", [None, "?", {}], ids=["missing", "text", "empty"])
def test_no_damaged_field_ends_the_plan(damage: object) -> None:
    objects = [A, *dump.statefulset("db", [A]), dump.service("db"), dump.budget("db", 1)]
    for number, document in enumerate(objects):
        for path in _paths(document):
            if path in (("apiVersion",), ("kind",), ("metadata",), ("metadata", "name")) or (
                path in (("spec",), ("status",)) and damage == "?"
            ):
                continue  # The readers of sources refuse these.
            damaged = parent = copy.deepcopy(document)
            for step in path[:-1]:
                parent = parent[step]
            parent[path[-1]] = damage
            plan = plan_of(*objects[:number], damaged, *objects[number + 1 :])
            names = {name_of(each) for each in addressed_objects(plan, RECORD)} | {note.name for note in plan.left_out}
            assert name_of(document) in names, path


@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet", "DaemonSet"])
def test_missing_workload_is_rebuilt_from_its_pods(kind: str) -> None:
    make = {"ReplicaSet": dump.deployment, "StatefulSet": dump.statefulset, "DaemonSet": dump.daemonset}[kind]
    objects = make("web", [A])
    (original,) = (each for each in objects if each["kind"] == kind)
    plan = plan_of(A, B, *(each for each in objects if each is not original))
    spec = one(plan, kind)["spec"]
    assert one(plan, kind)["metadata"]["uid"] == original["metadata"]["uid"]
    assert spec["selector"] == original["spec"]["selector"]
    assert "nodeName" not in spec["template"]["spec"]
    if kind == "ReplicaSet":
        assert spec["template"]["spec"] == one(plan, "Deployment")["spec"]["template"]["spec"]
    elif kind == "StatefulSet":
        assert [each["metadata"]["name"] for each in spec["volumeClaimTemplates"]] == ["data"]
    else:
        assert "'operator': 'NotIn', 'values': ['b']" in str(spec["template"]["spec"]["affinity"])


def test_revision_has_the_hash_of_the_updated_pods_during_a_rollout() -> None:
    daemonset, old, new = dump.daemonset("logs", [A, B])
    daemonset["metadata"]["annotations"] = {"deprecated.daemonset.template.generation": "2"}
    daemonset["status"]["updatedNumberScheduled"] = 1
    old["metadata"]["labels"] |= {"pod-template-generation": "1", "controller-revision-hash": "old"}
    new["metadata"]["labels"] |= {"pod-template-generation": "2", "controller-revision-hash": "new"}
    plan = plan_of(A, B, daemonset, old, new)
    assert name_of(one(plan, "ControllerRevision")) == "logs-new"
    assert reasons(plan.already_broken, "DaemonSet") == {"logs": "a rollout is under way"}


def test_referenced_objects_are_generated_only_if_the_dump_may_be_incomplete_for_their_kind() -> None:
    pod = dump.pod("web", A)
    pod["spec"] |= {"priorityClassName": "high", "priority": 900}
    assert one(plan_of(A, pod), "PriorityClass")["value"] == 900
    assert name_of(one(plan_of(A, pod), "ServiceAccount")) == "web"
    assert plan_of(A, pod, complete="ServiceAccount").of_kind("ServiceAccount") == []


def test_missing_node_is_invented_unless_it_was_deleted() -> None:
    assert list(reasons(plan_of(dump.pod("web", A)).invented, "Node")) == ["a"]
    assert reasons(plan_of(B, dump.pod("web", A), complete="Node").left_out, "Pod") == {
        "web": "its node does not exist"
    }


def test_terminating_pods_stay_only_if_something_holds_them() -> None:
    silent = dump.node("silent", ready="Unknown")
    pods = [dump.pod("ending", A), dump.pod("finalized", A), dump.pod("stranded", silent)]
    for pod in pods:
        pod["metadata"] |= {"deletionTimestamp": dump.CREATED, "deletionGracePeriodSeconds": 30}
    pods[1]["metadata"]["finalizers"] = ["example.com/backup"]
    plan = plan_of(A, silent, *pods)
    assert [name_of(pod) for pod in plan.of_kind("Pod")] == ["finalized", "stranded"]
    assert [LOST in node["metadata"]["annotations"] for node in plan.of_kind("Node")] == [False, True]
    assert reasons(plan.already_broken, "Pod") == {"finalized": "its deletion is not finished"}


def test_finalizers_of_other_programs_do_not_block_a_deletion() -> None:
    node = A | {"metadata": A["metadata"] | {"finalizers": ["karpenter.sh/termination"]}}
    assert "finalizers" not in one(plan_of(node), "Node")["metadata"]


@pytest.mark.parametrize(
    "missing", ["PersistentVolume", "PersistentVolumeClaim", "PersistentVolume PersistentVolumeClaim"]
)
def test_missing_claims_and_volumes_are_bound_and_attached(missing: str) -> None:
    plan = plan_of(A, *(each for each in dump.statefulset("db", [A]) if each["kind"] not in missing.split()))
    claim, volume = one(plan, "PersistentVolumeClaim"), one(plan, "PersistentVolume")
    assert (claim["spec"]["volumeName"], claim["metadata"]["uid"]) == (
        name_of(volume),
        volume["spec"]["claimRef"]["uid"],
    )
    assert ("nodeAffinity" in volume["spec"]) == (missing == "PersistentVolumeClaim")
    assert one(plan, "VolumeAttachment")["status"] == {"attached": True}


def test_cloud_disk_is_attached_and_released_volume_and_stuck_claim_stay() -> None:
    statefulset, pod, claim, volume = dump.statefulset("db", [A])
    del volume["spec"]["csi"]
    volume["spec"] |= {"awsElasticBlockStore": {"volumeID": "vol-1"}, "persistentVolumeReclaimPolicy": "Delete"}
    status = one(plan_of(A, statefulset, pod, claim, volume), "Node")["status"]
    assert status["volumesInUse"] == ["kubernetes.io/csi/ebs.csi.aws.com^vol-1"]
    released = one(plan_of(volume | {"status": {"phase": "Released"}}), "PersistentVolume")
    assert released["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    stuck = one(plan_of(claim | {"status": {"phase": "Pending"}}), "PersistentVolumeClaim")
    assert stuck["metadata"]["annotations"][COPIED] == "pending"


def test_budget_can_count_the_pods_of_an_unknown_operator() -> None:
    pods = [owned_by("Database", "example.com/v1", dump.pod("db", A))]
    plan = plan_of(A, *pods, dump.budget("db", 1))
    assert [each["spec"] for each in plan.objects if each["kind"] == "Database"] == [{"replicas": 1}]
    assert plan.operator_pods == {("default", "db"): "Database"}
    assert plan_of(A, *pods).of_kind("CustomResourceDefinition") == []


def test_pod_is_not_collected_for_a_missing_owner() -> None:
    assert "ownerReferences" not in one(plan_of(A, owned_by("ConfigMap", "v1", dump.pod("web", A))), "Pod")["metadata"]


def test_only_a_template_without_any_ready_pod_stays_unready() -> None:
    deployment, replicaset, ready, _ = dump.deployment("web", [A, B])
    crashing = dump.pod("crashing", B, replicaset, ready=False)
    assert READY_IN_SOURCE not in str(plan_of(A, B, deployment, replicaset, ready, crashing).objects)
    plan = plan_of(A, B, deployment, replicaset, crashing)
    gates = [one(plan, kind)["spec"]["template"]["spec"]["readinessGates"] for kind in ("Deployment", "ReplicaSet")]
    assert gates == [[{"conditionType": READY_IN_SOURCE}]] * 2
    assert reasons(plan.already_broken, "Pod") == {"crashing": "it is not ready: CrashLoopBackOff"}


@pytest.mark.parametrize(
    ("created", "reason", "state"),
    [
        ("2026-03-01T23:59:50Z", "ContainerCreating", "pending"),
        ("2026-03-01T23:59:50Z", "ErrImagePull", "unready"),
        ("2026-03-01T23:00:00Z", "ContainerCreating", "unready"),
    ],
)
def test_a_pod_that_was_just_being_started_does_not_stay_unready(created: str, reason: str, state: str) -> None:
    deployment, replicaset, _ = dump.deployment("web", [A])
    pod = dump.pod("new", A, replicaset, ready=False)
    pod["metadata"]["creationTimestamp"], pod["status"]["phase"] = created, "Pending"
    pod["status"]["containerStatuses"][0]["state"] = {"waiting": {"reason": reason}}
    plan = plan_of(A, deployment, replicaset, pod)
    assert one(plan, "Pod")["metadata"]["annotations"][COPIED].lower() == state
    assert (READY_IN_SOURCE in str(plan.objects)) == (state == "unready")


def test_a_node_without_conditions_is_not_taken_as_lost() -> None:
    node = dump.node("a")
    del node["status"]["conditions"]
    assert LOST not in one(plan_of(node), "Node")["metadata"]["annotations"]


@pytest.mark.parametrize("image", ["mirror:5000/cluster-autoscaler:1", "a.example/cluster-autoscaler:1@sha256:00"])
def test_the_node_autoscaler_is_recognized_by_any_form_of_its_image(image: str) -> None:
    pod = dump.pod("scaler", A)
    pod["spec"]["containers"][0]["image"] = image
    assert plan_of(A, pod).node_autoscaler == "Cluster Autoscaler"


@pytest.mark.parametrize("is_mutated", [True, False])
def test_pod_security_is_enforced_unless_webhooks_make_pods_meet_it(is_mutated: bool) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "baseline"}
    *workloads, pod = dump.deployment("web", [A], hostPID=True)
    pod["spec"]["hostPID"] = not is_mutated
    plan = plan_of(A, dump.document("Namespace", "default", "", metadata={"labels": labels}), *workloads, pod)
    assert (labels.items() <= plan.of_kind("Namespace")[0]["metadata"]["labels"].items()) != is_mutated


def test_only_webhooks_in_pods_of_the_copy_are_kept() -> None:
    clients: dict[str, Document] = {
        name: {"service": {"namespace": "default", "name": name}} for name in ("web", "manual", "none")
    }
    clients["url"] = {"url": "https://hooks.example.com/"}
    shared = {"admissionReviewVersions": ["v1"], "sideEffects": "None"}
    webhooks = [shared | {"name": f"{name}.example.com", "clientConfig": each} for name, each in clients.items()]
    kind, version = "MutatingWebhookConfiguration", "admissionregistration.k8s.io/v1"
    manual = dump.document("Service", "manual", spec={"ports": [{"port": 443}]})
    configuration = dump.document(kind, "hooks", "", apiVersion=version, webhooks=webhooks)
    plan = plan_of(A, dump.pod("web", A), dump.service("web"), manual, configuration)
    assert [each["name"] for each in one(plan, kind)["webhooks"]] == ["web.example.com"]
    assert len(reasons(plan.left_out, "Webhook")) == 3


def test_webhook_behind_the_api_server_of_the_source_is_left_out() -> None:
    client = {"service": {"namespace": "default", "name": "kubernetes"}}
    webhook = {
        "name": "w.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": client,
    }
    kind, version = "ValidatingWebhookConfiguration", "admissionregistration.k8s.io/v1"
    service = dump.document("Service", "kubernetes", spec={"ports": [{"port": 443}]})
    configuration = dump.document(kind, "hooks", "", apiVersion=version, webhooks=[webhook])
    assert one(plan_of(A, dump.pod("web", A), service, configuration, complete="Service Pod"), kind)["webhooks"] == []


def test_definition_cannot_store_objects_as_another_kind() -> None:
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    spec = {"group": "apiregistration.k8s.io", "names": {"kind": "Toy", "plural": "apiservices"}, "scope": "Cluster"}
    name, kind = "apiservices.apiregistration.k8s.io", "CustomResourceDefinition"
    definition = dump.document(
        kind, name, "", apiVersion="apiextensions.k8s.io/v1", spec=spec | {"versions": [version]}
    )
    plan = plan_of(definition, dump.document("Toy", "v1.example.com", "", apiVersion="apiregistration.k8s.io/v1"))
    assert [note.kind for note in plan.left_out] == [kind, "Toy"]


def test_anonymous_users_get_no_rights() -> None:
    group = "rbac.authorization.k8s.io"
    role = {"apiGroup": group, "kind": "ClusterRole", "name": "cluster-admin"}
    subjects = [{"kind": "User", "name": name} for name in ("system:anonymous", "ada")]
    binding = dump.document("ClusterRoleBinding", "open", "", apiVersion=f"{group}/v1", roleRef=role, subjects=subjects)
    assert [each["name"] for each in one(plan_of(binding), "ClusterRoleBinding")["subjects"]] == ["ada"]


def test_summary_names_differences_and_what_the_copy_cannot_know() -> None:
    node = A | {"metadata": A["metadata"] | {"labels": {"karpenter.sh/nodepool": "general"}}}
    plan = plan_of(node, *(dump.pod(name, A) for name in ("kept", "gone")), complete="ServiceAccount")
    found = list(differences(plan, "Pod", [dump.pod("kept", A, ready=False), dump.pod("new", A)]))
    lines = list(summary_lines(plan, found))
    assert lines[0] == "Copied 1 node and 2 pods from the dump d (2026-03-02 00:00 UTC)."
    assert "PodDisruptionBudget" in lines[1]
    assert lines[2:8] == [
        "The source has Karpenter, which adds nodes. The copy does not.",
        "",
        "Different from the source:",
        "  Pod default/kept: it is no longer ready",
        "  Pod default/new: it is new",
        "  Pod default/gone: it was deleted",
    ]
