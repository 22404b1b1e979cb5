"""The store of an existing cluster is replaced only by a whole backup of that cluster."""

import errno
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from click.testing import CliRunner, Result

from minik8s.cli.restore import command
from minik8s.cluster import launch, store_restore
from minik8s.cluster.backups.archive import ArchiveError
from minik8s.cluster.backups.progress import BackupProgress
from minik8s.cluster.backups.restore import RestoreOptions
from minik8s.cluster.directory.cluster import load_cluster, save_cluster
from minik8s.cluster.directory.identity import read_cluster_uid
from minik8s.cluster.directory.record import RemoteStoreMember
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import reserve_new_store_member, resolve_settings
from minik8s.cluster.force_new_cluster import rebuild_store_locally
from minik8s.cluster.startup import own_membership
from minik8s.cluster.store_restore import restore_store
from minik8s.store.backups.restore_member_data import (
    LEAP,
    check_backup,
    create_from_backup,
    create_from_stopped_members,
    read_stopped_member,
)
from minik8s.wire.etcd import rpc_pb2
from tests.chaos.commands.home import contents
from tests.cluster.backups.saved_clusters import saved
from tests.cluster.factories import wanted
from tests.store.backups.snapshot_files import write_snapshot


def restore(file: Path, directory: Path) -> int:
    """Returns the revision of the new store."""
    restore_store(file, directory, RestoreOptions(), check_backup, create_from_backup, "")
    (member,) = load_cluster(directory).store_names
    return read_stopped_member(directory / member, member).machine.space.mvcc.revision


def test_cluster_keeps_its_uid_and_a_second_restore_repeats_no_revision(tmp_path: Path) -> None:
    file, directory = tmp_path / "a.backup", tmp_path / "a"
    saved(tmp_path, file, kept=3)
    uid = read_cluster_uid(load_cluster(directory), directory)
    assert restore(file, directory) + LEAP < restore(file, directory)
    assert read_cluster_uid(load_cluster(directory), directory) == uid


def test_progress_follows_the_check_and_the_writing_of_the_store(tmp_path: Path) -> None:
    def noting_progress(step):
        return lambda *arguments: (shown.append(str(progress).partition(":")[0]), step(*arguments))[1]

    saved(tmp_path, tmp_path / "a.backup")
    progress, shown = BackupProgress(), []
    steps = map(noting_progress, (check_backup, create_from_backup))
    restore_store(tmp_path / "a.backup", tmp_path / "a", RestoreOptions(), *steps, "", progress=progress)
    assert shown == ["verifying", "writing the new store"]


def test_foreign_or_incomplete_backup_changes_nothing(tmp_path: Path) -> None:
    own, foreign, directory = tmp_path / "own.backup", tmp_path / "foreign.backup", tmp_path / "a"
    saved(tmp_path, own)
    saved(tmp_path / "elsewhere", foreign)
    own.write_bytes(own.read_bytes()[:-10])
    before = contents(directory)
    with pytest.raises(ClusterError, match="backup of another cluster"):
        restore(foreign, directory)
    with pytest.raises(ArchiveError, match="incomplete"):
        restore(own, directory)
    assert contents(directory) == before


def test_backup_of_a_sibling_replaces_no_cluster_that_was_not_named(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    saved(tmp_path, tmp_path / "a.backup")
    directory = (tmp_path / "a").rename(tmp_path / "default")
    monkeypatch.setattr(launch, "start_cluster", lambda *arguments, **options: pytest.fail("it was restored"))
    done = CliRunner().invoke(command, [str(tmp_path / "a.backup"), "--store-only", f"--data-dir={tmp_path}"])
    assert "add --name default" in done.output
    assert load_cluster(directory).store_restores == 0


@pytest.mark.parametrize("had_own_files", [False, True])
def test_objects_from_before_a_conversion_are_converted_again(tmp_path: Path, had_own_files: bool) -> None:
    file, directory = tmp_path / "a.backup", tmp_path / "a"
    saved(tmp_path)
    cluster = load_cluster(directory)
    save_cluster(msgspec.structs.replace(cluster, has_own_files=had_own_files), directory)
    saved(tmp_path, file)
    save_cluster(cluster, directory)
    restore(file, directory)
    assert load_cluster(directory).has_own_files == had_own_files


def restore_snapshot(directory: Path, values: dict[bytes, bytes], monkeypatch) -> Result:
    """Runs the command for a snapshot with these keys, but does not start the cluster."""
    file = write_snapshot(directory.parent / "etcd.db", values)
    started = SimpleNamespace(cluster=load_cluster(directory))
    monkeypatch.setattr(launch, "start_cluster", lambda *arguments, **options: (started, None))
    return CliRunner().invoke(command, [str(file), "--store-only", "--name=a", f"--data-dir={directory.parent}"])


def cluster_keys(root_ca_value: bytes) -> dict[bytes, bytes]:
    return {
        b"/registry/namespaces/kube-system": b"{}",
        b"/registry/configmaps/kube-system/kube-root-ca.crt": root_ca_value,
    }


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_snapshot_of_the_store_replaces_the_store(tmp_path: Path, monkeypatch, is_encrypted: bool) -> None:
    directory = tmp_path / "a"
    saved(tmp_path)
    published = msgspec.json.encode({"data": {"ca.crt": (directory / "pki/ca.crt").read_text()}})
    done = restore_snapshot(directory, cluster_keys(b"k8s:enc:\xff" if is_encrypted else published), monkeypatch)
    assert done.exit_code == 0, done.output
    assert ("cannot check that" in done.stderr) == is_encrypted
    (member,) = load_cluster(directory).store_names
    mvcc = read_stopped_member(directory / member, member).machine.space.mvcc
    assert mvcc.key_count == 2
    assert mvcc.revision > LEAP


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        (cluster_keys(b'{"data": {"ca.crt": "another"}}'), "snapshot of another cluster"),
        ({b"greeting": b"hello"}, "store without a Kubernetes cluster"),
    ],
)
def test_foreign_snapshot_changes_nothing(tmp_path: Path, monkeypatch, values: dict[bytes, bytes], reason: str) -> None:
    saved(tmp_path)
    before = contents(tmp_path / "a")
    done = restore_snapshot(tmp_path / "a", values, monkeypatch)
    assert done.exit_code == 1
    assert reason in done.stderr
    assert contents(tmp_path / "a") == before


