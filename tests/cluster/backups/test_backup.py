"""A backup has all that a cluster is, and is there whole or not at all."""

import os
import resource
import socket
import stat
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from minik8s.api.volumes.host_path_ties import TIED_NODE
from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY, LOCAL_DISKS
from minik8s.cluster.backups import backup, contents
from minik8s.cluster.backups.archive import ArchiveError, ArchiveReader, ArchiveWriter
from minik8s.cluster.backups.restore import RestoreOptions, restore_cluster, restored_cluster_record
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.certificates import AUTHORITIES
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.record import PublishedPort, RemoteStoreMember
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.kit.process.file_locks import hold_shared_lock
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from minik8s.store.backups import restore_member_data
from tests.cluster.backups.saved_clusters import saved, volume


def test_restore_keeps_the_ca_files_and_drops_obsolete_store_keys(tmp_path):
    file = tmp_path / "a.backup"
    (said,) = saved(tmp_path, file, kept=3)
    assert "cluster a as of" in said
    assert "revision 4, 3 keys" in said
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    found = restore_cluster(
        file, tmp_path / "b", RestoreOptions(forget_nodes=True), restore_member_data.create_from_backup
    )
    assert load_cluster(tmp_path / "b") == found
    for name in AUTHORITIES:
        assert (tmp_path / "b/pki" / name).read_bytes() == (tmp_path / "a/pki" / name).read_bytes()
    assert restore_member_data.read_stopped_member(tmp_path / "b/store-0", "store-0").machine.space.mvcc.key_count == 0
    with pytest.raises(ClusterError, match="there is a cluster b already"):
        restore_cluster(file, tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)


def test_restored_components_need_not_wait_for_the_leases_of_the_saved_ones(tmp_path):
    def write_members(part, directories, selectors):
        dropped.extend(selectors)
        restore_member_data.create_from_backup(part, directories, selectors)

    dropped = []
    saved(tmp_path, tmp_path / "a.backup")
    restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), write_members)

    names = ["cloud-controller-manager", "kube-controller-manager", "kube-scheduler"]
    leases = sorted(selector for selector in dropped if selector[0].startswith(b"/registry/leases/"))
    assert leases == [(f"/registry/leases/kube-system/{name}".encode(), b"") for name in names]


def test_static_pods_are_restored_but_not_the_users_keys_in_pki(tmp_path):
    manifests = ["kubelet-node-0/manifests/web.yaml", os.fsdecode(b"kubelet-node-1/manifests/caf\xe9.yaml")]
    names = [*manifests, "pki/encryption.yaml"]
    saved(tmp_path)
    for name in names:
        (tmp_path / "a" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "a" / name).write_bytes(os.fsencode(name))
    (tmp_path / "mine.yaml").write_text("linked")
    (tmp_path / "a/kubelet-node-0/manifests/linked.yaml").symlink_to(tmp_path / "mine.yaml")
    saved(tmp_path, tmp_path / "a.backup")
    restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert not (tmp_path / "b/pki/encryption.yaml").exists()
    for name in manifests:
        assert (tmp_path / "b" / name).read_bytes() == os.fsencode(name)
        assert stat.S_IMODE((tmp_path / "b" / name).stat().st_mode) == 0o600
    (tmp_path / "mine.yaml").unlink()
    assert (tmp_path / "b/kubelet-node-0/manifests/linked.yaml").read_text() == "linked"
    assert not (tmp_path / "b/pki/apiserver.crt").exists()  # The start issues it, for the addresses of that machine.


