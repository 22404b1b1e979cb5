"""Where a pod can go for its volumes' sake."""

from datetime import UTC, datetime

import msgspec
import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Volume
from minik8s.api.meta_v1 import OwnerReference
from minik8s.api.storage_v1 import CSIDriver, CSIStorageCapacity
from minik8s.api.volumes import volume_matching
from minik8s.control.scheduler.config.plugin_args import ShapePoint
from minik8s.control.scheduler.plugins.volumebinding import StorageObjects, pod_volume_needs
from minik8s.control.scheduler.pod_info import pod_info
from minik8s.control.scheduler.snapshot import NodeInfo
from tests.api.storage import claim, held, named_node, on_node, storageclass, volume
from tests.helpers.factories import make_pod

LATE = storageclass(mode="WaitForFirstConsumer")
STATIC = storageclass(mode="WaitForFirstConsumer", provisioner=volume_matching.NO_PROVISIONER)
BOUND = {"phase": "Bound"}


def pod_with_claims(*names):
    volumes = [
        {"name": f"v{number}", "persistentVolumeClaim": {"claimName": name}} for number, name in enumerate(names)
    ]
    return make_pod("p", metadata={"namespace": "d", "uid": "p"}, spec={"volumes": volumes})


def storage(asked=(), volumes=(), which=LATE):
    named = {f"d/{one.metadata.name}": one for one in asked}
    return StorageObjects(named, {one.metadata.name: one for one in volumes}, {"fast": which})


def terminating(obj):
    return replace(obj, metadata=replace(obj.metadata, deletionTimestamp=datetime(2026, 1, 1, tzinfo=UTC)))


def reasons(found, *names):
    """The reasons against each node."""
    wanted = pod_volume_needs(pod_with_claims(*(one.metadata.name for one in found.claims.values())), found)
    assert not wanted.refusal
    info = pod_info(pod_with_claims())
    return [" ".join(wanted.filter_node(info, NodeInfo(name, named_node(name)))) for name in names]


@pytest.mark.parametrize(
    ("asked", "which", "why"),
    [
        ([], LATE, 'persistentvolumeclaim "c" not found'),
        ([claim()], storageclass(), "pod has unbound immediate PersistentVolumeClaims"),
        ([claim(volumeName="v")], LATE, "pod has unbound immediate PersistentVolumeClaims"),
        ([claim(status={"phase": "Lost"}, volumeName="v")], LATE, 'bound to non-existent persistentvolume "v"'),
        ([terminating(claim())], LATE, '"c" is being deleted'),
        ([terminating(claim(status=BOUND, volumeName="v"))], LATE, '"c" is being deleted'),
        ([claim(notes={volume_matching.BIND_COMPLETED: "yes"})], None, "unbound immediate PersistentVolumeClaims"),
        ([claim()], LATE, ""),
        ([claim(status=BOUND, volumeName="v")], None, ""),
    ],
)
def test_immediate_claims_must_be_bound_before_scheduling(asked, which, why):
    refusal = pod_volume_needs(pod_with_claims("c"), storage(asked, which=which)).refusal
    assert refusal.endswith(why)
    assert bool(refusal) is bool(why)


def test_ephemeral_claim_must_be_owned_by_the_pod():
    one = pod_with_claims()
    one.spec.volumes = [msgspec.convert({"name": "x", "ephemeral": {}}, Volume)]
    assert pod_volume_needs(one, storage()).refusal.endswith('create the persistentvolumeclaim "p-x"')
    stranger = claim("p-x")
    assert (
        pod_volume_needs(one, storage([stranger])).refusal == "PVC d/p-x was not created for pod d/p (pod is not owner)"
    )
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "p", "controller": True}
    stranger.metadata.ownerReferences = [msgspec.convert(owner, OwnerReference)]
    assert pod_volume_needs(one, storage([stranger])).waiting == [stranger]


def test_pod_with_a_bound_pvc_fits_only_nodes_that_match_the_pv_node_affinity():
    bound = claim(status=BOUND, volumeName="v")
    claims = [claim("anywhere", status=BOUND, volumeName="w"), bound, claim("unbound")]
    there = storage(claims, [volume("w"), volume(claimRef=held(), nodeAffinity=on_node("n1"))])
    assert reasons(there, "n1", "n2") == ["", "node(s) didn't match PersistentVolume's node affinity"]
    assert reasons(storage(claims, [volume("w")]), "n1") == [
        "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
    ]


def test_free_volume_is_matched_to_only_one_claim():
    volumes = [volume("a", nodeAffinity=on_node("n1")), volume("b"), volume("w", storageClassName="slow")]
    found = storage([claim("c"), claim("d")], volumes, STATIC)
    assert reasons(found, "n1", "n2") == ["", "node(s) didn't find available persistent volumes to bind"]
    chosen = pod_volume_needs(pod_with_claims("c", "d"), found).choose_volumes(named_node("n1"))
    assert [one.metadata.name for _, one in chosen] == ["a", "b"]


