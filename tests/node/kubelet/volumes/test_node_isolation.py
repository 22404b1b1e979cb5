"""Where the hostPaths of a node are that takes only some paths from the machine."""

import asyncio
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import HostPathVolumeSource, Volume, VolumeMount
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount
from minik8s.node.kubelet.pods.host_path_setup import locate_mounts
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.node.kubelet.volumes.read_only_mounts import has_read_only_files, with_read_only_mounts
from minik8s.node.kubelet.volumes.system_logs import compose_system_logs
from minik8s.node.kubelet.volumes.volumes import VolumeError
from tests.helpers.factories import make_pod


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    """A directory of the user, whose folder `src` the node has read-only at /src, and `src/out` at /src/build."""
    (tmp_path / "home/src/out").mkdir(parents=True)
    (tmp_path / "home/notes").write_text("mine")
    return tmp_path / "home"


@pytest.fixture
def files(tmp_path: Path, machine: Path) -> NodeFiles:
    root = tmp_path / "cluster/kubelet-node-0"
    root.mkdir(parents=True)
    mounts = [
        NodeMount(node_path="/src", machine_path=f"{machine}/src", is_read_only=True),
        NodeMount(node_path="/src/build", machine_path=f"{machine}/src/out"),
        NodeMount(node_path="/var/run/notes", machine_path=f"{machine}/notes"),
        NodeMount(node_path="/host/proc", machine_path="/proc", is_read_only=True),
    ]
    isolation = NodeIsolation(paths=MachinePaths(mounts=mounts), is_of_kind=True, cluster_directories=[root.parent])
    return NodeFiles(root, root.parent / "volumes/host-paths-node-0", isolation)


def locate(files: NodeFiles, path: str | Path, type_: str = "") -> Path:
    return files.locate(HostPathUse(path=str(path), type=type_), pytest.fail)


@pytest.mark.parametrize("type_", ["", "DirectoryOrCreate", "Directory", "FileOrCreate", "File", "Socket"])
@pytest.mark.parametrize("name", ["", "notes", "missing/below", "src/../notes"])
def test_host_path_resolves_in_the_node_directory_and_leaves_the_machine_unchanged(
    files: NodeFiles, machine: Path, name: str, type_: str
) -> None:
    before = sorted(machine.rglob("*"))
    place = locate(files, f"{machine}/{name}", type_)
    assert place.is_relative_to(files.directory)
    assert place.is_dir() == (type_ in ("", "DirectoryOrCreate"))
    assert sorted(machine.rglob("*")) == before


def test_new_link_of_the_machine_does_not_hide_a_directory_of_the_node(files: NodeFiles, machine: Path) -> None:
    place = locate(files, machine / "data/db")
    for name in ("data", "other"):
        (machine / name).symlink_to(machine / "disk")
    assert locate(files, machine / "data/db") == place
    assert locate(files, machine / "data/logs") == place.with_name("logs")
    assert locate(files, machine / "other/db") == locate(files, machine / "disk/db")


@pytest.mark.parametrize("later_target", [None, "other"], ids=["removed", "changed"])
@pytest.mark.parametrize("volume", ["data", "data/db", "data/inner/db"])
def test_volume_keeps_its_directory_when_a_link_of_the_machine_on_its_path_changes(
    files: NodeFiles, machine: Path, volume: str, later_target: str | None
) -> None:
    (machine / "disks/big").mkdir(parents=True)
    links = {machine / "data/inner": machine / "small", machine / "data": machine / "disks/big"}
    for link, target in reversed(links.items()):
        link.symlink_to(target)
    place = locate(files, machine / volume)
    for link in links:
        link.unlink()
    if later_target:
        (machine / "data").symlink_to(later_target)
    assert locate(files, machine / volume) == place


def test_link_is_not_copied_to_the_machine_through_a_link_of_a_pod(files: NodeFiles, machine: Path) -> None:
    for name in ("outer", "private"):
        (machine / name).mkdir()
    (machine / "outer/data").symlink_to(machine / "disk")
    (locate(files, machine) / "outer").symlink_to(machine / "private")
    locate(files, machine / "outer/data")
    assert not any((machine / "private").iterdir())


