"""`--mount` and `--unmount` change the mounts of a cluster's record, and refuse what cannot work."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.mounts import parse_mount, with_mounts
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.ready_report import withheld_path_warnings

CLUSTER = Cluster(name="a", stores=1, apiservers=1, nodes=1, network=1, ports={})


@pytest.mark.parametrize(
    ("value", "expected"),
    [("/a/../b/", "/b"), ("/a:ro", "/a:ro"), ("/a:/b:rw", "/a:/b"), ("/a://b/:ro", "/a:/b:ro"), ("ro", "/usr/ro")],
)
def test_mount_has_absolute_and_normalized_paths(value, expected, monkeypatch):
    monkeypatch.chdir("/usr")
    assert str(parse_mount(value)) == expected


def test_path_object_is_taken_as_it_is():
    assert parse_mount(Path("/a:ro")).machine_path == "/a:ro"


@pytest.mark.parametrize("value", ["", ":ro", "/a:", "/a:b", "/a:/b:/c", "/a:/b:readonly", "/a\0"])
def test_malformed_mount_is_refused(value):
    with pytest.raises(ValueError, match=r"NODE_PATH|must be absolute"):
        parse_mount(value)


def test_mounts_accumulate_and_mount_or_unmount_removes_a_path_from_the_withheld_ones():
    cluster = with_mounts(replace(CLUSTER, withheld_paths=["/", "/home", "/tmp"]), [parse_mount("/usr")], [])
    cluster = with_mounts(cluster, [parse_mount("/tmp:ro")], ["/"])
    assert (list(map(str, cluster.mounts)), cluster.withheld_paths) == (["/tmp:ro", "/usr"], ["/home"])
    cluster = with_mounts(cluster, [], ["/usr"])
    assert (list(map(str, cluster.mounts)), cluster.own_paths) == (["/tmp:ro"], ["/", "/usr"])


@pytest.mark.parametrize(
    ("added", "removed", "error"),
    [(["/no/disk"], [], "does not exist"), ([], ["/no/disk"], "is no mount"),
     (["/usr:/a", "/etc:/a"], [], "also names"), (["/usr"], ["/usr"], "also names")],
)  # fmt: skip
def test_flags_that_cannot_work_are_refused(added, removed, error):
    with pytest.raises(ClusterError, match=error):
        with_mounts(CLUSTER, list(map(parse_mount, added)), removed)


def test_warning_advises_a_read_only_mount_for_a_path_that_was_only_read():
    [warning] = withheld_path_warnings(replace(CLUSTER, withheld_paths=["/"], only_read_paths=["/"]))
    assert "--mount /:ro for the machine's, or with --unmount / for" in warning


def test_path_that_is_missing_in_a_mount_can_be_left_to_the_nodes():
    cluster = with_mounts(CLUSTER, [parse_mount("/:ro")], [])
    assert with_mounts(cluster, [], ["/no/disk"]).own_paths == ["/no/disk"]
