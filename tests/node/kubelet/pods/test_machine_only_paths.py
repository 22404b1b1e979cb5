"""What a pod is told about a hostPath that the machine has, and its node lacks."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from minik8s.kit.linux.node_mounts import MachinePaths
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.logs import log_links
from minik8s.node.kubelet.pods.machine_only_paths import report_if_only_on_machine
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from tests.node.kubelet.factories import api_pod


@pytest.fixture
def files(tmp_path: Path) -> NodeFiles:
    root = tmp_path / "cluster/kubelet"
    root.mkdir(parents=True)
    (tmp_path / "fixtures").mkdir()
    return NodeFiles(
        root, tmp_path / "cluster/files", NodeIsolation(is_of_kind=True, cluster_directories=[root.parent])
    )


def warnings_for(files: NodeFiles, path: Path, type_: str = "", *, is_quiet: bool = False, pod=None) -> list[str]:
    reasons = []
    node = SimpleNamespace(
        warn=lambda pod, reason, message: reasons.append(reason),
        report_mount_failure=lambda pod, message: LaunchError("FailedMount", message),
    )
    use = HostPathUse(path=str(path), type=type_)
    place = files.locate(use, pytest.fail)
    asyncio.run(report_if_only_on_machine(node, files, pod or api_pod(), "v", use, place, is_quiet=is_quiet))
    return reasons


def test_failed_type_check_names_extra_mounts(files: NodeFiles, tmp_path: Path) -> None:
    with pytest.raises(LaunchError, match=r"fixtures is not a Directory.*no extraMounts"):
        warnings_for(files, tmp_path / "fixtures", "Directory", is_quiet=True)


def test_empty_directory_gets_a_warning_until_the_node_has_files_there(files: NodeFiles, tmp_path: Path) -> None:
    assert warnings_for(files, tmp_path / "fixtures", is_quiet=True) == []
    assert warnings_for(files, tmp_path / "fixtures") == ["HostPathNotInExtraMounts"]
    (files.own_path(tmp_path / "fixtures") / "file").touch()
    assert warnings_for(files, tmp_path / "fixtures") == []


@pytest.mark.parametrize("path", ["/etc", "missing", "cluster/kubelet"])
def test_system_missing_and_cluster_paths_get_no_warning(files: NodeFiles, tmp_path: Path, path: str) -> None:
    assert warnings_for(files, tmp_path / path) == []


def test_directory_of_the_kubelet_gets_no_warning(files: NodeFiles, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(log_links, "DIRECTORIES", {tmp_path / "fixtures": "logs"})
    assert warnings_for(files, tmp_path / "fixtures") == []


@pytest.mark.parametrize(("is_read_only", "suffix"), [(False, ""), (True, ":ro")])
def test_failed_type_check_names_the_mount_that_the_pod_needs(
    files: NodeFiles, tmp_path: Path, is_read_only: bool, suffix: str
) -> None:
    mounts = [{"name": "v", "mountPath": "/v", "readOnly": is_read_only}]
    pod = api_pod(containers=[{"name": "c", "volumeMounts": mounts}])
    with pytest.raises(LaunchError, match=f"no --mount {tmp_path}/fixtures{suffix} gives"):
        warnings_for(replace(files, isolation=NodeIsolation()), tmp_path / "fixtures", "Directory", pod=pod)


def test_created_path_gets_a_warning_unless_the_user_has_left_it_to_the_node(files: NodeFiles, tmp_path: Path) -> None:
    path = tmp_path / "fixtures"
    assert warnings_for(replace(files, isolation=NodeIsolation()), path) == ["HostPathNotMounted"]
    assert warnings_for(replace(files, isolation=NodeIsolation(paths=MachinePaths(own=[str(path)]))), path) == []
