"""Logs that are full."""

import gzip
from pathlib import Path

import pytest

from minik8s.node.kubelet.logs.log_rotation import compress_and_prune, find_full_logs, remove_log_files
from tests.node.kubelet.test_kubelet import container_state
from tests.node.kubelet.world import World, is_ready
from tests.waiting import until


def write(log: Path, *suffixes: str) -> None:
    for suffix in suffixes:
        Path(f"{log}{suffix}").write_text(suffix)


def names(log: Path) -> list[str]:
    return sorted(path.name.removeprefix(log.name) for path in log.parent.iterdir())


def test_rotated_files_are_compressed_and_the_oldest_deleted(tmp_path):
    log = tmp_path / "0.log"
    write(log, "", ".1.gz", ".2.gz", ".3", ".4", ".4.tmp")
    compress_and_prune(log, files_max=5)
    assert names(log) == ["", ".2.gz", ".3.gz", ".4.gz"]
    assert gzip.decompress(Path(f"{log}.3.gz").read_bytes()) == b".3"
    compress_and_prune(log, files_max=2)
    assert names(log) == [""]


def test_removing_a_log_deletes_its_rotated_files_but_no_other_logs(tmp_path):
    write(tmp_path / "1.log", "", ".1.gz", ".2")
    write(tmp_path / "11.log", "")
    remove_log_files(tmp_path / "1.log")
    assert [path.name for path in tmp_path.iterdir()] == ["11.log"]


def test_scan_finds_only_current_logs_at_the_size_limit_and_ignores_unreadable_paths(tmp_path):
    for name, text in (("a_b_1/c/0.log", "long"), ("a_b_2/c/0.log", "x"), ("a_b_3/c/0.log.1", "long")):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(text)
    assert find_full_logs(tmp_path, 4) == [tmp_path / "a_b_1/c/0.log"]
    assert (
        find_full_logs(tmp_path / ("x" * 300), 4) == []
    )  # An error of the system, as from a directory that has just gone.


pytestmark = pytest.mark.slow


@pytest.mark.slow
def test_full_log_is_rotated_without_restarting_the_container(node):
    async def scenario(w: World):
        script = "while :; do head -c 2000 /dev/zero | tr '\\0' x; echo; sleep 0.01; done"
        await w.create("talker", "sh", "-c", script)
        pod = await w.wait("talker", is_ready)
        logs = w.home / f"kubelet/logs/default_talker_{pod.metadata.uid}/c"

        async def is_rotated() -> bool:
            files = sorted(path.name for path in logs.iterdir())
            return len(files) == 3 and files[0] == "0.log" and files[1].endswith(".gz")

        await until(is_rotated)
        assert container_state(pod).restartCount == 0

    node.run(scenario)
