"""The layouts of cluster-info dumps, support bundles and must-gathers."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from minik8s.tools.cluster_copy.sources.contents import Document
from minik8s.tools.cluster_copy.sources.dumps import is_dump, read_dump
from tests.tools.cluster_copy.sources.small_dumps import (
    MARK,
    as_json,
    as_yaml,
    complete_kinds_in,
    dumped_budget,
    dumped_node,
    dumped_object,
    dumped_pod,
    kubectl_list,
    names_in,
    server_list,
    write_dump,
    write_file,
)

NOT_PARSED = f"'{MARK}"  # A file with this text is listed as skipped if it is parsed.
CLUSTER_INFO: dict[str, Document] = {
    "nodes": server_list("Node", [dumped_node()]),
    "shop/events": server_list("Event", [dumped_object("v1", "Event", "started", "shop")]),
    "shop/replication-controllers": server_list("ReplicationController"),
    "shop/deployments": server_list("Deployment", api_version="apps/v1"),
    "shop/pods": server_list("Pod", [dumped_pod("web")]),
}
LOG = (
    "==== START logs for container main of pod shop/web ====\n"
    f"{as_json(dumped_pod('from-a-log'))}---\nno line feed"
    "==== END logs for container main of pod shop/web ====\n"
)


@pytest.mark.parametrize("write", [as_yaml, as_json])
def test_cluster_info_dump_is_read_without_its_logs(write: Callable[[Any], str], tmp_path: Path) -> None:
    text = "".join(map(write, CLUSTER_INFO.values())) + LOG + write(server_list("Pod", [dumped_pod("dns", "system")]))
    contents = read_dump(write_file(tmp_path / "dump.txt", text))
    assert contents.objects == [dumped_node(), dumped_pod("web"), dumped_pod("dns", "system")]
    assert (contents.format, contents.skipped) == ("cluster-info-dump", ())
    assert complete_kinds_in(contents) == {"Node", "Pod", "Deployment", "ReplicationController"}
    assert contents.notes[0].startswith("The dump has workloads in 2 namespaces.")


def test_cluster_info_dump_that_ends_within_a_log_is_cut_off(tmp_path: Path) -> None:
    contents = read_dump(write_file(tmp_path / "dump.txt", "".join(map(as_json, CLUSTER_INFO.values())) + LOG[:-60]))
    assert names_in(contents) == ["Node/n1", "Pod/web"]
    assert contents.skipped == (("dump.txt", "the file is cut off within the log of a container"),)


def test_cluster_info_folder_is_read_with_added_files(tmp_path: Path) -> None:
    files = {f"{name}.json": as_json(document) for name, document in CLUSTER_INFO.items()}
    files |= {"shop/web/logs.txt": LOG, "budgets.yaml": as_yaml(kubectl_list([dumped_budget()]))}
    contents = read_dump(write_dump(tmp_path / "state", files))
    assert names_in(contents) == ["Node/n1", "Pod/web", "PodDisruptionBudget/web"]
    assert (contents.description, contents.skipped) == ("the cluster-info dump state", ())


def test_support_bundle_is_read(tmp_path: Path) -> None:
    volume = dumped_object("example.com/v1", "Volume", "data", "shop")
    claim = dumped_object("v1", "PersistentVolumeClaim", "data", "shop")
    namespaces = [dumped_object("v1", "Namespace", name) for name in ("shop", "other")]
    resources = {
        "nodes.json": as_json(server_list("Node", [dumped_node()])),
        "namespaces.json": as_json(server_list("Namespace", namespaces)),
        "pods/shop.json": as_json(server_list("Pod", [dumped_pod("web")])),
        "pvcs/shop.json": as_json(server_list("", [claim])["items"]),  # Old bundles name no kinds.
        "pod-disruption-budgets/shop.json": as_json(server_list("PodDisruptionBudget", api_version="policy/v1")),
        "jobs/shop.json": "",
        "daemonsets-errors.json": '{"shop": "daemonsets.apps is forbidden"}',
        "custom-resources/volumes.example.com/shop.json": as_json([volume]),
        "custom-resources/volumes.example.com/shop.yaml": as_yaml([volume]),
        "image-pull-secrets/shop/registry.json": NOT_PARSED,
        "events/shop.json": NOT_PARSED,
    }
    files = {f"bundle/cluster-resources/{name}": text for name, text in resources.items()}
    files["bundle/cluster-info/cluster_version.json"] = as_json({"info": {"gitVersion": "v1.31.2+k3s1"}})
    files |= {"bundle/secrets/shop/db.json": NOT_PARSED, "bundle/run/pod.json": as_json(dumped_pod("collector"))}
    path = write_dump(tmp_path / "bundle.tar.gz", files)
    contents = read_dump(path)
    assert is_dump(path)
    assert contents.objects == [dumped_node(), *namespaces, dumped_pod("web"), claim, volume]
    assert (contents.format, contents.kubernetes_version) == ("support-bundle", "v1.31.2+k3s1")
    assert contents.skipped == (("bundle/cluster-resources/jobs/shop.json", "the file is empty"),)
    assert contents.unreadable_kinds == {("apps", "DaemonSet"): "forbidden"}
    assert complete_kinds_in(contents) == {"Node", "Namespace", "Pod", "PersistentVolumeClaim", "PodDisruptionBudget"}
    assert contents.notes == ("The dump does not list the pods of these namespaces: other.",)


def test_must_gather_is_read(tmp_path: Path) -> None:
    files = {
        "cluster-scoped-resources/core/nodes/n1.yaml": as_yaml(dumped_node()),
        "namespaces/shop/core/pods.yaml": as_yaml(server_list("Pod", [dumped_pod("web")])),
        "namespaces/shop/pods/web/web.yaml": as_yaml(dumped_pod("web")),
        "namespaces/shop/pods/web/main/main/logs/current.log": NOT_PARSED,
        "namespaces/shop/core/secrets.yaml": NOT_PARSED,
        "namespaces/shop/core/secrets/db.yaml": NOT_PARSED,
        "namespaces/shop/core/serviceaccounts/a.yaml": as_yaml(dumped_object("v1", "ServiceAccount", "a", "shop")),
        "namespaces/shop/batch/jobs.yaml": as_yaml(server_list("Job", api_version="batch/v1")),
        "namespaces/shop/policy/poddisruptionbudgets.yaml": as_yaml(kubectl_list([dumped_budget()])),
        "namespaces/other/core/pods.yaml": as_yaml(server_list("Pod", [dumped_pod("dns", "other")])),
        "namespaces/other/batch/jobs.yaml": as_yaml(server_list("Job", api_version="batch/v1")),
    }
    contents = read_dump(write_dump(tmp_path / "mg.tar.xz", {f"mg/image/{name}": text for name, text in files.items()}))
    assert names_in(contents) == ["Node/n1", "Pod/dns", "Pod/web", "PodDisruptionBudget/web", "ServiceAccount/a"]
    assert (contents.format, contents.skipped) == ("must-gather", ())
    assert complete_kinds_in(contents) == {"Node", "Pod", "Job"}, "one namespace has no list of budgets"
    assert contents.notes[0].startswith("The must-gather has workloads in 2 namespaces.")
