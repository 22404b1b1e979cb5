"""The steps and refusals between a stored cluster and the requested settings."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.api.documents import Document
from minik8s.cluster.changes.decision import decide_change
from minik8s.cluster.changes.usage import RunningCluster
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import KindNodeRecord, NodeSettings, NodeTaint, PublishedPort
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import wanted_record
from minik8s.kit.linux.node_mounts import NodeMount
from tests.cluster.factories import recorded, wanted
from tests.helpers.factories import node_document, pod_document

IDLE = RunningCluster()
WEB = PublishedPort("127.0.0.1", 8080, 80)
DB = PublishedPort("127.0.0.1", 5432, 30432)
MAPPED = PublishedPort("127.0.0.1", 9000, 9000, "node-1")
SOURCES = NodeMount(node_path="/src", machine_path="/usr")
GPU = NodeTaint(key="gpu", value="yes", effect="NoSchedule")
PLAIN = NodeSettings()
STATED = NodeSettings(labels={"tier": "db"}, taints=[GPU], mounts=[SOURCES])


def steps(stored: Cluster, running: RunningCluster | None = IDLE, **flags: object) -> list[str]:
    settings = wanted(**flags)
    change = decide_change(stored, wanted_record(stored, settings), Path("/data/a"), running, stores=settings.stores)
    assert change.refusals == []
    return [str(step) for step in change.steps]


def refusals(stored: Cluster, running: RunningCluster | None = IDLE, **flags: object) -> list[str]:
    settings = wanted(**flags)
    record = wanted_record(stored, settings)
    return decide_change(stored, record, Path("/data/a"), running, is_from_file=settings.is_from_file).refusals


def placed_pod(node: str = "node-1", *, volume: Document | None = None, owner: str = "ReplicaSet") -> Document:
    owners = [{"kind": owner, "name": "web", "controller": True}] if owner else []
    spec = {"nodeName": node, "volumes": [{"name": "data", **volume}] if volume else []}
    metadata = {"namespace": "shop", "uid": "u", "ownerReferences": owners}
    return pod_document(metadata=metadata, container={"volumeMounts": [{"name": "data", "mountPath": "/d"}]}, spec=spec)


def claimed_volume(*nodes: str, tied: str = "") -> Document:
    spec: Document = {"claimRef": {"namespace": "shop", "name": "db"}, "hostPath": {"path": "/src/db"}}
    if nodes:
        term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": nodes}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    return {"metadata": {"name": "pv", "annotations": {"minik8s.io/node": tied}}, "spec": spec}


@pytest.mark.parametrize(
    ("stored", "flags", "expected"),
    [
        ({"published_ports": [WEB], "node_settings": [STATED], "open_ports": [1]}, {}, []),
        ({}, {"nodes": 2, "node_settings": [PLAIN], "stores": 1, "apiservers": 1}, []),
        ({}, {"nodes": 3}, ["add the node node-2"]),
        ({}, {"node_settings": [PLAIN]}, ["remove the node node-1"]),
        ({}, {"stores": 3}, ["change --stores from 1 to 3"]),
        ({"published_ports": [WEB]}, {"added_published_ports": [DB]}, ["add the published port 5432:30432"]),
        ({"published_ports": [WEB]}, {"added_published_ports": [WEB]}, []),
        (
            {"published_ports": [WEB]},
            {"added_published_ports": [replace(WEB, target=443)]},
            ["remove the published port 8080:80", "add the published port 8080:443"],
        ),
        (
            {"published_ports": [WEB, MAPPED]},
            {"published_ports": []},
            ["remove the published port 8080:80", "remove the published port 9000:9000 from node-1"],
        ),
        ({"published_ports": [WEB, MAPPED]}, {"mapped_ports": []}, ["remove the published port 9000:9000 from node-1"]),
        ({"published_ports": [MAPPED]}, {"published_ports": [], "mapped_ports": [MAPPED]}, []),
        (
            {"published_ports": [MAPPED]},
            {"nodes": 1},
            ["remove the node node-1", "remove the published port 9000:9000 from node-1"],
        ),
        ({"open_ports": [1]}, {"added_open_ports": [1, 2]}, ["add the open port 2"]),
        ({"open_ports": [1]}, {"open_ports": [2]}, ["remove the open port 1", "add the open port 2"]),
        ({}, {"mounts": [SOURCES]}, ["add the mount /usr:/src"]),
        ({"mounts": [SOURCES]}, {"all_mounts": []}, ["remove the mount /usr:/src"]),
        (
            {"node_settings": [NodeSettings(mounts=[SOURCES])]},
            {"unmounted_paths": ["/src"]},
            ["remove the mount /usr:/src from node-0", "add the nodes' own directory /src"],
        ),
        (
            {"node_settings": [STATED]},
            {"node_settings": [NodeSettings(labels={"tier": "web"}, mounts=[SOURCES]), NodeSettings(taints=[GPU])]},
            [
                "remove the label tier=db from node-0",
                "remove the taint gpu=yes:NoSchedule from node-0",
                "add the label tier=web to node-0",
                "add the taint gpu=yes:NoSchedule to node-1",
            ],
        ),
        ({}, {"nodes": 2, "node_settings": [PLAIN, PLAIN, STATED]}, []),
    ],
)
def test_steps_are_the_difference(stored, flags, expected):
    assert steps(recorded(**stored), **flags) == expected
    assert steps(recorded(**stored), None, **flags) == expected
    assert steps(wanted_record(recorded(**stored), wanted(**flags)), **flags | {"stores": None}) == []


def test_new_node_of_kind_gets_a_name_of_kind_unless_it_has_had_another():
    cluster = recorded(kind_nodes=[KindNodeRecord(name="ci-control-plane"), KindNodeRecord(name="ci-worker")])
    assert steps(cluster, nodes=4) == ["add the node ci-worker2", "add the node ci-worker3"]
    has_grown_before = replace(cluster, ports={"kubelet-node-2/health": 1})
    assert steps(has_grown_before, nodes=3) == ["add the node node-2"]


def test_only_node_that_is_left_loses_the_taint_of_the_control_plane():
    taint = NodeTaint(key="node-role.kubernetes.io/control-plane", effect="NoSchedule")
    listed = [NodeSettings(taints=[taint, GPU]), PLAIN]
    expected = ["remove the node node-1", f"remove the taint {taint} from node-0"]
    assert steps(recorded(node_settings=listed), nodes=1) == expected
    assert steps(recorded(node_settings=listed), nodes=1, node_settings=listed) == expected
    assert steps(recorded(node_settings=listed), node_settings=listed[:1]) == expected[:1]


def test_missing_mount_of_a_node_is_refused(tmp_path):
    mount = NodeMount(node_path="/src", machine_path=str(tmp_path / "missing"))
    with pytest.raises(ClusterError, match="missing does not exist"):
        steps(recorded(), node_settings=[NodeSettings(mounts=[mount])])


def test_interrupted_change_is_completed_or_taken_back_from_each_of_its_stages():
    before = recorded(open_ports=[1])
    after = replace(before, nodes=3, open_ports=[]).live_settings
    begun = before.heading_for(after)
    for stage in (begun, begun.with_live_settings(after)):
        assert steps(stage) == ["remove the open port 1", "add the node node-2"]
        assert steps(stage, nodes=2, added_open_ports=[1]) == ["remove the node node-2", "add the open port 1"]


def test_file_restores_what_a_client_has_taken_from_a_node():
    node = node_document("node-0", metadata={"labels": {"tier": "web", "own": "1"}})
    running = RunningCluster(restated_nodes=[node, node_document("joined")])
    assert steps(recorded(node_settings=[STATED]), running, node_settings=[STATED, PLAIN]) == [
        "add the label tier=db to node-0",
        "add the taint gpu=yes:NoSchedule to node-0",
    ]


def test_settings_that_need_a_restart_are_refused_by_name_only_while_the_cluster_runs():
    flags = {"apiservers": 2, "extra_config": {"dns.ttl": "5"}, "nodes": 3}
    (refusal,) = refusals(recorded(), **flags)
    assert "a change of --apiservers, --extra-config dns.ttl needs a restart" in refusal
    assert steps(recorded(), None, **flags)[1:] == [
        "change --apiservers from 1 to 2",
        'change --extra-config dns.ttl from its default to "5"',
    ]


@pytest.mark.parametrize(
    ("stored", "running", "refusal"),
    [
        (recorded(engine="fake", simulation="realistic"), IDLE, "--nodes needs a restart"),
        (recorded(nodes=0), IDLE, "--nodes needs a restart"),
        (recorded(is_rootless=True), RunningCluster(can_add_networks=False), "--nodes needs a restart"),
        (recorded(), RunningCluster(takes_changes=False), "with another release"),
        (recorded(), RunningCluster(port_error="the port is in use"), "the port is in use"),
    ],
)
def test_cluster_that_cannot_change_says_why(stored, running, refusal):
    (found,) = refusals(stored, running, nodes=3)
    assert refusal in found


@pytest.mark.parametrize(
    ("usage", "reason"),
    [
        ({"volumes": [claimed_volume("node-1")]}, "the volume pv of the PVC shop/db"),
        ({"volumes": [claimed_volume(tied="node-1")]}, "the volume pv of the PVC shop/db"),
        ({"node_files": {"node-1": Path("/v/rows")}}, "have files, such as /v/rows"),
        ({"pods": [placed_pod()], "filled_empty_dirs": frozenset({("u", "data")})}, "--delete-emptydir-data"),
        ({"pods": [placed_pod(owner="")]}, "pod shop/web has no controller"),
        ({"volumes": [claimed_volume("node-0"), claimed_volume("node-0", "node-1"), claimed_volume()]}, ""),
        ({"volumes": [claimed_volume("node-0", tied="node-1")]}, ""),
        ({"pods": [placed_pod(), placed_pod("node-0", owner="")]}, ""),
        ({"pods": [placed_pod(owner="") | {"status": {"phase": "Succeeded"}}]}, ""),
        ({"pods": [placed_pod(owner="DaemonSet")], "filled_empty_dirs": frozenset({("u", "data")})}, ""),
    ],
)
def test_node_with_data_cannot_go(usage, reason):
    found = refusals(recorded(), RunningCluster(**usage), nodes=1)
    assert [reason in refusal and "node node-1 cannot be removed" in refusal for refusal in found] == [True] * bool(
        reason
    )


@pytest.mark.parametrize(
    ("owner", "effect", "tolerations", "reason"),
    [
        ("ReplicaSet", "NoExecute", [], "keeps data in the emptyDir data"),
        ("ReplicaSet", "NoExecute", [{"operator": "Exists", "tolerationSeconds": 60}], "keeps data in the emptyDir"),
        ("", "NoExecute", [], "has no controller"),
        ("ReplicaSet", "NoExecute", [{"key": "gpu", "value": "yes"}], ""),
        ("ReplicaSet", "NoSchedule", [], ""),
    ],
)
def test_taint_evicts_no_pod_that_a_drain_would_leave(owner, effect, tolerations, reason):
    pod = placed_pod(owner=owner)
    pod["spec"]["tolerations"] = tolerations
    filled = frozenset({("u", "data")} if owner else ())
    tainted = [PLAIN, NodeSettings(taints=[replace(GPU, effect=effect)])]
    running = RunningCluster(restated_nodes=[node_document("node-1")], pods=[pod], filled_empty_dirs=filled)
    found = refusals(recorded(), running, node_settings=tainted)
    assert [reason in refusal and "node-1 cannot get the taint" in refusal for refusal in found] == [True] * bool(
        reason
    )

    has_taint = node_document("node-1", spec={"taints": [{"key": "gpu", "value": "yes", "effect": effect}]})
    assert refusals(recorded(), replace(running, restated_nodes=[has_taint]), node_settings=tainted) == []


def test_file_removes_no_node_or_mount_from_a_stopped_cluster():
    cluster = recorded(mounts=[SOURCES], open_ports=[1])
    fewer = {"node_settings": [PLAIN], "all_mounts": []}
    node, mount = refusals(cluster, None, is_from_file=True, **fewer)
    assert "the node node-1" in node and "the mount /usr:/src" in mount
    assert refusals(cluster, None, **fewer) == refusals(cluster, None, is_from_file=True, nodes=3, open_ports=[]) == []


def test_volume_of_two_nodes_cannot_lose_both():
    running = RunningCluster(volumes=[claimed_volume("node-1", "node-2")])
    assert refusals(recorded(nodes=3), running, nodes=2) == []
    assert len(refusals(recorded(nodes=3), running, nodes=1)) == 2


@pytest.mark.parametrize(
    ("path", "flags", "is_refused"),
    [
        ("/src", {"unmounted_paths": ["/src"]}, True),
        ("/src/app/", {"all_mounts": []}, True),
        ("/", {"all_mounts": []}, True),
        ("/src", {"mounts": [replace(SOURCES, is_read_only=True)]}, True),
        ("/src", {"mounts": [replace(SOURCES, machine_path="/etc")]}, True),
        ("/src/lib", {"unmounted_paths": ["/src/lib"]}, True),
        ("/src/lib", {"mounts": [NodeMount(node_path="/src/lib", machine_path="/usr/lib")]}, False),
        ("/src", {"all_mounts": [], "node_settings": [PLAIN, NodeSettings(mounts=[SOURCES])]}, False),
        ("/src", {"all_mounts": [], "node_settings": [NodeSettings(mounts=[SOURCES]), PLAIN]}, True),
        ("/src", {"all_mounts": [], "nodes": 1}, True),
        ("/src", {"nodes": 1}, False),
        ("/src2", {"all_mounts": []}, False),
    ],
)
def test_mount_that_a_pod_uses_cannot_change(path, flags, is_refused):
    running = RunningCluster(pods=[placed_pod(volume={"hostPath": {"path": path}})])
    found = refusals(recorded(mounts=[SOURCES]), running, **flags)
    assert ["/usr:/src" in refusal and "shop/web" in refusal for refusal in found] == [True] * is_refused


def test_pod_that_has_ended_needs_no_mount():
    pod = placed_pod(volume={"hostPath": {"path": "/src"}}) | {"status": {"phase": "Succeeded"}}
    assert refusals(recorded(mounts=[SOURCES]), RunningCluster(pods=[pod]), all_mounts=[]) == []


def test_node_cannot_go_with_a_mount_that_an_evicted_pod_would_miss():
    cluster = recorded(node_settings=[PLAIN, NodeSettings(mounts=[SOURCES])])
    for owner, count in (("ReplicaSet", 1), ("DaemonSet", 0)):
        running = RunningCluster(pods=[placed_pod(volume={"hostPath": {"path": "/src"}}, owner=owner)])
        assert len(refusals(cluster, running, nodes=1)) == count


def test_node_whose_taint_keeps_an_evicted_pod_away_needs_no_mount():
    worker = NodeSettings(mounts=[SOURCES])
    cluster = recorded(nodes=3, node_settings=[NodeSettings(taints=[GPU]), worker, worker])
    pod = placed_pod("node-2", volume={"hostPath": {"path": "/src"}})
    assert refusals(cluster, RunningCluster(pods=[pod]), nodes=2) == []
    wish = NodeSettings(taints=[replace(GPU, effect="PreferNoSchedule")])
    assert refusals(replace(cluster, node_settings=[wish, worker, worker]), RunningCluster(pods=[pod]), nodes=2)
    pod["spec"]["tolerations"] = [{"operator": "Exists"}]
    assert refusals(cluster, RunningCluster(pods=[pod]), nodes=2)


def test_new_mount_cannot_hide_the_files_of_a_pod():
    pods = [placed_pod(volume={"hostPath": {"path": "/src/db"}})]
    for node, count in (("node-1", 1), ("node-0", 0)):
        running = RunningCluster(pods=pods, covered_files={node: {Path("/src"): Path("/v/src/db/rows")}})
        assert len(refusals(recorded(), running, mounts=[SOURCES])) == count


@pytest.mark.parametrize(("path", "is_read_only", "count"), [("/", True, 0), ("/", False, 1), ("/src", True, 1)])
def test_monitor_of_the_whole_node_keeps_no_mount(path, is_read_only, count):
    pod = placed_pod(volume={"hostPath": {"path": path}}, owner="DaemonSet")
    pod["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/host", "readOnly": is_read_only}]
    assert len(refusals(recorded(mounts=[SOURCES]), RunningCluster(pods=[pod]), unmounted_paths=["/src"])) == count


def test_pod_uses_a_mount_through_its_claim():
    pod = placed_pod(volume={"persistentVolumeClaim": {"claimName": "db"}})
    assert refusals(recorded(mounts=[SOURCES]), RunningCluster(pods=[pod], volumes=[claimed_volume()]), all_mounts=[])
    assert not refusals(recorded(mounts=[SOURCES]), RunningCluster(volumes=[claimed_volume()]), all_mounts=[])
