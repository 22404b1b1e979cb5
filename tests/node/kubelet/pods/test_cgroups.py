"""Where pods stand among the kernel's control groups, and what is written there."""

import pytest

from minik8s.node.kubelet.pods import cgroups
from minik8s.node.kubelet.pods.cgroups import PodCgroupManager
from tests.node.kubelet.factories import api_pod

BURSTABLE = {"requests": {"cpu": "500m"}}
GUARANTEED = {"limits": {"cpu": "1500m", "memory": "1Gi"}, "requests": {"cpu": "1500m", "memory": "1Gi"}}

SMALL = {"limits": {"cpu": "15m"}, "requests": {"cpu": "15m"}}


def pod_with_resources(resources: object = None):
    return api_pod(containers=[{"name": "c", "resources": resources}])


@pytest.mark.parametrize(
    ("resources", "cgroupfs", "systemd"),
    [
        (GUARANTEED, "/kubepods/podu1", "/kubepods.slice/kubepods-podu1.slice"),
        (
            BURSTABLE,
            "/kubepods/burstable/podu1",
            "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-podu1.slice",
        ),
        (
            None,
            "/kubepods/besteffort/podu1",
            "/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-podu1.slice",
        ),
    ],
)
def test_cgroup_names_depend_on_the_driver(resources, cgroupfs, systemd):
    steps = cgroups.pod_cgroup_names(pod_with_resources(resources))
    assert (cgroups.cgroup_path("cgroupfs", steps), cgroups.cgroup_path("systemd", steps)) == (cgroupfs, systemd)


def test_dashes_in_a_pod_uid_become_underscores_in_the_systemd_slice_name():
    assert cgroups.cgroup_path("systemd", ("kubepods", "poda-b")) == "/kubepods.slice/kubepods-poda_b.slice"


def test_pod_cgroup_has_its_limits_and_is_removed_with_the_pod(tmp_path):
    for controller in ("cpu", "memory"):
        (tmp_path / controller).mkdir()
    pods = [pod_with_resources(each) for each in (BURSTABLE, BURSTABLE, GUARANTEED, None)]
    made = PodCgroupManager(lambda: "cgroupfs", lambda: pods, tmp_path)
    made.set_up(pod_with_resources(GUARANTEED))
    texts = {str(path.relative_to(tmp_path)): path.read_text() for path in tmp_path.rglob("*.*")}
    assert texts["cpu/kubepods/podu1/cpu.shares"] == "1536"
    assert texts["cpu/kubepods/podu1/cpu.cfs_quota_us"] == "150000"
    assert texts["memory/kubepods/podu1/memory.limit_in_bytes"] == str(1 << 30)
    assert texts["cpu/kubepods/burstable/cpu.shares"] == "1024"
    assert texts["cpu/kubepods/besteffort/cpu.shares"] == "2"
    assert texts["memory/kubepods/burstable/memory.limit_in_bytes"] == "-1"


def test_kubepods_cgroup_is_created_under_the_configured_cgroup_root(tmp_path):
    for controller in ("cpu", "memory"):
        (tmp_path / controller).mkdir()
    made = PodCgroupManager(lambda: "cgroupfs", list, tmp_path, parents=("minik8s", "n1"))
    made.set_up(pod_with_resources(GUARANTEED))
    assert made.cgroup_parent(pod_with_resources(GUARANTEED)) == "/minik8s/n1/kubepods/podu1"
    assert (tmp_path / "cpu/minik8s/n1/kubepods/podu1/cpu.shares").read_text() == "1536"
    assert not (tmp_path / "cpu/kubepods").exists()


def test_kubepods_cpu_weight_matches_the_node_cpus(tmp_path):
    for controller in ("cpu", "memory"):
        (tmp_path / controller).mkdir()
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path, cpu_milli=8000).set_up(pod_with_resources(GUARANTEED))
    assert (tmp_path / "cpu/kubepods/cpu.shares").read_text() == "8192"


def test_cgroup_v2_setup_enables_controllers_in_parents_and_writes_the_pod_limits(tmp_path):
    (tmp_path / "cgroup.controllers").write_text("cpuset cpu io memory pids")
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path).set_up(pod_with_resources(GUARANTEED))
    group = tmp_path / "kubepods/podu1"
    assert {path.name: path.read_text() for path in group.iterdir()} == {
        "cpu.weight": "138",
        "cpu.max": "150000 100000",
        "memory.max": str(1 << 30),
    }
    for above in (tmp_path, tmp_path / "kubepods"):
        assert (above / "cgroup.subtree_control").read_text() == "+cpu +memory +pids"