def test_new_link_of_the_machine_does_not_hide_a_file_of_the_node(files: NodeFiles, machine: Path) -> None:
    locate(files, machine)
    place = locate(files, machine / "settings", "FileOrCreate")
    (machine / "settings").symlink_to(machine / "notes")
    assert locate(files, machine / "settings", "File") == place


@pytest.mark.parametrize("link", ["var/run", "lib"])
def test_directory_that_a_pod_creates_at_a_system_link_hides_no_volume(files: NodeFiles, link: str) -> None:
    place = locate(files, f"/{link}/app")
    (files.directory / link / "secrets").mkdir(parents=True)
    assert locate(files, f"/{link}/app") == place


def test_node_has_the_usual_directories(files: NodeFiles) -> None:
    assert locate(files, "/", "Directory") == files.directory
    assert locate(files, "/run/xtables.lock", "FileOrCreate").is_file()
    locate(files, "/tmp/data")
    assert locate(files, "/tmp", "Directory").stat().st_mode & 0o7777 == 0o1777


def test_every_user_finds_the_usual_directories_in_the_root_of_the_node(files: NodeFiles) -> None:
    locate(files, "/data")
    root = locate(files, "/")
    modes = {name: (root / name).stat().st_mode & 0o7777 for name in ("", "etc", "run", "var/lib", "tmp")}
    assert modes == {"": 0o755, "etc": 0o755, "run": 0o755, "var/lib": 0o755, "tmp": 0o1777}


def test_usual_directories_are_not_created_through_the_link_of_a_pod(files: NodeFiles, machine: Path) -> None:
    (locate(files, "/data").parent / "var").symlink_to(machine)
    assert (locate(files, "/") / "etc").is_dir()
    assert sorted(entry.name for entry in machine.iterdir()) == ["notes", "src"]


@pytest.mark.parametrize(
    ("path", "place", "is_read_only"),
    [
        ("/src", "{machine}/src", True),
        ("/src/build/new", "{machine}/src/out/new", False),
        ("/run/notes", "{machine}/notes", False),
        ("/proc", "/proc", False),
        ("/host/proc", "/proc", True),
        ("/dev/null", "/dev/null", False),
        ("/etc/passwd", "/etc/passwd", True),
        ("/proc/self/root/etc", "/proc/self/root/etc", True),
    ],
)
def test_mounted_and_system_paths_resolve_on_the_machine_with_their_read_only_setting(
    files: NodeFiles, machine: Path, path: str, place: str, is_read_only: bool
) -> None:
    assert str(locate(files, path)) == place.format(machine=machine)
    assert files.isolation
    volume = Volume(name="v", hostPath=HostPathVolumeSource(path=path))
    (mount,) = with_read_only_mounts([VolumeMount(name="v", mountPath="/v")], [volume], files.root, files.isolation)
    assert bool(mount.readOnly) == is_read_only


def test_nothing_is_created_in_a_read_only_mount(files: NodeFiles) -> None:
    with pytest.raises(ContainerConfigError, match="read-only"):
        locate(files, "/src/new", "DirectoryOrCreate")


def mounts_of(files: NodeFiles, path: str, **fields: str) -> dict[str, tuple[str, bool]]:
    """Returns the sub-path of each mount that a container gets for a hostPath at /v, and whether it is read-only."""
    assert files.isolation
    volume = Volume(name="v", hostPath=HostPathVolumeSource(path=path))
    mount = VolumeMount(name="v", mountPath="/v", **fields)
    mounts = with_read_only_mounts([mount], [volume], files.root, files.isolation)
    return {mount.mountPath: (mount.subPath or "", bool(mount.readOnly)) for mount in mounts}


def test_only_an_existing_sub_path_of_a_read_only_mount_is_mounted(files: NodeFiles) -> None:
    assert mounts_of(files, "/src", subPath="out") == {"/v": ("out", True)}
    assert mounts_of(files, "/src/build", subPath="new") == {"/v": ("new", False)}
    with pytest.raises(VolumeError, match="Read-only file system"):
        mounts_of(files, "/src", subPath="new")
    with pytest.raises(VolumeError, match="Read-only file system"):
        mounts_of(files, "/src", subPathExpr="new")


