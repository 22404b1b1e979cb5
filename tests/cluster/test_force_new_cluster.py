"""A store begins anew with what is left, and its record changes at one moment."""

from pathlib import Path

import pytest

from minik8s.cluster import force_new_cluster
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.kit.process.errors import StartError
from minik8s.store.backups import restore_member_data
from minik8s.store.state.state_machine import StoreStateMachine
from tests.cluster.factories import wanted


def test_force_new_cluster_seeds_renamed_store_members_from_the_surviving_member(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(stores=2))
    with pytest.raises(StartError, match=r"store-0 has no data; .*store-1 has no data"):
        force_new_cluster.rebuild_store_locally(tmp_path / "a", restore_member_data.create_from_stopped_members)
    assert load_cluster(tmp_path / "a") == made

    restore_member_data.write_member_data(StoreStateMachine(), tmp_path / "a/store-1")  # The other one's is gone.
    loss = force_new_cluster.rebuild_store_locally(tmp_path / "a", restore_member_data.create_from_stopped_members)
    assert (loss.before, loss.best, loss.machines) == (made, "store-1", {})
    found = resolve_settings(tmp_path / "a", wanted())
    assert found.store_names == ["store-2", "store-3"]
    assert found.token != made.token
    assert not {*found.ports.items()} & {item for item in made.ports.items() if item[0].startswith("store-")}
    for name in found.store_names:
        assert (
            restore_member_data.read_stopped_member(tmp_path / "a" / name, name).machine.space.mvcc.revision
            == 1 + restore_member_data.LEAP
        )
    assert not (tmp_path / "a/store-1").exists()


def test_data_of_a_damaged_member_is_kept(tmp_path: Path) -> None:
    resolve_settings(tmp_path / "a", wanted(stores=2))
    restore_member_data.write_member_data(StoreStateMachine(), tmp_path / "a/store-1")
    (tmp_path / "a/store-0/wal").mkdir(parents=True)
    (tmp_path / "a/store-0/wal/1.wal").write_text("damaged")
    force_new_cluster.rebuild_store_locally(tmp_path / "a", restore_member_data.create_from_stopped_members)
    assert (tmp_path / "a/store-0.replaced/wal/1.wal").read_text() == "damaged"


def test_missing_member_data_cannot_start_a_new_cluster(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="cluster a is not on this machine"):
        force_new_cluster.rebuild_store_locally(tmp_path / "a", restore_member_data.create_from_stopped_members)


@pytest.mark.usefixtures("planned_as_root")
def test_new_store_gets_a_new_address_only_if_the_machine_has_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(force_new_cluster, "is_local_address", "192.0.2.9".__eq__)
    directory, from_members = tmp_path / "a", restore_member_data.create_from_stopped_members
    made = resolve_settings(directory, wanted(stores=1, engine="oci", advertise_address="192.0.2.1"))
    restore_member_data.write_member_data(StoreStateMachine(), directory / "store-0")
    for address in ("", "192.0.2.8"):
        with pytest.raises(ClusterError, match=r"does not have the address .*, and nothing was changed"):
            force_new_cluster.rebuild_store_locally(directory, from_members, address)
    assert load_cluster(directory) == made
    force_new_cluster.rebuild_store_locally(directory, from_members, "192.0.2.9")
    moved = load_cluster(directory)
    assert (moved.advertise_address, moved.store_ip) == ("192.0.2.9", "192.0.2.9")
