"""Which files a container gets when it takes a volume from the time of a single user ID."""

import os
from pathlib import Path

import pytest

from minik8s.node.kubelet.volumes import single_id_volumes, subordinate_ids


@pytest.mark.skipif(os.getuid() != 0, reason="needs root: gives files to other users")
@pytest.mark.parametrize(("mode", "owner"), [(0o777, 0), (0o700, 1001)])
def test_writer_gets_no_files_of_other_users_and_no_open_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mode: int, owner: int
) -> None:
    monkeypatch.setattr(subordinate_ids, "change_as_root", lambda step, *arguments: step(*arguments))
    files = [tmp_path / "old", tmp_path / "of-another"]
    for file in files:
        file.touch()
    os.chown(files[1], 2001, 2001)
    tmp_path.chmod(mode)
    single_id_volumes.hand_over(tmp_path, 1001, 1002)
    assert [path.stat().st_uid for path in (tmp_path, *files)] == [owner, 1001, 2001]