@pytest.mark.parametrize("order", [1, -1])
def test_volume_is_only_read_if_one_of_two_mounts_of_its_folder_is_read_only(machine: Path, order: int) -> None:
    writable = NodeMount(node_path="/writable", machine_path=str(machine))
    read_only = NodeMount(node_path="/read-only", machine_path=str(machine), is_read_only=True)
    assert NodeIsolation(paths=MachinePaths(mounts=[writable, read_only][::order])).is_read_only_on_machine(
        machine / "src"
    )


@pytest.mark.parametrize(
    ("fields", "recursion"),
    [
        ({}, "IfPossible"),
        ({"recursiveReadOnly": "Enabled"}, "Enabled"),
        ({"mountPropagation": "HostToContainer"}, None),
    ],
)
def test_disks_within_a_read_only_mount_are_read_only(files: NodeFiles, fields: dict, recursion: str | None) -> None:
    assert files.isolation
    volume = Volume(name="v", hostPath=HostPathVolumeSource(path="/src"))
    mounts = [VolumeMount(name="v", mountPath="/v", **fields)]
    (mount,) = with_read_only_mounts(mounts, [volume], files.root, files.isolation)
    assert mount.recursiveReadOnly == recursion


@pytest.mark.parametrize(("inner_path", "is_covered"), [("/home/src/out", True), ("/out", False)])
def test_read_only_mount_within_a_writable_one_covers_its_files(
    files: NodeFiles, machine: Path, inner_path: str, is_covered: bool
) -> None:
    outer = NodeMount(node_path="/home", machine_path=str(machine))
    inner = NodeMount(node_path=inner_path, machine_path=f"{machine}/src/out", is_read_only=True)
    files = replace(files, isolation=NodeIsolation(paths=MachinePaths(mounts=[outer, inner])))
    cover = {"/v/out": ("src/out", True)} if is_covered else {}
    assert mounts_of(files, "/home", subPath="src") == {"/v": ("src", False)} | cover
    assert mounts_of(files, "/home", subPath="src/out") == {"/v": ("src/out", is_covered)}
    assert mounts_of(files, "/home/notes") == {"/v": ("", False)}

    own = [VolumeMount(name="v", mountPath="/v"), VolumeMount(name="other", mountPath="/v/src/out")]
    volume = Volume(name="v", hostPath=HostPathVolumeSource(path="/home"))
    assert with_read_only_mounts(own, [volume], files.root, files.isolation) == own


def with_nested_mounts(files: NodeFiles, outer: Path, inner: str) -> NodeFiles:
    """Returns a node that has `outer` at /home, and the folder `inner` of it only for reading."""
    mounts = [
        NodeMount(node_path="/home", machine_path=str(outer)),
        NodeMount(node_path=f"/home/{inner}", machine_path=f"{outer}/{inner}", is_read_only=True),
    ]
    return replace(files, isolation=NodeIsolation(paths=MachinePaths(mounts=mounts)))


def test_link_into_an_inner_read_only_mount_is_only_read(files: NodeFiles, machine: Path) -> None:
    files = with_nested_mounts(files, machine, "src/out")
    (machine / "latest").symlink_to("src/out")
    assert mounts_of(files, "/home/latest") == {"/v": ("", True)}
    assert mounts_of(files, "/home", subPath="latest") == {"/v": ("latest", True)}
    assert files.isolation
    assert files.isolation.is_read_only_on_machine(machine / "latest")


def test_link_to_a_folder_around_a_read_only_mount_keeps_it_covered(files: NodeFiles, machine: Path) -> None:
    files = with_nested_mounts(files, machine, "src/out")
    (machine / "latest").symlink_to("src")
    assert mounts_of(files, "/home", subPath="latest") == {"/v": ("latest", False), "/v/out": ("src/out", True)}
    assert mounts_of(files, "/home/latest") == {"/v": ("", False), "/v/out": ("out", True)}


