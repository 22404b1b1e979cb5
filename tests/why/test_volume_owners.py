"""`why` names the pod for which another waits, and approves no pod that keeps its data beside its claim."""

import pytest

from tests.why.cluster_states import CRASHED, CREATING, RUNNING, ask, document, event, node, pod, workload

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
def test_pod_that_waits_for_a_holder_gets_the_way_out(state):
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
    ["HostPathShared", "VolumeSharedByNodes", "HostPathDiverged", "HostPathHidden", "HostPathNotInExtraMounts"],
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
