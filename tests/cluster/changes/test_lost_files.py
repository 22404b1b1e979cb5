"""No change of a stopped cluster leaves a workload without its files. The files and the store's data are real."""

import errno
import json
import os
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
import pytest

from minik8s.api.documents import Document
from minik8s.cluster.changes.decision import decide_change
from minik8s.cluster.changes.file_users import FileUsage
from minik8s.cluster.changes.preview import preview_change
from minik8s.cluster.changes.usage import RunningCluster
from minik8s.cluster.directory.cluster import save_cluster
from minik8s.cluster.directory.record import NodeSettings, NodeTaint
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.state.state_machine import StoreStateMachine
from tests.cluster.factories import recorded, wanted
from tests.helpers.factories import node_document, pod_document

PLAIN = NodeSettings()
TAINTED = NodeSettings(taints=[NodeTaint(key="control-plane", effect="NoSchedule")])
AVOIDED = NodeSettings(taints=[NodeTaint(key="old", effect="PreferNoSchedule")])
DB = NodeSettings(labels={"tier": "db"})
IS_DB = {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["db"]}]}
PREFERS_DB = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": IS_DB}]}}
ZONED = NodeSettings(labels={"topology.kubernetes.io/zone": "b"})
BY_TIER = {"maxSkew": 1, "topologyKey": "tier", "whenUnsatisfiable": "ScheduleAnyway"}
ON_FIRST = {"kubernetes.io/hostname": "node-0"}
CLAIM = {"persistentVolumeClaim": {"claimName": "db"}}
UNMOUNT = {"unmounted_paths": ["/mnt"]}

type Objects = dict[str, Document | bytes]
type Refusals = Callable[..., list[str]]


def writer(
    volume: str | Document, node: str = "", *, owner: str = "ReplicaSet", is_read_only: bool = False, **spec: object
) -> Objects:
    source = {"hostPath": {"path": volume}} if isinstance(volume, str) else volume
    owners = [{"kind": owner, "name": "db-5d8f", "controller": True}] if owner else []
    metadata = {"namespace": "shop", "ownerReferences": owners}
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
        shutil.rmtree(directory / "store-0", ignore_errors=True)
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


def stored_node(name: str, taints: Sequence[NodeTaint] = ()) -> Objects:
    spec = {"taints": msgspec.to_builtins(taints)}
    return {f"minions/{name}": node_document(name, spec=spec)}


@pytest.mark.parametrize(
    ("objects", "before", "after", "rival"),
    [
        (writer("/second", "node-1"), [TAINTED, PLAIN], [PLAIN, PLAIN], "node-0"),
        (workload("deployments", "/second"), [TAINTED, PLAIN], [PLAIN, PLAIN], "node-0"),
        (writer("/second", "node-1", nodeSelector=DB.labels), [PLAIN, DB], [DB, DB], "node-0"),
        (writer("/first", "node-0", nodeSelector=DB.labels), [PLAIN, PLAIN], [PLAIN, DB], "node-1"),
        (writer("/first", "node-0"), [PLAIN, PLAIN], [AVOIDED, PLAIN], "node-1"),
        (writer("/first", "node-0", affinity=PREFERS_DB), [PLAIN, PLAIN], [PLAIN, PLAIN, DB], "node-2"),
        (writer("/first", "node-0", affinity=PREFERS_DB), [PLAIN, PLAIN], [PLAIN, DB], "node-1"),
        (writer("/first", "node-0", nodeSelector=DB.labels), [DB, PLAIN], [DB, DB], "node-1"),
        (writer("/first", "node-0"), [PLAIN, PLAIN], [PLAIN, PLAIN, PLAIN], "node-2"),
        (workload("statefulsets", "/first"), [PLAIN, PLAIN], [PLAIN, PLAIN, PLAIN], "node-2"),
        (writer("/first", "node-0"), [PLAIN, PLAIN], [PLAIN, ZONED], "node-1"),
        (writer("/first", "node-0", topologySpreadConstraints=[BY_TIER]), [DB, PLAIN], [DB, DB], "node-1"),
        (writer("/first", "node-0", nodeSelector=ON_FIRST), [PLAIN, PLAIN], [AVOIDED, ZONED, PLAIN], ""),
        (writer("/first", "node-0"), [PLAIN, PLAIN], [PLAIN, PLAIN, TAINTED], ""),
        (writer("/first", "node-0", tolerations=[{"key": "old", "operator": "Exists"}]), [PLAIN], [AVOIDED, PLAIN], ""),
        (writer("/second", "node-1"), [PLAIN, PLAIN], [DB, PLAIN], ""),
        (writer("/new", "node-0"), [PLAIN, PLAIN], [PLAIN, PLAIN, PLAIN], ""),
        (volume("/first"), [PLAIN, PLAIN], [PLAIN, PLAIN, PLAIN], ""),
        (writer("/second", "node-1", owner="DaemonSet"), [TAINTED, PLAIN], [PLAIN, PLAIN], ""),
        (writer("/mnt", "node-1"), [TAINTED, PLAIN], [PLAIN, PLAIN], ""),
        (writer(CLAIM, "node-1") | volume("/second", tied="node-1"), [TAINTED, PLAIN], [PLAIN, PLAIN], ""),
    ],
)
def test_file_cannot_offer_a_pod_a_node_without_its_files(refusals, objects, before, after, rival):
    found = refusals(objects, {"node_settings": before}, node_settings=after)
    assert [f"the next pod could go to {rival}" in refusal for refusal in found] == [True] * bool(rival)


