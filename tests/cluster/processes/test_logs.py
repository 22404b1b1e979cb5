"""What becomes of components' output."""

from pathlib import Path

from minik8s.cluster.processes.logs import ComponentLogReader, prepare_log, rotate_large_logs
from minik8s.cluster.processes.supervisor_state import SupervisedTask


def test_full_log_is_rotated_and_writers_continue(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    with path.open("a") as writer:
        writer.write("old" * 10)
        writer.flush()
        rotate_large_logs(tmp_path, 10)
        writer.write("new")
        writer.flush()
    assert path.read_text() == "new"
    assert (tmp_path / "a.log.1").read_text() == "old" * 10


def test_log_rotation_tolerates_a_dangling_log_symlink(tmp_path: Path) -> None:
    (tmp_path / "a.log").symlink_to("together.log")
    (tmp_path / "b.log").write_text("old" * 10)
    rotate_large_logs(tmp_path, 10)
    assert (tmp_path / "b.log").read_text() == ""


def test_components_that_share_a_process_share_its_log(tmp_path: Path) -> None:
    (tmp_path / "logs").mkdir()
    shared = SupervisedTask(name="together", module="", args=[], parts=["a", "b"])
    prepare_log(tmp_path, shared)
    (tmp_path / "logs/together.log").write_text("said")
    assert (tmp_path / "logs/b.log").read_text() == "said"
    prepare_log(tmp_path, SupervisedTask(name="b", module="", args=[]))
    assert [file.name for file in sorted((tmp_path / "logs").iterdir())] == ["a.log", "together.log"]


def test_failure_to_link_a_log_does_not_prevent_the_start(tmp_path: Path) -> None:
    (tmp_path / "logs").write_text("no file can be made below this one, as on a full disk")
    prepare_log(tmp_path, SupervisedTask(name="together", module="", args=[], parts=["a", "b"]))


def test_reader_misses_no_line_when_a_shared_log_is_rotated_and_then_split(tmp_path: Path) -> None:
    shared = tmp_path / "together.log"
    shared.write_text("first\n")
    own = tmp_path / "dns.log"
    own.symlink_to(shared.name)
    reader = ComponentLogReader(own)
    assert reader.read_all() == b"first\n"
    shared.write_text("first\n2\n")
    rotate_large_logs(tmp_path, 1)
    shared.write_text("3\n")
    assert reader.read_new() == b"2\n3\n"
    shared.write_text("3\n4\n")
    own.unlink()
    own.write_text("5\n")
    assert reader.read_new() == b"4\n5\n"
    assert reader.read_new() == b""
