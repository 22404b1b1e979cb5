"""`why` names the pod for which another waits, and approves no pod that keeps its data beside its claim."""

import pytest

from minik8s.tools.why.diagnosis_dispatch import diagnose
from minik8s.tools.why.objects.cluster_objects import ClusterObjects
from tests.tools.why.cluster_states import CRASHED, CREATING, RUNNING, ask, document, event, node, pod, workload

VOLUME = "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]"
MOUNT = "volumeMounts: [{name: v, mountPath: /pgdata}]"
CLAIM = document(
    "PersistentVolumeClaim",
    "data",
    "spec: {volumeName: one, resources: {requests: {storage: 1Gi}}}, status: {phase: Bound}",
)


def held(waiting):
    """Returns the kubelet's event. Its words do not matter, because the annotations have the facts."""
    failure = event(waiting, "FailedMount", "it is behind shop/old on the node n2")
    failure["metadata"]["annotations"] = {"minik8s.io/holder-pod": "shop/old", "minik8s.io/holder-node": "n2"}
    return failure


@pytest.mark.parametrize("state", [CREATING, CRASHED], ids=["first start", "restart"])
def test_pod_that_waits_for_a_pod_on_a_lost_node_is_advised_to_bring_that_kubelet_back(state):
    new = pod("db", MOUNT, VOLUME, state)
    others = [node(), node("n2", state="lost"), held(new)]
    for asked in ([new, CLAIM], [CLAIM, new]):
        diagnosis = ask([*asked, *others])
        assert "shop/old on the node n2" in diagnosis.cause
        assert "Bring the kubelet of n2 back" in diagnosis.advice


def test_holder_is_forgotten_once_the_pod_runs():
    new = pod("db", MOUNT, VOLUME, RUNNING)
    assert ask([CLAIM, new, held(new)]).is_healthy


def test_neither_pod_nor_claim_is_approved_if_the_data_is_beside_the_claim():
    db = pod("db", MOUNT, VOLUME)
    warning = event(db, "DataBesideClaim", "The container c writes to /data, a VOLUME of its image")
    for asked in ([db, CLAIM], [CLAIM, db]):
        diagnosis = ask([*asked, warning])
        assert not diagnosis.is_healthy
        assert "writes to /data" in diagnosis.cause


@pytest.mark.parametrize(
    "reason",
    ["HostPathShared", "VolumeSharedByNodes", "HostPathHidden", "HostPathNotInExtraMounts", "HostPathNotMounted"],
)
def test_warning_about_the_files_of_a_volume_is_a_hint_for_pod_claim_and_workload(reason):
    db = pod("db", MOUNT, VOLUME)
    warning = event(db, reason, "the words of the kubelet") | {"type": "Warning"}
    for asked in ([db, CLAIM], [CLAIM, db], [*workload("Deployment", db), CLAIM]):
        diagnosis = ask([*asked, warning])
        assert diagnosis.is_hint
        assert "the words of the kubelet" in diagnosis.cause


@pytest.mark.parametrize(("shared_claim", "advises_recreate"), [("default/data", True), ("", False)])
def test_recreate_is_only_advised_for_pods_with_one_claim(shared_claim, advises_recreate):
    db = pod("db", MOUNT, VOLUME)
    warning = event(db, "VolumeSharedByNodes", "they share") | {"type": "Warning"}
    warning["metadata"]["annotations"] = {"minik8s.io/shared-claim": shared_claim}
    assert ("Recreate" in ask([db, CLAIM, warning]).advice) == advises_recreate


def test_volumes_that_are_meant_to_share_their_files_are_approved():
    db = pod("db", MOUNT, VOLUME)
    assert ask([db, CLAIM, event(db, "HostPathShared", "they share") | {"type": "Normal"}]).is_healthy