@pytest.mark.parametrize("name", ["pki/../../outside", "pki/{}/outside", "added/{}/outside", "added/pki/../../outside"])
def test_backup_with_a_file_outside_of_the_cluster_is_refused(tmp_path, name):
    saved(tmp_path, tmp_path / "a.backup")
    with (tmp_path / "a.backup").open("rb") as source, (tmp_path / "odd.backup").open("wb") as target:
        writer = ArchiveWriter(target)
        for part_name, part in ArchiveReader(source).read_entries():
            if part_name == contents.STORE:
                writer.add_entry(name.format(tmp_path), [b"text"])
            writer.add_entry(part_name, [part.read()])
        writer.write_end_marker()
    write_members = restore_member_data.create_from_backup
    with pytest.raises(ArchiveError, match="outside of the folders"):
        restore_cluster(tmp_path / "odd.backup", tmp_path / "b", RestoreOptions(), write_members)
    assert not (tmp_path / "outside").exists()


def test_restore_is_refused_while_a_published_port_is_taken_unless_it_gets_other_ports(tmp_path):
    def restore(name: str, ports: list[PublishedPort] | None = None) -> list[PublishedPort]:
        options, write_members = RestoreOptions(published_ports=ports), restore_member_data.create_from_backup
        return restore_cluster(tmp_path / "a.backup", tmp_path / name, options, write_members).published_ports

    with socket.create_server(("127.0.0.1", 0)) as other_program:
        taken = PublishedPort("127.0.0.1", other_program.getsockname()[1], 80)
        saved(tmp_path, tmp_path / "a.backup", published_ports=[taken])
        with pytest.raises(ClusterError, match=f"--publish {taken}: the port is in use .* or --publish ''"):
            restore("b")
        with pytest.raises(ClusterError, match="the target must be 80 or 443"):
            restore("b", [PublishedPort("127.0.0.2", taken.port, 81)])
        assert restore("b", []) == []
        free = PublishedPort("127.0.0.2", taken.port, 80)
        assert restore("c", [free]) == [free]
    assert restore("d") == [taken]


def test_backup_leaves_the_file_that_another_one_is_writing(tmp_path):
    with hold_shared_lock(tmp_path / "a.backup.part"):
        (said,) = saved(tmp_path, tmp_path / "a.backup")
    assert "another backup is writing" in said
    assert (tmp_path / "a.backup.part").exists()


def test_a_full_disk_leaves_the_last_backup_and_no_other_file(tmp_path):
    file = tmp_path / "files/a.backup"
    file.parent.mkdir()
    saved(tmp_path, file)
    before, limits = file.read_bytes(), resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (2000, limits[1]))
    try:
        (said,) = saved(tmp_path, file)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert said == f"cannot write {file}: File too large"
    assert [path.name for path in file.parent.iterdir()] == ["a.backup"]
    assert file.read_bytes() == before


def test_a_backup_that_fails_closes_its_stream_from_the_store(tmp_path, monkeypatch):
    streams = []

    def endless(url, identity):
        streams.append(os.urandom(1 << 16) for _ in range(1 << 20))
        return streams[-1]

    monkeypatch.setattr(backup.store_members, "stream_snapshot", endless)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))
    try:
        (said,) = saved(tmp_path, tmp_path / "a.backup")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert "File too large" in said
    assert next(streams[0], None) is None  # Python could not end with an open one.