def test_missing_folder_of_an_inner_read_only_mount_is_not_created(files: NodeFiles, machine: Path) -> None:
    assert mounts_of(with_nested_mounts(files, machine, "missing"), "/home") == {"/v": ("", False)}


def test_mount_whose_folder_is_a_link_is_writable(files: NodeFiles, machine: Path) -> None:
    (link := machine.with_name("link")).symlink_to(machine)
    files = with_nested_mounts(files, link, "src")
    assert mounts_of(files, "/home") == {"/v": ("", False), "/v/src": ("src", True)}


def test_directory_of_the_cluster_stays_writable(files: NodeFiles) -> None:
    assert mounts_of(files, str(files.root)) == {"/v": ("", False)}


@pytest.mark.parametrize(("target", "is_read_only"), [("../..", True), (".", False)])
def test_link_out_of_a_writable_mount_is_only_read(
    files: NodeFiles, machine: Path, target: str, is_read_only: bool
) -> None:
    (machine / "src/out/link").symlink_to(target)
    assert mounts_of(files, "/src/build/link") == {"/v": ("", is_read_only)}
    assert files.isolation
    assert files.isolation.is_read_only_on_machine(machine / "src/out/link") == is_read_only


def test_link_of_a_pod_does_not_lead_to_the_machine(files: NodeFiles, machine: Path) -> None:
    (locate(files, "/data") / "link").symlink_to(machine)
    with pytest.raises(ContainerConfigError, match="link"):
        locate(files, "/data/link/new")


def test_claim_in_a_read_only_mount_is_read_only(files: NodeFiles, machine: Path) -> None:
    home = files.root / "pods/1"
    names = ["src", "src/out"]
    for index, name in enumerate(names):
        link = claim_link(home, f"v{index}")
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(machine / name)
    mounts = [VolumeMount(name=f"v{index}", mountPath=name) for index, name in enumerate(names)]
    assert files.isolation
    mounts = with_read_only_mounts(mounts, [Volume(name=mount.name) for mount in mounts], home, files.isolation)
    assert [mount.mountPath for mount in mounts if mount.readOnly] == ["src"]


def test_system_logs_have_nothing_of_the_machine(files: NodeFiles, machine: Path) -> None:
    parts = compose_system_logs(files, machine)
    assert all(part.is_relative_to(files.root.parent) for part in parts.values())
    assert sorted(entry.name for entry in machine.iterdir()) == ["notes", "src"]


def test_dev_shm_is_per_node_and_writable_while_dev_null_comes_from_the_machine() -> None:
    isolation = NodeIsolation()
    assert isolation.machine_path(Path("/dev/shm/data")) is None and not isolation.is_read_only(Path("/dev/shm/data"))
    assert isolation.machine_path(Path("/dev/null")) == Path("/dev/null")
    assert isolation.machine_path(Path("/etc/ssl/certs/no such file")) is None


def test_read_only_mount_of_the_home_does_not_freeze_the_volumes_of_a_cluster_in_it(tmp_path: Path) -> None:
    home = NodeMount(node_path="/home", machine_path=str(tmp_path), is_read_only=True)
    isolation = NodeIsolation(paths=MachinePaths(mounts=[home]), cluster_directories=[tmp_path / "cluster"])
    assert isolation.is_read_only_on_machine(tmp_path / "notes")
    assert not isolation.is_read_only_on_machine(tmp_path / "cluster/volumes")


def test_only_a_read_only_mount_of_the_same_files_covers_a_part_of_an_outer_one(machine: Path) -> None:
    mounts = [
        NodeMount(node_path="/work", machine_path=str(machine)),
        NodeMount(node_path="/work/src", machine_path=f"{machine}/src", is_read_only=True),
        NodeMount(node_path="/work/notes", machine_path=f"{machine}/notes"),
        NodeMount(node_path="/work/out", machine_path=f"{machine}/src/out", is_read_only=True),
    ]
    assert NodeIsolation(paths=MachinePaths(mounts=mounts)).read_only_parts() == [(machine / "src").resolve()]


