"""The mounts of a replaced container, and its arguments where nothing can be mounted."""

from pathlib import Path

import pytest

from minik8s.api.core_v1 import Container, Pod, PodSpec, SecretVolumeSource, Volume, VolumeMount
from minik8s.tools.install.pod_files import (
    host_paths_by_mount,
    replace_mount_paths,
    with_absolute_path,
    without_leader_election,
)


def test_empty_dir_is_not_mounted_over_the_project_directory() -> None:
    paths = {"home": "/home", "cache": "/cache", "cert": "/tmp/certs"}
    container = Container(name="a", volumeMounts=[VolumeMount(name=name, mountPath=at) for name, at in paths.items()])
    volumes = [Volume(name="home"), Volume(name="cache"), Volume(name="cert", secret=SecretVolumeSource())]
    pod = Pod(spec=PodSpec(containers=[container], volumes=volumes))
    assert host_paths_by_mount(pod, container, {}, Path("/v"), [Path("/home/ada/operator")]) == {
        Path("/cache"): Path("/v/cache"),
        Path("/tmp/certs"): Path("/v/cert"),
    }


@pytest.mark.parametrize(
    ("text", "expected"),
    [("--config=/etc/a/b.yaml", "--config=/v/a/b.yaml"), ("/etc/a/c/d", "/v/c/d"), ("/etc/ab", "/etc/ab"), ("", "")],
)
def test_mount_paths_in_arguments_are_rewritten_to_local_volume_directories(text: str, expected: str) -> None:
    assert replace_mount_paths(text, {Path("/etc/a"): Path("/v/a"), Path("/etc/a/c"): Path("/v/c")}) == expected


def test_leader_elect_flag_is_set_to_false_and_related_flags_are_kept() -> None:
    command = ["--leader-elect", "--leader-elect-lease-duration=1s"]
    assert without_leader_election(command) == ["--leader-elect=false", command[1]]


def test_dot_dot_segments_in_a_mount_path_are_normalized() -> None:
    container = Container(name="a", volumeMounts=[VolumeMount(name="a", mountPath="/tmp/../../etc/a")])
    pod = Pod(spec=PodSpec(containers=[container], volumes=[Volume(name="a")]))
    assert host_paths_by_mount(pod, container, {}, Path("/v"), []) == {Path("/etc/a"): Path("/v/a")}


def test_sub_path_expr_is_expanded_from_env_variables() -> None:
    container = Container(name="a", volumeMounts=[VolumeMount(name="a", mountPath="/a", subPathExpr="$(MODE).yaml")])
    pod = Pod(spec=PodSpec(containers=[container], volumes=[Volume(name="a")]))
    assert host_paths_by_mount(pod, container, {"MODE": "test"}, Path("/v"), []) == {Path("/a"): Path("/v/a/test.yaml")}


@pytest.mark.parametrize(
    ("text", "directory", "expected"),
    [
        ("--config=a.yaml", "/", "--config=/a.yaml"),
        ("./run/b.yaml", "/op", "/op/run/b.yaml"),
        ("--config-dir=run", "/op", "--config-dir=/op/run"),
        ("--config-folder=run", "/op", "--config-folder=/op/run"),
        ("run", "/op", "run"),
        ("--configmap-name=run", "/op", "--configmap-name=run"),
        ("--profile=run", "/op", "--profile=run"),
        ("--config=a.yaml", "/op", "--config=a.yaml"),
        ("run/missing.yaml", "/op", "run/missing.yaml"),
        ("b.yaml", "/op/run", "b.yaml"),
    ],
    ids=[
        "file",
        "in a volume",
        "directory",
        "folder",
        "subcommand",
        "name",
        "profile",
        "elsewhere",
        "missing",
        "in the repository",
    ],
)
def test_a_relative_path_leads_into_a_volume_from_the_containers_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, directory: str, expected: str
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("b.yaml").touch()
    places = {Path("/a.yaml"): tmp_path / "b.yaml", Path("/op/run"): tmp_path}
    assert with_absolute_path(text, directory, places) == expected