def test_flags_add_a_node_to_a_stopped_cluster_with_a_warning(refusals, tmp_path):
    objects = writer("/first", "node-0", owner="StatefulSet")
    (replica,) = writer("/new", "node-0", owner="StatefulSet").values()
    replica["metadata"]["name"] = "db-1"
    objects["pods/shop/db-1"] = replica
    (found,) = refusals(objects, nodes=3, is_from_file=True)
    assert refusals(objects, nodes=3) == []
    (warning,) = preview_change(tmp_path / "a", wanted(nodes=3)).warnings
    assert "could go to node-2" in warning and warning in found


def test_running_cluster_refuses_the_flag_of_which_a_stopped_one_warns(tmp_path):
    stored = recorded(has_own_files=True)
    own = tmp_path / "volumes/host-paths-node-0/first"
    usage = FileUsage(find_data={own: own / "rows"}.get, pods=list(writer("/first", "node-0").values()))
    grown = msgspec.structs.replace(stored, nodes=3)
    (found,) = decide_change(stored, grown, tmp_path, RunningCluster(), usage=usage).refusals
    assert "could go to node-2" in found


def test_new_node_has_the_labels_of_the_machine(refusals):
    linux = {"kubernetes.io/os": "linux"}
    node = {"minions/node-0": {"metadata": {"name": "node-0", "labels": linux}}}
    (found,) = refusals(writer("/first", "node-0", nodeSelector=linux) | node, nodes=3, is_from_file=True)
    assert "could go to node-2" in found


def test_pod_that_has_ended_needs_no_files(refusals):
    objects = writer("/first", "node-0", owner="Job")
    objects["pods/shop/db"]["status"] = {"phase": "Succeeded"}
    assert refusals(objects, nodes=3, is_from_file=True) == []


@pytest.mark.parametrize(("path", "count"), [("/first", 1), ("/new", 0), ("/mnt", 0)])
def test_only_node_of_a_pod_stays_open_to_it_if_it_has_files_there(refusals, path, count):
    objects = writer(path, "node-0", nodeSelector=DB.labels)
    assert len(refusals(objects, {"node_settings": [DB]}, node_settings=[PLAIN, PLAIN])) == count


def test_file_cannot_bring_back_a_taint_that_a_client_has_removed_for_a_pod(refusals):
    objects = writer("/first", "node-0") | stored_node("node-0")
    (found,) = refusals(objects, {"node_settings": [TAINTED]}, node_settings=[TAINTED, PLAIN])
    assert "taints and labels of node-0" in found
    assert refusals(objects, {"node_settings": [TAINTED]}, nodes=3) == []


@pytest.mark.parametrize(("key", "count"), [("control-plane", 0), ("node.kubernetes.io/unschedulable", 1)])
def test_file_can_state_a_taint_that_a_client_has_set_for_good(refusals, key, count):
    objects = writer("/first", "node-0") | stored_node("node-0", taints=[NodeTaint(key=key, effect="NoSchedule")])
    assert len(refusals(objects, node_settings=[TAINTED, PLAIN])) == count


