"""Each node's pods have a cgroup of their own, which goes with its cluster."""

from pathlib import Path

from minik8s.cluster.processes.pod_cgroups import cgroup_root, remove_cgroups


def test_cgroup_cleanup_removes_only_the_pod_cgroups_of_the_given_cluster(tmp_path: Path) -> None:
    mine, other = Path("/a/default"), Path("/b/default")
    pods = [
        f"{controller}{cgroup_root(directory, node)}/kubepods/burstable/podu1"
        for controller in ("cpu", "memory", ".")
        for directory, node in ((mine, "node-0"), (mine, "node-1"), (other, "node-0"))
    ]
    for pod in pods:
        (tmp_path / pod).mkdir(parents=True)
    remove_cgroups(mine, tmp_path)
    assert [pod for pod in pods if (tmp_path / pod).exists()] == pods[2::3]
    remove_cgroups(other, tmp_path)
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["cpu", "memory"]
