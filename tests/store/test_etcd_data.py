"""A member refuses etcd's directory, unless it already has its own data there."""

import pytest

from minik8s.kit.process.backup_formats import STORE_SNAPSHOT_MAGIC
from minik8s.kit.process.errors import StartError
from minik8s.store.etcd_data import refuse_etcd_data


def test_only_a_first_start_is_refused(tmp_path):
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").touch()
    (tmp_path / "wal").mkdir()
    for directory in (tmp_path, tmp_path / "member"):
        with pytest.raises(StartError, match="contains the data of etcd"):
            refuse_etcd_data(directory)
    (tmp_path / "wal/LOCK").touch()
    refuse_etcd_data(tmp_path)


@pytest.mark.parametrize("folder", ["snap", "member/snap"])
def test_own_snapshot_in_the_place_of_etcds_database_is_named(tmp_path, folder):
    (tmp_path / folder).mkdir(parents=True)
    (tmp_path / folder / "db").write_bytes(STORE_SNAPSHOT_MAGIC + bytes(64))
    with pytest.raises(StartError, match="a copy of a snapshot of minik8s"):
        refuse_etcd_data(tmp_path)