def test_pod_whose_volumes_are_in_memory_keeps_only_its_other_limits(tmp_path):
    (tmp_path / "cgroup.controllers").write_text("cpu memory")
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path, limits_memory=False).set_up(pod_with_resources(GUARANTEED))
    group = tmp_path / "kubepods/podu1"
    assert [(group / name).read_text() for name in ("cpu.max", "memory.max")] == ["150000 100000", "max"]


@pytest.mark.parametrize(
    ("resources", "is_unified", "expected"),
    [
        (GUARANTEED, True, ["CPUWeight=138", "CPUQuota=150%", f"MemoryMax={1 << 30}"]),
        (BURSTABLE, True, ["CPUWeight=59", "CPUQuota=", "MemoryMax=infinity"]),
        (
            {"limits": {"cpu": "15m"}, "requests": {"cpu": "15m"}},
            False,
            ["CPUShares=15", "CPUQuota=2%", "MemoryLimit=infinity"],
        ),
        (BURSTABLE, False, ["CPUShares=512", "CPUQuota=", "MemoryLimit=infinity"]),
    ],
)
def test_pod_limits_are_converted_to_systemd_slice_properties(resources, is_unified, expected):
    assert (
        cgroups.systemd_properties(cgroups.pod_cgroup_resources(pod_with_resources(resources)), is_unified=is_unified)
        == expected
    )


def test_default_cpu_shares_of_cgroup_v1_map_to_the_default_weight_of_v2():
    assert [cgroups.cpu_shares_to_weight(shares) for shares in (2, 1024, 262144)] == [1, 100, 10000]


def test_slices_are_created_and_removed_through_systemd(tmp_path, monkeypatch):
    program = tmp_path / "systemctl"
    program.write_text(f'#!/bin/sh\necho "$1 $2 $3" >>{tmp_path}/told\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    made = PodCgroupManager(lambda: "systemd", list, tmp_path / "cgroup")
    made.set_up(pod_with_resources(GUARANTEED))
    made.remove(pod_with_resources(GUARANTEED))
    calls = [line.split() for line in (tmp_path / "told").read_text().splitlines()]
    slices = ("kubepods", "kubepods-burstable", "kubepods-besteffort")
    classes = [["set-property", "--runtime", f"{name}.slice"] for name in slices]
    own = "kubepods-podu1.slice"
    assert calls == [["set-property", "--runtime", own], *classes, ["stop", own], ["revert", own], *classes]
    program.write_text("#!/bin/sh\necho no >&2; exit 1")
    with pytest.raises(OSError, match="systemctl set-property: no"):
        made.set_up(pod_with_resources(GUARANTEED))


@pytest.mark.parametrize(
    ("controllers", "files"), [("memory pids", {"memory.max"}), ("cpu pids", {"cpu.max", "cpu.weight"})]
)
def test_missing_controller_costs_only_its_own_limit(tmp_path, controllers, files):
    (tmp_path / "cgroup.controllers").write_text(controllers)
    (tmp_path / "kubepods/podu1").mkdir(parents=True)  # as after an attempt that failed
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path).set_up(pod_with_resources(GUARANTEED))
    assert {path.name for path in (tmp_path / "kubepods/podu1").iterdir()} == files
    assert (tmp_path / "kubepods/cgroup.subtree_control").read_text().replace("+", "") == controllers


def test_missing_hierarchy_of_cgroup_v1_is_not_created(tmp_path):
    (tmp_path / "cpu").mkdir()
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path).set_up(pod_with_resources(GUARANTEED))
    assert [path.name for path in tmp_path.iterdir()] == ["cpu"]


def test_pod_max_pids_limits_each_pod_and_not_their_sum(tmp_path):
    (tmp_path / "cgroup.controllers").write_text("pids")
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path, pod_max_pids=20).set_up(pod_with_resources(GUARANTEED))
    limits = {path.parent.name: path.read_text() for path in tmp_path.rglob("pids.max")}
    assert limits == {"podu1": "20"}


@pytest.mark.parametrize("parent", ["kubepods", "kubepods/burstable", "kubepods/besteffort"])
def test_cgroup_of_an_orphan_is_removed_from_each_hierarchy_whatever_its_class(tmp_path, parent):
    for controller, name in [("cpu", "podu1"), ("pids", "podu1"), ("cpu", "podu2")]:
        (tmp_path / controller / "n1" / parent / name).mkdir(parents=True)
    PodCgroupManager(lambda: "cgroupfs", list, tmp_path, parents=("n1",)).remove_orphan("u1")
    assert [path.name for path in tmp_path.rglob("pod*")] == ["podu2"]