def test_link_from_a_writable_mount_into_a_read_only_one_is_only_read(files: NodeFiles, machine: Path) -> None:
    (machine / "src/out/up").symlink_to(machine / "src")
    assert files.isolation.is_read_only(Path("/src/build/up"))


@pytest.mark.parametrize("path", ["/var/lib/kubelet", "/var/lib/kubelet/pods/other"])
def test_var_lib_kubelet_is_refused_with_the_real_kubelet_directory_in_the_error(files: NodeFiles, path: str) -> None:
    with pytest.raises(ContainerConfigError, match=str(files.root)):
        locate(files, path)


@pytest.mark.parametrize("propagation", [None, "None", "HostToContainer"])
def test_mount_of_a_read_only_path_is_read_only_with_any_propagation(files: NodeFiles, propagation: str) -> None:
    volume = Volume(name="v", hostPath=HostPathVolumeSource(path="/src"))
    mount = VolumeMount(name="v", mountPath="/v", mountPropagation=propagation)
    [mount] = with_read_only_mounts([mount], [volume], files.root, files.isolation)
    assert mount.readOnly and bool(mount.recursiveReadOnly) == (propagation != "HostToContainer")


def test_read_only_extra_mount_is_applied_and_an_unmounted_machine_path_gets_a_warning(
    files: NodeFiles, machine: Path
) -> None:
    paths = {"source": "/src", "home": str(machine)}
    volumes = [{"name": name, "hostPath": {"path": path}} for name, path in paths.items()]
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in paths]
    pod = make_pod(container={"volumeMounts": mounts}, spec={"volumes": volumes})
    node = Mock(files=files, pod_directory=lambda uid: files.root / "pods/web")
    _, container = asyncio.run(locate_mounts(node, pod, pod.spec.containers[0], {}))
    assert [(mount.name, bool(mount.readOnly)) for mount in container.volumeMounts] == [
        ("source", True),
        ("home", False),
    ]
    assert node.warn.call_args.args[1] == "HostPathNotInExtraMounts"
    assert node.events.event.call_args.args[3].endswith(f"is in {files.own_path(machine)} on the machine")


def with_paths(files: NodeFiles, **paths) -> NodeFiles:
    return replace(files, isolation=NodeIsolation(paths=MachinePaths(**paths)))


def test_withheld_path_is_refused_but_not_a_path_within_it(files: NodeFiles) -> None:
    files = with_paths(files, withheld=["/tmp"])
    with pytest.raises(ContainerConfigError, match="--mount /tmp, or with --unmount /tmp"):
        files.locate(HostPathUse(path="/tmp/"), pytest.fail)
    assert files.locate(HostPathUse(path="/tmp/a"), pytest.fail) == files.own_path(Path("/tmp/a"))


def test_unmounted_path_within_a_mount_resolves_in_the_node_directory(files: NodeFiles, tmp_path: Path) -> None:
    files = with_paths(files, mounts=[NodeMount(node_path="/no", machine_path=str(tmp_path))], own=["/no/disk"])
    assert files.locate(HostPathUse(path="/no/disk/a"), pytest.fail) == files.directory / "no/disk/a"