@pytest.mark.parametrize(
    ("holder_node", "metadata", "advice"),
    [
        ("n2", {"deletionTimestamp": "2030-01-01T00:09:00Z"}, "Wait for the end of its grace period, at 2030"),
        ("n2", {}, "That pod usually stops in a moment"),
        ("", {}, "That pod usually stops in a moment"),
    ],
)
def test_pod_that_waits_for_a_pod_on_a_ready_node_is_advised_to_wait(holder_node, metadata, advice):
    new = pod("db", MOUNT, VOLUME, CREATING)
    failure = held(new)
    failure["metadata"]["annotations"]["minik8s.io/holder-node"] = holder_node
    later = event(new, "Scheduled", "") | {"lastTimestamp": "2030-01-01T00:02:00Z"}
    answer = ask([new, CLAIM, node(), node("n2"), failure, later, pod("old", on="n2", **metadata)])
    assert answer.advice.startswith(advice) and f"kubelet of {holder_node or 'n1'} back" in answer.advice


@pytest.mark.parametrize("others", [None, [{"name": "sidecar"} | RUNNING]], ids=["no status yet", "running sidecar"])
def test_pod_waits_for_a_holder_unless_all_its_containers_run(others):
    new = pod("db", MOUNT, VOLUME, CREATING)
    new["status"]["containerStatuses"] = others and new["status"]["containerStatuses"] + others
    assert "waits for its volume" in ask([new, CLAIM, held(new)]).cause


def test_claim_is_not_blamed_for_a_pod_that_is_leaving():
    leaving = pod("db", MOUNT, VOLUME, CREATING, deletionTimestamp="2030-01-01T00:09:00Z")
    assert ask([CLAIM, leaving, held(leaving)]).is_healthy


def test_claim_is_approved_for_a_user_who_may_not_list_its_pods():
    objects = ClusterObjects({("pods", "", ""): None, ("pods", "shop", ""): None}, is_complete=True)
    assert diagnose("persistentvolumeclaims", CLAIM, objects).is_healthy


def test_completed_pod_is_not_approved_beside_a_warning_about_its_files():
    job = pod("db", MOUNT, VOLUME, {"state": {"terminated": {"exitCode": 0}}})
    job["status"]["phase"] = "Succeeded"
    assert ask([job, CLAIM, event(job, "HostPathHidden", "it is empty") | {"type": "Warning"}]).is_hint


@pytest.mark.parametrize(
    ("log", "is_problem"),
    [("""ERROR cannot resolve 'shelf'\na - - [x] "GET / HTTP/1.1" 502 0""", True), ("ERROR no shelf", False)],
)
def test_data_beside_claim_warning_is_omitted_for_a_problem_and_added_to_a_log_error(log, is_problem):
    db = pod("db", MOUNT, VOLUME)
    answer = ask([db, CLAIM, event(db, "DataBesideClaim", "The container writes to /data")], {"db/c": log})
    assert answer.is_problem == is_problem != ("the container writes to /data" in answer.cause)
    assert "shelf" in answer.cause


def test_path_that_only_the_machine_has_needs_extra_mounts():
    web = pod(state=CREATING)
    message = 'hostPath type check failed: /a is not a Directory. Only the machine has "/a", and no extraMounts give it'
    assert "the node's extraMounts" in ask([web, event(web, "FailedMount", message)]).advice


@pytest.mark.parametrize(("reason", "is_healthy"), [("ProvisioningFailed", True), ("VolumeResizeFailed", False)])
def test_bound_claim_is_healthy_despite_provisioning_failed_but_not_despite_resize_failed(reason, is_healthy):
    assert ask([CLAIM, event(CLAIM, reason, "no space") | {"type": "Warning"}]).is_healthy == is_healthy


@pytest.mark.parametrize(
    ("failure", "advice"),
    [
        ("credential bundle is not issued yet", "Run a signer"),
        ('PodCertificateRequest was permanently denied: reason="No" message=""', "replace the pod"),
    ],
)
def test_pod_without_its_certificate_needs_a_signer_or_a_new_request(failure, advice):
    web = pod(state=CREATING)
    assert advice in ask([web, event(web, "FailedMount", f'MountVolume.SetUp failed for volume "v": {failure}')]).advice