@pytest.mark.parametrize("pods", [writer(CLAIM, "node-0"), {}], ids=["with a pod", "without"])
def test_label_cannot_lead_a_volume_away_from_its_files(refusals, pods):
    objects = volume("/first")
    objects["persistentvolumes/pv"]["spec"]["nodeAffinity"] = {"required": {"nodeSelectorTerms": [IS_DB]}}
    (found,) = refusals(objects | pods, {"node_settings": [DB]}, node_settings=[PLAIN, DB])
    assert "taints and labels of node-0" in found
    assert refusals(objects | pods, {"node_settings": [DB]}, node_settings=[DB, PLAIN, PLAIN]) == []
    found = refusals(objects | pods, {"node_settings": [DB]}, node_settings=[DB, DB])
    assert ["could go to node-1" in refusal for refusal in found] == [True] * len(pods)


@pytest.mark.parametrize("has_pod", [True, False])
@pytest.mark.parametrize(("effect", "count"), [("NoSchedule", 0), ("NoExecute", 1)])
def test_only_an_evicting_taint_stops_a_workload_that_names_its_node(refusals, has_pod, effect, count):
    objects = workload("deployments", "/first")
    objects["deployments/shop/db"]["spec"]["template"]["spec"]["nodeName"] = "node-0"
    if has_pod:
        objects |= writer("/first", "node-0")
    tainted = NodeSettings(taints=[NodeTaint(key="gpu", effect=effect)])
    found = refusals(objects, node_settings=[tainted, PLAIN])
    assert any("could not start again" in refusal for refusal in found) == bool(found) == bool(count)


@pytest.mark.parametrize(("node", "count"), [("node-0", 1), ("node-1", 0)])
def test_file_evicts_no_pod_from_a_stopped_cluster(refusals, node, count):
    evicting = NodeSettings(taints=[NodeTaint(key="gpu", effect="NoExecute")])
    found = refusals(writer({"emptyDir": {}}, node) | stored_node("node-0"), node_settings=[evicting, PLAIN])
    assert ["which evicts pods from node-0" in refusal for refusal in found] == [True] * count


def test_pod_that_has_ended_prevents_no_evicting_taint(refusals):
    objects = writer({"emptyDir": {}}, "node-0") | stored_node("node-0")
    objects["pods/shop/db"]["status"] = {"phase": "Succeeded"}
    evicting = NodeSettings(taints=[NodeTaint(key="gpu", effect="NoExecute")])
    assert refusals(objects, node_settings=[evicting, PLAIN]) == []


def test_workload_of_another_namespace_gives_a_pod_no_node(refusals):
    (namesake,) = workload("deployments", "/first").values()
    namesake["metadata"]["namespace"] = "other"
    namesake["spec"]["template"]["spec"]["nodeName"] = "node-0"
    objects = writer("/first", "node-0") | {"deployments/other/db": namesake}
    (found,) = refusals(objects, node_settings=[TAINTED, PLAIN])
    assert "pod shop/db has files" in found


def test_workload_that_is_being_deleted_needs_no_files(refusals):
    objects = workload("deployments", "/mnt")
    objects["deployments/shop/db"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert refusals(objects, **UNMOUNT) == []


def test_pod_needs_a_node_that_has_all_its_volumes(refusals):
    objects = writer(CLAIM, "node-0") | volume("/new", tied="node-0")
    (wide,) = volume("/new", tied="node-0,node-1", claim="logs").values()
    objects["pods/shop/db"]["spec"]["volumes"].append({"name": "logs", "persistentVolumeClaim": {"claimName": "logs"}})
    (found,) = refusals(objects | {"persistentvolumes/wide": wide}, node_settings=[TAINTED, PLAIN])
    assert "has its volume there" in found


def test_directory_that_its_owner_cannot_read_counts_as_files(refusals, tmp_path, monkeypatch):
    closed = tmp_path / "a/volumes/host-paths-node-1/closed/db"
    closed.mkdir(parents=True)
    scandir = os.scandir

    def scan_as_another_user(path: str) -> object:
        if path == str(closed):
            raise PermissionError(errno.EACCES, "Permission denied", path)
        return scandir(path)

    monkeypatch.setattr(os, "scandir", scan_as_another_user)
    (found,) = refusals(writer("/closed", "node-1"), nodes=1)
    assert "node node-1 cannot be removed" in found


def test_mount_that_a_volume_reaches_through_a_link_cannot_go(refusals: Refusals, tmp_path: Path) -> None:
    (tmp_path / "project").symlink_to("/mnt")
    objects = writer(f"{tmp_path}/project/db", "node-0")
    assert "the mounts cannot change: pod shop/db" in refusals(objects, **UNMOUNT)[0]