def test_restore_that_fills_the_disk_frees_it_again(tmp_path: Path) -> None:
    def fill_disk(*arguments) -> None:
        create_from_backup(*arguments)
        raise OSError(errno.ENOSPC, "No space left on device")

    file, directory = tmp_path / "a.backup", tmp_path / "a"
    saved(tmp_path, file)
    restore(file, directory)
    before = {member: contents(member) for member in directory.glob("store-*")}
    with pytest.raises(OSError, match="No space"):
        restore_store(file, directory, RestoreOptions(), check_backup, fill_disk, "")
    assert {member: contents(member) for member in directory.glob("store-*")} == before


def test_new_member_does_not_get_the_data_that_a_killed_restore_has_left(tmp_path: Path) -> None:
    directory = tmp_path / "a"
    cluster = resolve_settings(directory, wanted(stores=1))
    (directory / "store-1/snap").mkdir(parents=True)
    (directory / "store-2/lost+found").mkdir(parents=True)  # a disk for the next member
    assert reserve_new_store_member(cluster, directory)[1] == "store-2"


def test_store_is_not_replaced_while_other_machines_have_a_majority(tmp_path: Path, monkeypatch) -> None:
    file, directory = tmp_path / "a.backup", tmp_path / "a"
    saved(tmp_path, file)
    running = {"store-b-0": "https://127.0.0.2:1", "store-c-0": "https://127.0.0.3:1"}
    others = {name: RemoteStoreMember(peer=url, client=url) for name, url in running.items()}
    save_cluster(msgspec.structs.replace(load_cluster(directory), others=others), directory)

    def agreed_members(cluster, directory, urls):
        return [rpc_pb2.Member()] * 3 if set(urls) & set(running.values()) else None

    monkeypatch.setattr(own_membership, "agreed_members", agreed_members)
    before = contents(directory)
    with pytest.raises(ClusterError, match="have a majority"):
        restore(file, directory)
    with pytest.raises(ClusterError, match="have a majority"):
        rebuild_store_locally(directory, create_from_stopped_members)
    assert contents(directory) == before
    del running["store-c-0"]
    assert restore(file, directory)


@pytest.mark.parametrize("forget_nodes", [False, True])
def test_cluster_is_stopped_only_for_usable_options_and_forgets_nodes_only_on_request(
    tmp_path: Path, monkeypatch, forget_nodes: bool
) -> None:
    file, directory = tmp_path / "etcd.db", tmp_path / "a"
    file.touch()
    resolve_settings(directory, wanted(stores=1, apiservers=1, nodes=1))
    steps = []

    def rebuild(directory, from_backup, address):
        from_backup({}, [], [])

    def write_members(source, members, dropped_keys, skipped_revisions):
        steps.append((bool(dropped_keys), skipped_revisions > 0))

    monkeypatch.setattr(store_restore, "stop_cluster", lambda directory: steps.append("stop"))
    monkeypatch.setattr(store_restore, "rebuild_store_locally", rebuild)
    with pytest.raises(ClusterError):
        store_restore.restore_store_snapshot(file, directory, RestoreOptions(advertise_address="192.0.2.1"), print)
    store_restore.restore_store_snapshot(file, directory, RestoreOptions(forget_nodes=forget_nodes), write_members)
    assert steps == ["stop", (forget_nodes, True)]
    assert load_cluster(directory).store_restores == 1

    for value in (b"{}", b"[]"):
        assert "cannot check" in store_restore.check_snapshot_owner(file, directory, cluster_keys(value).get)