def test_volume_in_a_mount_is_created_once_and_no_missing_mount_is_created(files: NodeFiles, tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    files = with_paths(files, mounts=[NodeMount(node_path="/no", machine_path=str(disk))])
    HostPathRecords(files.root).begin(0)
    with pytest.raises(ContainerConfigError, match="disk that is missing"):
        files.locate(HostPathUse(path="/no/a", type="DirectoryOrCreate"), pytest.fail)
    disk.mkdir()
    use = HostPathUse(path="/no/a", volume_created_s=1)
    files.locate(use, pytest.fail).rmdir()
    with pytest.raises(ContainerConfigError, match="disk that is missing"):
        files.locate(use, pytest.fail)


def test_directory_of_a_volume_older_than_an_incomplete_restore_is_not_created(files: NodeFiles) -> None:
    records = HostPathRecords(files.root)
    records.mark_incomplete()
    records.begin(100)
    with pytest.raises(ContainerConfigError, match="older than the restore"):
        files.locate(HostPathUse(path="/no/disk", volume_created_s=99), pytest.fail)
    assert files.locate(HostPathUse(path="/no/disk", volume_created_s=100), pytest.fail).is_dir()


def test_restored_volume_whose_files_another_node_has_is_not_lost(files: NodeFiles) -> None:
    records = HostPathRecords(files.root)
    records.mark_incomplete()
    records.begin(100)
    (files.directory.with_name("host-paths-node-1") / "no/disk").mkdir(parents=True)
    assert files.locate(HostPathUse(path="/no/disk", volume_created_s=99), pytest.fail).is_dir()


def test_path_is_the_nodes_although_the_machine_has_it(files: NodeFiles, machine: Path) -> None:
    assert locate(with_paths(files), str(machine)) == files.own_path(machine)


def test_withheld_path_that_was_only_read_is_advised_for_reading(files: NodeFiles) -> None:
    with pytest.raises(ContainerConfigError, match="--mount /:ro, or with --unmount / "):
        locate(with_paths(files, withheld=["/"], only_read=["/"]), "/")


@pytest.mark.parametrize(
    ("mount", "expected"),
    [({}, {"/v/shm": ""}), ({"subPath": "shm/a"}, {"/v": "a"}), ({"subPath": "null"}, {}),
     ({"mountPropagation": "Bidirectional"}, {"/v/shm": ""})],
)  # fmt: skip
def test_devices_of_the_machine_come_with_the_shared_memory_of_the_node(files: NodeFiles, mount, expected) -> None:
    mounts = [{"name": "v", "mountPath": "/v", **mount}]
    pod = make_pod(container={"volumeMounts": mounts}, spec={"volumes": [{"name": "v", "hostPath": {"path": "/dev"}}]})
    node = Mock(files=files, pod_directory=lambda uid: files.root / "pods/web")
    pod, container = asyncio.run(locate_mounts(node, pod, pod.spec.containers[0], {}))
    own = [volume.name for volume in pod.spec.volumes if volume.hostPath.path == f"{files.directory}/dev/shm"]
    assert {one.mountPath: one.subPath or "" for one in container.volumeMounts if one.name in own} == expected
    assert all(one.mountPropagation != "Bidirectional" for one in container.volumeMounts)


def test_message_queues_belong_to_the_node(files: NodeFiles) -> None:
    assert locate(files, "/dev/mqueue") == files.directory / "dev/mqueue"


@pytest.mark.parametrize(("path", "expected"), [("/etc/passwd", True), ("/m", True), ("/m/rw", False), ("/x", False)])
def test_pod_with_read_only_files_of_the_machine_is_recognized(tmp_path: Path, path: str, expected: bool) -> None:
    outer = NodeMount(node_path="/m", machine_path=str(tmp_path))
    inner = NodeMount(node_path="/m/ro", machine_path=str(tmp_path / "ro"), is_read_only=True)
    volumes = make_pod(spec={"volumes": [{"name": "v", "hostPath": {"path": path}}]}).spec.volumes
    assert has_read_only_files(volumes, tmp_path, NodeIsolation(paths=MachinePaths(mounts=[outer, inner]))) == expected


def test_shared_memory_of_the_machine_is_only_read_through_a_link() -> None:
    assert NodeIsolation().is_read_only(Path("/proc/self/root/dev/shm"))


def test_withheld_path_that_pods_wrote_is_refused_even_within_a_read_only_mount(files: NodeFiles) -> None:
    root = NodeMount(node_path="/", machine_path="/", is_read_only=True)
    with pytest.raises(ContainerConfigError, match="--mount /tmp, or"):
        locate(with_paths(files, mounts=[root], withheld=["/tmp"]), "/tmp")


def test_later_mount_gives_no_empty_directory_in_place_of_the_files_of_the_node(
    files: NodeFiles, machine: Path
) -> None:
    (locate(files, "/no/disk") / "rows").touch()
    with pytest.raises(ContainerConfigError, match="--unmount /no/disk"):
        locate(with_paths(files, mounts=[NodeMount(node_path="/no", machine_path=str(machine))]), "/no/disk")
