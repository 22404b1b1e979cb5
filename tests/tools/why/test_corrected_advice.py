"""Answers name the whole change. The situations that make these changes only run in a thorough test."""

import pytest

from minik8s.api.documents import Document
from minik8s.api.refused_containers import ONLY_ROOT, REFUSAL
from tests.tools.why.cluster_states import (
    CRASHED,
    CREATING,
    ask,
    command_of,
    document,
    event,
    owned,
    pod,
    secret,
    service,
    workload,
)

WITH_CLAIM = "volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]"
GATEWAY_API = "gateway.networking.k8s.io/v1"


@pytest.mark.parametrize("field", ["containers", "initContainers"])
def test_resource_that_no_node_offers_is_removed_from_a_template_with_only_its_limit(field: str) -> None:
    def with_gpu(*fields: str) -> list[Document]:
        return [{"name": "c", "image": "web:1", "resources": {name: {"example.com/gpu": "1"} for name in fields}}]

    web = pod(on="")
    deployment, *owned = workload("Deployment", web)
    deployment["spec"]["template"]["spec"][field] = with_gpu("limits")
    web["spec"][field] = with_gpu("limits", "requests")
    command = command_of(ask([deployment, *owned]))
    assert f"{field}/0/resources/limits/example.com~1gpu" in command and "requests" not in command


def test_raised_memory_limit_has_room_for_the_heap() -> None:
    killed = CRASHED | {"lastState": {"terminated": {"reason": "OOMKilled", "exitCode": 137}}}
    web = pod(container="args: [-Xmx1g], resources: {limits: {memory: 256Mi}}", state=killed)
    assert '"value":"2048Mi"' in command_of(ask(workload("Deployment", web)))


@pytest.mark.parametrize(
    ("source", "provisioner", "follows_group"),
    [
        ("hostPath: {path: /a}", "", False),
        ("local: {path: /a}", "minik8s.io/local-directory", False),
        ("local: {path: /a}", "", True),
    ],
)
def test_fs_group_is_only_proposed_for_a_volume_that_follows_it(
    source: str, provisioner: str, follows_group: bool
) -> None:
    container = "securityContext: {runAsUser: 7}, volumeMounts: [{name: data, mountPath: /data}]"
    claim = document("PersistentVolumeClaim", "data", "spec: {volumeName: disk}")
    notes = {"pv.kubernetes.io/provisioned-by": provisioner}
    volume = document("PersistentVolume", "disk", f"spec: {{{source}}}", annotations=notes)
    web = pod(container=container, spec=WITH_CLAIM, state=CRASHED)
    answer = ask([web, claim, volume], {"web/c": "touch: /data/a: Permission denied"})
    assert ("fsGroup" in command_of(answer)) is follows_group
    assert ("init container" in answer.advice) is not follows_group


@pytest.mark.parametrize(("namespace", "needs_grant"), [("other", True), ("shop", False)])
def test_backend_in_another_namespace_also_needs_a_grant(namespace: str, needs_grant: bool) -> None:
    spec = "spec: {rules: [{backendRefs: [{name: web, namespace: absent, port: 80}]}]}"
    answer = ask([document(f"{GATEWAY_API}/HTTPRoute", "web", spec), *service(namespace=namespace)])
    assert f'"value":"{namespace}"' in command_of(answer)
    assert ("ReferenceGrant" in answer.advice) is needs_grant


def test_secret_without_a_certificate_is_created_again_under_its_name() -> None:
    ingress = document("networking.k8s.io/v1/Ingress", "web", "spec: {tls: [{secretName: front}]}")
    advice = ask([ingress, secret("front", cert="Zq81-x7Lm")]).advice
    assert advice.startswith("Delete the Secret") and "kubectl -n shop create secret tls front " in advice


def test_pod_whose_claim_was_refused_gets_the_reason_of_the_provisioner() -> None:
    web = pod(spec=WITH_CLAIM, on="")
    web["status"]["conditions"][0]["reason"] = "SchedulerError"
    spec = "spec: {storageClassName: disks, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"
    claim = document("PersistentVolumeClaim", "data", spec + ", status: {phase: Pending}")
    fields = "provisioner: example.com/disks, volumeBindingMode: WaitForFirstConsumer"
    disks = document("storage.k8s.io/v1/StorageClass", "disks", fields)
    answer = ask([web, claim, disks, event(claim, "ProvisioningFailed", "too large")])
    assert answer.cause.endswith("cannot create its volume: too large")


@pytest.mark.parametrize("refusal", [REFUSAL, ONLY_ROOT])
def test_container_that_the_machine_cannot_run_needs_a_restart_of_the_cluster(refusal: str) -> None:
    waiting = {"reason": "CreateContainerError", "message": f"Error: {refusal}, so it cannot run"}
    answer = ask([pod(state={"ready": False, "state": {"waiting": waiting}})])
    assert answer.cause.endswith(f"is refused: {refusal}, so it cannot run")
    assert "`minik8s down` and `minik8s up`" in answer.advice


def test_mount_of_a_stateful_set_gets_the_name_of_its_claim_template() -> None:
    """Only earlier versions of Kubernetes store such a StatefulSet, so no situation can have one."""
    web = pod(container="volumeMounts: [{name: dat, mountPath: /data}]")
    stateful_set, *_ = workload("StatefulSet", web, spec="volumeClaimTemplates: [{metadata: {name: data}}]")
    refusal = event(stateful_set, "FailedCreate", 'spec.containers[0].volumeMounts[0].name: Not found: "dat"')
    assert '/containers/0/volumeMounts/0/name","value":"data"' in command_of(ask([stateful_set, refusal]))


def test_missing_node_is_removed_from_the_template_that_names_it() -> None:
    deployment, *others = workload("Deployment", pod(on="worker", state=CREATING))
    deployment["spec"]["template"]["spec"]["nodeName"] = "worker"
    assert '{"op":"remove","path":"/spec/template/spec/nodeName"}' in command_of(ask([deployment, *others]))


def test_no_sentence_follows_the_command_that_reads_the_log_of_a_failed_job() -> None:
    fields = "spec: {template: {spec: {}}}, status: {conditions: [{type: Failed, status: 'True'}]}"
    job = document("batch/v1/Job", "once", fields)
    failed = pod(spec="restartPolicy: Never", state={"state": {"terminated": {"reason": "Error", "exitCode": 1}}})
    failed["status"]["phase"] = "Failed"
    advice = ask([job, owned(failed, job)]).advice
    assert "does not run again" in advice and advice.endswith("kubectl -n shop logs web -c c")
