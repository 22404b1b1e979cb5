"""Which contents of a store member's directory count as lost data."""

import shutil
from pathlib import Path

import pytest

from minik8s.cluster.processes import store_data_loss_guard
from minik8s.cluster.processes.supervisor_state import create_state_directories


def create(directory: Path, *files: str) -> None:
    for file in files:
        path = directory / "store-0" / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()


@pytest.mark.parametrize(
    ("left", "is_lost"),
    [
        pytest.param([], True, id="nothing"),
        pytest.param(["wal/LOCK"], True, id="no segment"),
        pytest.param(["initial-cluster-state", "snap/1.snap"], True, id="snapshot without its log"),
        pytest.param(["snap/1.snap"], False, id="restored"),
        pytest.param(["initial-cluster-state", "snap/1.snap", "wal/LOCK"], False, id="restored and opened"),
        pytest.param(["wal/2.wal"], False, id="log"),
    ],
)
def test_missing_wal_counts_as_data_loss_only_if_the_member_had_data_before(
    tmp_path: Path, left: list[str], is_lost: bool
) -> None:
    create_state_directories(tmp_path)
    store_data_loss_guard.mark_member_has_data(tmp_path, "store-0")
    assert not store_data_loss_guard.data_loss_error(tmp_path, "store-0")
    create(tmp_path, "wal/1.wal")
    store_data_loss_guard.mark_member_has_data(tmp_path, "store-0")
    shutil.rmtree(tmp_path / "store-0")
    create(tmp_path, *left)
    assert bool(store_data_loss_guard.data_loss_error(tmp_path, "store-0")) == is_lost
