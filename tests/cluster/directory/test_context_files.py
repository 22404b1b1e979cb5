"""The record of the kubeconfigs that have got a context has each group once, and outlasts a full disk."""

from pathlib import Path

from minik8s.cluster.directory.context_files import read_groups, record_group


def test_group_is_recorded_once_also_after_a_line_that_was_cut_off(tmp_path: Path) -> None:
    first, second = [Path("/a"), Path("/b")], [Path("/a")]
    record_group(tmp_path, first)
    (file,) = tmp_path.glob("run/*")
    file.write_text(file.read_text() + '\n{"format": 1, "fi')
    for group in (second, first):
        record_group(tmp_path, group)
    assert read_groups(tmp_path) == [first, second]