def test_provisioning_respects_allowed_topologies_and_the_selected_node_annotation():
    assert reasons(storage([claim()]), "n1", "n2") == ["", ""]
    no = "node(s) didn't find available persistent volumes to bind"
    assert reasons(storage([claim(notes={volume_matching.SELECTED_NODE: "n2"})]), "n1", "n2") == [no, ""]
    assert reasons(storage([claim()], [volume(claimRef=held(), nodeAffinity=on_node("n2"))]), "n1", "n2") == [no, ""]
    here = [{"matchLabelExpressions": [{"key": "kubernetes.io/hostname", "values": ["n1"]}]}]
    zonal = storageclass(mode="WaitForFirstConsumer", allowedTopologies=here)
    assert reasons(storage([claim()], which=zonal), "n1", "n2") == ["", no]


def capacity(size, largest=None, **labels):
    document = {"metadata": {"name": "c"}, "storageClassName": "fast", "capacity": size, "maximumVolumeSize": largest}
    return msgspec.convert(document | {"nodeTopology": {"matchLabels": labels}}, CSIStorageCapacity)


@pytest.mark.parametrize(
    ("capacities", "tells", "why"),
    [
        ([capacity("100Gi")], True, ""),
        ([capacity("1Mi")], True, "node(s) did not have enough free storage"),
        ([capacity("100Gi", "1Mi")], True, "node(s) did not have enough free storage"),
        ([capacity("100Gi", zone="elsewhere")], True, "node(s) did not have enough free storage"),
        ([capacity("1Mi"), capacity("100Gi")], True, ""),
        ([], True, "node(s) did not have enough free storage"),
        ([replace(capacity("100Gi"), storageClassName="slow")], True, "node(s) did not have enough free storage"),
        ([replace(capacity("100Gi"), nodeTopology=None)], True, "node(s) did not have enough free storage"),
        ([capacity("100Gi", "0")], True, "node(s) did not have enough free storage"),
        ([capacity(None, "100Gi")], True, ""),
        ([], False, ""),
    ],
    ids=[
        "enough",
        "too little",
        "volumes are smaller",
        "out of reach",
        "one place has it",
        "nowhere",
        "another class",
        "no topology",
        "a maximum of zero",
        "only a maximum",
        "not reported",
    ],
)
def test_provisioning_respects_the_storage_capacity_of_the_driver(capacities, tells, why):
    found = storage([claim()])
    driver = msgspec.convert({"metadata": {"name": "d"}, "spec": {"storageCapacity": tells}}, CSIDriver)
    known = {str(number): one for number, one in enumerate(capacities)}
    found = replace(found, drivers={LATE.provisioner: driver}, capacities=known)
    assert reasons(found, "n1") == [why]


def test_claim_that_the_binder_has_annotated_is_bound_before_its_phase_says_so():
    annotated = claim(volumeName="v")
    annotated.metadata.annotations = {volume_matching.BIND_COMPLETED: "yes"}
    assert pod_volume_needs(pod_with_claims("c"), storage([annotated])).bound == [annotated]


def test_node_with_the_most_room_scores_highest_unless_a_shape_says_otherwise():
    volumes = [volume(name, size=size, nodeAffinity=on_node(name)) for name, size in (("n1", "2Gi"), ("n2", "10Gi"))]
    found = storage([claim("c", storageClassName="fast")], volumes, STATIC)
    needs = pod_volume_needs(pod_with_claims("c"), found)
    nodes = [NodeInfo(name, named_node(name)) for name in ("n1", "n2")]
    assert needs.rank_nodes(None, nodes) == [50, 90]
    assert needs.rank_nodes([ShapePoint(utilization=0, score=0), ShapePoint(utilization=100, score=10)], nodes) == [
        50,
        10,
    ]


def test_capacity_of_the_driver_scores_only_a_node_without_an_existing_volume():
    driver = msgspec.convert({"metadata": {"name": "d"}, "spec": {"storageCapacity": True}}, CSIDriver)
    sizes = {"n1": "100Gi", "n2": "20Gi"}
    offers = {name: capacity(size, **{"kubernetes.io/hostname": name}) for name, size in sizes.items()}
    existing = [volume("v", size="2Gi", nodeAffinity=on_node("n1"))]
    found = storage([claim("c"), claim("d")], existing)
    found = replace(found, drivers={LATE.provisioner: driver}, capacities=offers)
    nodes = [NodeInfo(name, named_node(name)) for name in sizes]
    assert pod_volume_needs(pod_with_claims("c", "d"), found).rank_nodes(None, nodes) == [50, 90]
