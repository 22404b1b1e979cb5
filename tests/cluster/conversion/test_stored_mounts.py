"""Which paths of the machine a stored cluster keeps, and whether its pods may write to them."""

from pathlib import Path

import pytest

from minik8s.cluster.conversion.stored_mounts import stored_machine_paths
from minik8s.cluster.conversion.used_paths import used_paths
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from tests.node.kubelet.volumes.earlier_records import write_files
from tests.node.kubelet.volumes.machine_files import started

METADATA = {"name": "a", "namespace": "default"}
CLAIMED = {"persistentVolumeClaim": {"claimName": "a"}}


@pytest.fixture
def home(tmp_path: Path) -> Path:
    for name in ("shop/data", "cluster"):
        (tmp_path / name).mkdir(parents=True)
    return tmp_path


def spec_with(source: Path | str | dict, **mount) -> dict:
    volume = source if isinstance(source, dict) else {"hostPath": {"path": str(source)}}
    return {"volumes": [{"name": "v", **volume}], "containers": [{"volumeMounts": [{"name": "v", **mount}]}]}


def user_of(source: Path | str | dict, **mount) -> dict:
    return {"metadata": METADATA, "spec": spec_with(source, **mount)}


def volume_at(path: Path, field: str = "hostPath") -> dict:
    return {"metadata": {"name": "a"}, "spec": {field: {"path": str(path)}, "claimRef": METADATA}}


def converted(home: Path, *workloads: dict, volumes=(), **chosen) -> MachinePaths:
    return stored_machine_paths(used_paths(volumes, workloads), home / "cluster", home, MachinePaths(**chosen))


def flags(paths: MachinePaths) -> list[str]:
    return [str(mount) for mount in paths.mounts]


@pytest.mark.parametrize("fields", [["spec"], ["spec", "template", "spec"], ["template", "spec"],
                                    ["spec", "jobTemplate", "spec", "template", "spec"]])  # fmt: skip
def test_path_of_a_pod_or_a_template_becomes_a_mount(home, fields):
    workload = spec_with(home / "shop")
    for field in reversed(fields):
        workload = {field: workload}
    assert flags(converted(home, workload | {"metadata": METADATA})) == [f"{home}/shop"]


@pytest.mark.parametrize("field", ["hostPath", "local"])
@pytest.mark.parametrize(("read_only", "suffix"), [([], ""), ([True], ":ro"), ([True, False], "")])
def test_path_of_a_volume_is_read_only_if_its_pods_only_read(home, field, read_only, suffix):
    users = [user_of(CLAIMED, readOnly=value) for value in read_only]
    assert flags(converted(home, *users, volumes=[volume_at(home / "shop", field)])) == [f"{home}/shop{suffix}"]


def test_path_of_a_volume_stays_writable_for_its_recycler(home):
    volume = volume_at(home / "shop")
    volume["spec"]["persistentVolumeReclaimPolicy"] = "Recycle"
    assert flags(converted(home, user_of(CLAIMED, readOnly=True), volumes=[volume])) == [f"{home}/shop"]


def test_path_stays_writable_for_a_pod_that_has_a_directory_around_it(home):
    paths = converted(home, user_of(home / "shop"), user_of(home / "shop/data", readOnly=True))
    assert not any(mount.is_read_only for mount in paths.mounts)


def test_root_tmp_and_home_are_not_mounted_even_through_a_symlink_unless_the_user_has_chosen(home):
    (home / "link").symlink_to(home)
    wide = ["/", "/tmp", str(home), str(home.parent), str(home / "link")]
    paths = converted(home, *map(user_of, wide))
    assert (paths.mounts, paths.withheld) == ([], sorted(set(wide)))
    mounts = [NodeMount(node_path="/tmp", machine_path="/tmp")]
    assert converted(home, user_of("/"), user_of("/tmp"), mounts=mounts, own=["/"]) == MachinePaths(
        mounts=mounts, own=["/"], withheld=[], only_read=[]
    )


def test_system_kubelet_cluster_and_missing_paths_get_no_mount(home):
    paths = ["/proc", "/etc/passwd", "/var/log/pods", "/var/lib/kubelet/plugins", home / "cluster", "/no/disk"]
    assert converted(home, *map(user_of, paths)) == MachinePaths(mounts=[], own=[], withheld=[], only_read=[])


def test_mount_does_not_cover_the_files_of_a_node_within_it(home):
    write_files(home / "cluster", "node-1", f"{home}/shop/of-node")
    paths = converted(home, user_of(home / "shop"), volumes=[volume_at(home / "shop/of-node")])
    assert (flags(paths), paths.own) == ([f"{home}/shop"], [f"{home}/shop/of-node"])


def test_missing_path_becomes_a_mount_only_for_a_volume_that_is_recorded_on_the_machine(home):
    HostPathRecords(started(home / "cluster").root).add("machine", [home / "disk"])
    assert flags(converted(home, volumes=[volume_at(home / "disk")])) == [f"{home}/disk"]
    assert flags(converted(home, user_of(home / "disk"))) == []


def test_advised_mount_of_a_withheld_path_is_read_only_if_all_its_pods_only_read(home):
    paths = converted(home, user_of("/", readOnly=True), user_of("/tmp"), user_of("/tmp", readOnly=True))
    assert [str(paths.advised_mount(path)) for path in paths.withheld] == ["/:ro", "/tmp"]


def test_advised_mount_leaves_the_paths_of_nodes_and_drivers_as_they_are(home):
    kept = ["/no/disk", "/var/lib/kubelet/plugins"]
    paths = converted(home, user_of("/", readOnly=True), *map(user_of, kept))
    followed = MachinePaths(mounts=[paths.advised_mount("/")], own=paths.own)
    assert [followed.mount_around(Path(path)) for path in kept] == [None, None]


@pytest.mark.parametrize("read_only", [(True, False), (False, True)])
def test_path_that_one_of_its_pods_writes_stays_writable(home, read_only):
    users = [user_of(home / "shop", readOnly=value) for value in read_only]
    assert flags(converted(home, *users)) == [f"{home}/shop"]
