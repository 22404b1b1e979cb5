"""Looking up paths that containers have made."""

from pathlib import Path

from minik8s.node.kubelet.volumes import owned_paths


def test_path_through_a_file_or_a_loop_is_missing(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")
    assert [owned_paths.exists(tmp_path / name) for name in ("file", "file/inner", "loop")] == [True, False, False]
