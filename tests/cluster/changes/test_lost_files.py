"""No change of a stopped cluster leaves a workload without its files. The files and the store's data are real."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from minik8s.api.documents import Document
from minik8s.cluster.changes.preview import preview_change
from minik8s.cluster.directory.cluster import save_cluster
from minik8s.cluster.directory.record import NodeSettings, NodeTaint
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.state.state_machine import StoreStateMachine
from tests.cluster.factories import recorded, wanted
from tests.helpers.factories import pod_document

PLAIN = NodeSettings()
TAINTED = NodeSettings(taints=[NodeTaint(key="control-plane", effect="NoSchedule")])
CLAIM = {"persistentVolumeClaim": {"claimName": "db"}}
UNMOUNT = {"unmounted_paths": ["/mnt"]}

type Objects = dict[str, Document | bytes]
type Refusals = Callable[..., list[str]]


def writer(
    volume: str | Document, node: str = "", *, owner: str = "ReplicaSet", is_read_only: bool = False, **spec: object
) -> Objects:
    source = {"hostPath": {"path": volume}} if isinstance(volume, str) else volume
    metadata = {"namespace": "shop", "ownerReferences": [{"kind": owner, "controller": True}] if owner else []}
    container = {"volumeMounts": [{"name": "data", "mountPath": "/data", "readOnly": is_read_only}]}
    spec |= {"nodeName": node, "volumes": [{"name": "data", **source}]}
    return {"pods/shop/db": pod_document("db", metadata=metadata, container=container, spec=spec)}


def workload(plural: str, path: str) -> Objects:
    (pod,) = writer(path).values()
    spec = {"template": {"spec": pod["spec"]}}
    spec = {"jobTemplate": {"spec": spec}} if plural == "cronjobs" else spec
    return {f"{plural}/shop/db": {"metadata": {"namespace": "shop", "name": "db"}, "spec": spec}}


def volume(path: str, *, tied: str = "", phase: str = "Bound", claim: str = "db") -> Objects:
    metadata = {"name": "pv", "annotations": {"minik8s.io/node": tied}}
    spec = {"hostPath": {"path": path}, "claimRef": {"namespace": "shop", "name": claim}}
    return {"persistentvolumes/pv": {"metadata": metadata, "spec": spec, "status": {"phase": phase}}}


@pytest.fixture
def refusals(tmp_path: Path) -> Refusals:
    """Decides for two nodes. Both have files in the mount /mnt and in /logs, and one each in /first and /second."""
    directory = tmp_path / "a"
    own = ["node-0/logs", "node-1/logs", "node-0/first", "node-1/second"]
    for folder in (
        tmp_path / "mounted",
        tmp_path / "full",
        *(directory / f"volumes/host-paths-{path}" for path in own),
    ):
        (folder / "db").mkdir(parents=True)
        (folder / "db/rows").write_text("1")
    (tmp_path / "empty").mkdir()
    (tmp_path / "empty/.gitkeep").touch()

    def decide(objects: Objects, stored: Document | None = None, **flags: object) -> list[str]:
        mounts = [NodeMount(node_path="/mnt", machine_path=str(tmp_path / "mounted"))]
        save_cluster(recorded(has_own_files=True, mounts=mounts, **stored or {}), directory)
        machine = StoreStateMachine()
        for key, value in objects.items():
            text = value if isinstance(value, bytes) else json.dumps(value).encode()
            machine.space.mvcc.put(f"/registry/{key}".encode(), text, 0)
        machine.space.mvcc.commit()
        write_member_data(machine, directory / "store-0")
        before = set(directory.rglob("*"))
        found = preview_change(directory, wanted(**flags)).refusals
        assert set(directory.rglob("*")) == before
        return found

    return decide


@pytest.mark.parametrize(
    ("objects", "flags", "refusal"),
    [
        (writer("/second", "node-1"), {"nodes": 1}, "node node-1 cannot be removed: pod shop/db has files in"),
        (workload("cronjobs", "/second"), {"nodes": 1}, "node node-1 cannot be removed: CronJob shop/db"),
        (writer(CLAIM, "node-1") | volume("/second"), {"nodes": 1}, "node node-1 cannot be removed"),
        (writer("/mnt/db", "node-0"), UNMOUNT, "the mounts cannot change: pod shop/db"),
        (writer("/", "node-0"), UNMOUNT, "host-paths-node-0/mnt."),
        (writer("/mnt", "node-0"), {"unmounted_paths": ["/mnt/db"]}, "host-paths-node-0/mnt/db."),
        (workload("deployments", "/mnt"), UNMOUNT, "Deployment shop/db"),
        (volume("/mnt/db"), UNMOUNT, "the PVC shop/db"),
        (writer("/first", "node-0"), {"node_settings": [TAINTED, PLAIN]}, "taints and labels of node-0"),
        (
            writer(CLAIM, "node-0") | volume("/new", tied="node-0"),
            {"node_settings": [TAINTED, PLAIN]},
            "has its volume there",
        ),
        ({"pods/shop/db": b"k8s:enc:aescbc:v1:"}, {"nodes": 1}, "node node-1 cannot be removed: a pod"),
        ({"pods/shop/db": b"k8s:enc:aescbc:v1:"}, UNMOUNT, "the mounts cannot change: a pod"),
    ],
)
def test_workload_cannot_lose_its_files(refusals, objects, flags, refusal):
    (found,) = refusals(objects, **flags)
    assert refusal in found


@pytest.mark.parametrize(
    ("objects", "flags"),
    [
        ({}, {"nodes": 1, **UNMOUNT}),
        (writer("/logs", "node-1"), {"nodes": 1}),
        (writer("/mnt", "node-1"), {"nodes": 1}),
        (writer("/new", "node-1"), {"nodes": 1}),
        (writer("/second", "node-1", owner="DaemonSet"), {"nodes": 1}),
        (writer("/second", "node-1", owner=""), {"nodes": 1}),
        (writer("/second", "node-1", nodeSelector={"kubernetes.io/hostname": "node-1"}), {"nodes": 1}),
        (writer(CLAIM, "node-1") | volume("/second", tied="node-1"), {"nodes": 1}),
        (writer("/second", "node-0") | workload("deployments", "/second"), {"nodes": 1}),
        (writer("/mnt", "node-0", is_read_only=True), UNMOUNT),
        (volume("/mnt/db", phase="Released"), UNMOUNT),
        (writer("/first", "node-0", tolerations=[{"operator": "Exists"}]), {"node_settings": [TAINTED, PLAIN]}),
        (writer("/first", "node-0"), {"node_settings": [PLAIN, TAINTED]}),
    ],
)
def test_change_that_empties_no_directory_is_accepted(refusals, objects, flags):
    assert refusals(objects, **flags) == []


@pytest.mark.parametrize("path", ["/mnt", "/first"])
@pytest.mark.parametrize(("source", "count"), [("empty", 1), ("full", 0), ("mounted", 0)])
def test_only_a_mount_with_files_can_take_the_place_of_files(refusals, tmp_path, path, source, count):
    mount = NodeMount(node_path=path, machine_path=str(tmp_path / source), is_read_only=True)
    assert len(refusals(writer(path, "node-0"), mounts=[mount])) == count


def test_label_cannot_lead_a_pod_away_from_its_files(refusals):
    selected = NodeSettings(labels={"tier": "db"})
    node = {"minions/node-0": {"metadata": {"name": "node-0", "labels": {"tier": "db", "own": "1"}}}}
    other = {"minions/node-1": {"metadata": {"name": "node-1", "labels": {"own": "1"}}}}
    objects = writer("/first", "node-0", nodeSelector={"tier": "db", "own": "1"}) | node | other
    (found,) = refusals(objects, {"node_settings": [selected]}, node_settings=[PLAIN, selected])
    assert "taints and labels of node-0" in found


@pytest.mark.parametrize(
    ("claim", "tolerations", "count"),
    [("data-db-0", [], 1), ("data-db-0", [{"operator": "Exists"}], 0), ("data-db-other-0", [], 0)],
)
def test_taint_cannot_part_a_statefulset_without_pods_from_its_claim(refusals, claim, tolerations, count):
    template = {"spec": {"containers": [], "tolerations": tolerations}}
    spec = {"replicas": 0, "template": template, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    statefulset = {"statefulsets/shop/db": {"metadata": {"namespace": "shop", "name": "db"}, "spec": spec}}
    found = refusals(statefulset | volume("/new", tied="node-0", claim=claim), node_settings=[TAINTED, PLAIN])
    assert len(found) == count
    assert all("StatefulSet shop/db has its volume there" in refusal for refusal in found)