@pytest.mark.long
@pytest.mark.usefixtures("sbin_in_path")
def test_a_backup_has_the_data_of_each_bound_claim_or_names_it(tmp_path):
    file = tmp_path / "a.backup"
    saved(tmp_path)
    claims = [volume("files", LOCAL_DIRECTORY), volume("disk", LOCAL_DISKS), volume("remote", "nfs.example.com")]
    (tmp_path / "a/volumes").symlink_to(tmp_path / "large")
    (said,) = saved(tmp_path, file, volumes=claims)
    assert "their data is not in" in said and said.endswith("pass --skip-claim shop/remote")
    (said,) = saved(tmp_path, file, volumes=claims, skipped_claims=["shop/remote"])
    assert "their data is missing: shop/disk, shop/files." in said
    assert not file.exists()

    for place in ("large/files/rows", "a/disks/volumes/disk/disk"):
        (tmp_path / place).parent.mkdir(parents=True)
        (tmp_path / place).write_text("row")
    saved(tmp_path, file, volumes=claims, skipped_claims=["shop/remote", "shop/disk", "shop/files"])
    assert not backup.verify_backup(file, restore_member_data.check_backup).volume_paths
    (said,) = saved(tmp_path, file, volumes=claims, skipped_claims=["shop/remote"])
    assert "keys, volumes, " in said
    restore_cluster(file, tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert [(tmp_path / "b" / place).read_text() for place in ("volumes/files/rows", "disks/volumes/disk/disk")] == [
        "row"
    ] * 2

    subprocess.run(["mkdir", "-p", f"{'c' * 200}/" * 19], cwd=tmp_path / "large/files", check=True)
    (said,) = saved(tmp_path, file, volumes=claims[:2])
    assert said.startswith("cannot save the claim shop/files: ")


def test_restore_on_a_full_disk_leaves_no_partial_cluster(tmp_path):
    file = tmp_path / "a.backup"
    saved(tmp_path, file, kept=100)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (2000, limits[1]))
    try:
        with pytest.raises(ClusterError, match="File too large; the incomplete cluster was deleted"):
            restore_cluster(file, tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert not (tmp_path / "b").exists()


def test_restore_of_a_truncated_backup_fails_and_creates_no_cluster(tmp_path):
    file = tmp_path / "a.backup"
    saved(tmp_path, file)
    file.write_bytes(file.read_bytes()[:-40])
    with pytest.raises(backup.ArchiveError, match="incomplete"):
        restore_cluster(file, tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert not (tmp_path / "b").exists()


def test_restore_that_fails_empties_the_place_that_the_user_has_prepared_for_volumes(tmp_path):
    file, place = tmp_path / "a.backup", tmp_path / "large"
    saved(tmp_path)
    (tmp_path / "a/volumes/files").mkdir(parents=True)
    (tmp_path / "a/volumes/files/rows").write_text("row")
    saved(tmp_path, file, volumes=[volume("files", LOCAL_DIRECTORY)])
    for directory in (place, tmp_path / "b"):
        directory.mkdir()
    (tmp_path / "b/volumes").symlink_to(place)

    def write_members_and_block_the_keys(*arguments) -> None:
        restore_member_data.create_from_backup(*arguments)
        (tmp_path / "b/pki").touch()

    with pytest.raises(ClusterError, match="the incomplete cluster was deleted"):
        restore_cluster(file, tmp_path / "b", RestoreOptions(), write_members_and_block_the_keys)
    assert list(place.iterdir()) == []


def test_second_restore_is_refused_and_deletes_nothing_of_the_first(tmp_path):
    file, write_members = tmp_path / "a.backup", restore_member_data.create_from_backup
    saved(tmp_path, file)

    def restore_again_and_write_members(*arguments) -> None:
        with ThreadPoolExecutor(1) as thread:
            second = thread.submit(restore_cluster, file, tmp_path / "b", RestoreOptions(), write_members)
        assert "another command is changing cluster b" in str(second.exception())
        write_members(*arguments)

    restore_cluster(file, tmp_path / "b", RestoreOptions(), restore_again_and_write_members)
    assert any((tmp_path / "b/store-0").iterdir())


def test_restore_leaves_unrelated_files_alone(tmp_path):
    file, kept = tmp_path / "a.backup", tmp_path / "b/volumes/kept"
    saved(tmp_path, file)
    file.write_bytes(file.read_bytes()[:-40])
    kept.parent.mkdir(parents=True)
    kept.touch()
    with pytest.raises(ClusterError, match="b contains other files"):
        restore_cluster(file, tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert kept.exists()


def test_only_the_newest_backups_are_kept():
    names = [backup.backup_file_name("a", 86400.0 * day) for day in range(4)]
    others = ["a.backup", backup.backup_file_name("a-b", 0), backup.backup_file_name("b", 0)]
    assert names[1] == "a-19700102T000000Z.backup"
    assert backup.backups_to_delete([*reversed(names), *others], "a", 3) == names[:1]


@pytest.mark.usefixtures("planned_as_root")
def test_multi_machine_cluster_is_restored_on_one_machine():
    place = RemoteStoreMember(peer="https://192.0.2.1:1", client="https://192.0.2.1:2")
    old = Cluster(
        name="a",
        stores=0,
        apiservers=1,
        nodes=0,
        network=44,
        ports={},
        members=["store-b-0"],
        engine="oci",
        advertise_address="192.0.2.2",
        store_ip="192.0.2.2",
        others={"store-0": place},
        machine="b",
        gateway="192.0.2.1",
        token="of the old one",
    )
    new = restored_cluster_record(old, "c", RestoreOptions(advertise_address="192.0.2.7"))
    assert (new.initial_store_members, new.store_names, new.others) == (["store-0"], ["store-0"], {})
    assert (new.machine, new.gateway, new.host_ip, new.store_ip) == ("", "", old.edge_ip, "192.0.2.7")
    assert new.token != old.token
    with pytest.raises(ClusterError, match="must be an address at which other machines reach this one"):
        restored_cluster_record(old, "c", RestoreOptions(advertise_address="127.0.0.1"))


@pytest.mark.usefixtures("planned_as_root")
def test_ipv6_cluster_cannot_be_restored_with_an_advertise_address():
    old = Cluster(name="a", stores=1, apiservers=1, nodes=1, network=44, ports={}, engine="oci", has_ipv6=True)
    with pytest.raises(ClusterError, match="cannot be used with --advertise-address"):
        restored_cluster_record(old, "b", RestoreOptions(advertise_address="192.0.2.7"))


def test_backups_from_before_the_clock_was_set_back_are_deleted_first():
    names = [backup.backup_file_name("a", now_s) for now_s in (5000, 6000, 100, 200)]
    numbers = {name: number for number, name in enumerate(names)}
    assert backup.backups_to_delete(names, "a", 3, newest=names[-1], numbers=numbers) == names[:1]
    assert backup.backups_to_delete(names, "a", 1, newest=names[-1], numbers=numbers) == names[:3]


@pytest.mark.parametrize(
    ("home", "description"),
    [("node-1", "the hostPath volumes that belong to node-1"), ("volume_files_1", "the hostPath volume files")],
)
def test_host_paths_of_a_node_are_saved_restored_and_deleted_as_volumes(tmp_path, home, description):
    rows = f"volumes/host-paths-{home}/no/such/disk/rows"
    saved(tmp_path)
    (tmp_path / "a" / rows).mkdir(parents=True)
    of_node = volume("files", "")
    of_node["spec"]["hostPath"] = {"path": "/no/such/disk"}
    (summary,) = saved(tmp_path, tmp_path / "a.backup", volumes=[of_node])
    assert summary.endswith(" MB")  # No claim is left out.
    restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert (tmp_path / "b" / rows).exists()
    assert HostPathRecords(tmp_path / "b/kubelet-node-1").are_incomplete()
    assert deletion.delete(tmp_path / "b") == [f"deleted {description}"]


def host_path_volume(path: str) -> dict:
    claimed = volume("files", "")
    claimed["spec"]["hostPath"] = {"path": path}
    return claimed


@pytest.mark.parametrize(
    ("path", "place"),
    [
        ("/srv/data/shop", "mine/shop"),
        ("/srv/data", "mine"),
        ("/srv", "mine"),
        ("/", "mine"),
        ("/link/data/shop", "mine/shop"),
        ("/link", "mine"),
    ],
)
def test_claim_that_can_write_to_a_mount_fails_the_backup_unless_it_is_skipped(tmp_path, path, place):
    file = tmp_path / "a.backup"
    saved(tmp_path)
    (tmp_path / "a/volumes/host-paths-node-0/srv").mkdir(parents=True)
    (tmp_path / "a/volumes/host-paths-node-0/link").symlink_to("srv")
    mounts = [NodeMount(node_path="/srv/data", machine_path=str(tmp_path / "mine"))]
    (refusal,) = saved(tmp_path, file, volumes=[host_path_volume(path)], mounts=mounts)
    assert f"shop/files (in {tmp_path / place})" in refusal and refusal.endswith("pass --skip-claim shop/files")
    assert not file.exists()
    saved(tmp_path, file, volumes=[host_path_volume(path)], mounts=mounts, skipped_claims=["shop/files"])
    assert file.exists()


def test_claim_of_a_device_fails_the_backup(tmp_path):
    (refusal,) = saved(tmp_path, tmp_path / "a.backup", volumes=[host_path_volume("/dev/null")])
    assert refusal.endswith("pass --skip-claim shop/files")


def test_read_only_mount_is_recorded_and_named_but_not_copied(tmp_path):
    mount = NodeMount(node_path="/data", machine_path=str(tmp_path / "mine"), is_read_only=True)
    (summary,) = saved(tmp_path, tmp_path / "a.backup", volumes=[host_path_volume("/data/shop")], mounts=[mount])
    assert "(none found)" in summary and summary.endswith(f" MB {tmp_path}/mine")
    write_members = restore_member_data.create_from_backup
    assert restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), write_members).mounts == [mount]


def test_failure_in_the_clusters_directory_names_its_path(tmp_path):
    saved(tmp_path)
    (tmp_path / "a/volumes/files").mkdir(parents=True)
    (tmp_path / "a/runtime-node-0/paused").mkdir(parents=True)
    (refusal,) = saved(tmp_path, tmp_path / "a.backup", volumes=[volume("files", LOCAL_DIRECTORY)])
    assert refusal == f"cannot save the cluster: {tmp_path}/a/runtime-node-0/paused: Is a directory"


def test_host_path_that_is_tied_to_another_machine_fails_the_backup(tmp_path):
    tied = volume("files", "")
    tied["spec"] |= {"hostPath": {"path": "/data"}, "nodeAffinity": None}
    tied["metadata"]["annotations"][TIED_NODE] = "other-node-0"
    assert saved(tmp_path, tmp_path / "a.backup", volumes=[tied])[0].endswith("--skip-claim shop/files")


def test_volumes_of_a_node_that_the_cluster_no_longer_has_are_saved(tmp_path):
    places = ["volumes/files/rows", "volumes/host-paths-node-7/srv/shop/rows"]
    saved(tmp_path)
    for place in places:
        (tmp_path / "a" / place).mkdir(parents=True)
    tied = volume("tied", "", node="node-7")
    tied["spec"]["hostPath"] = {"path": "/srv/shop"}
    claims = [volume("files", LOCAL_DIRECTORY, node="node-7"), tied]
    remote = volume("remote", LOCAL_DIRECTORY, node="far")
    (refusal,) = saved(tmp_path, tmp_path / "a.backup", volumes=[*claims, remote])
    assert refusal.endswith("pass --skip-claim shop/remote")
    saved(tmp_path, tmp_path / "a.backup", volumes=claims)
    restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert all((tmp_path / "b" / place).exists() for place in places)


def test_skipped_claim_does_not_take_the_other_files_of_its_node_with_it(tmp_path):
    saved(tmp_path)
    for path in ("skipped", "other"):
        (tmp_path / "a/volumes/host-paths-node-0/srv" / path).mkdir(parents=True)
    of_node = volume("files", "")
    of_node["spec"]["hostPath"] = {"path": "/srv/skipped"}
    saved(tmp_path, tmp_path / "a.backup", volumes=[of_node], skipped_claims=["shop/files"])
    restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), restore_member_data.create_from_backup)
    assert (tmp_path / "b/volumes/host-paths-node-0/srv/other").exists()
