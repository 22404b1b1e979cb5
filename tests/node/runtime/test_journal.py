"""The state of a runtime whose containers have no files."""

import errno
import os
from pathlib import Path

import pytest

from minik8s.node.runtime import journal
from minik8s.node.runtime.journal import RuntimeJournal
from minik8s.node.runtime.state import ContainerRecord, NetworkRecord, RuntimeStateStore, SandboxRecord


def sandbox(name: str) -> SandboxRecord:
    return SandboxRecord(id=name, config=b"\x00\n", created_at_ns=1)


def container(name: str) -> ContainerRecord:
    return ContainerRecord(id=name, sandbox_id="s", config=b"", log_path="", created_at_ns=1)


def fill(state: RuntimeStateStore) -> None:
    for name in ("s", "t"):
        state.save_sandbox(sandbox(name))
    state.save_container(container("c"))
    state.save_network(NetworkRecord(pod_cidr="127.1.0.0/24"))


def test_sandbox_and_container_records_survive_a_runtime_restart(tmp_path: Path) -> None:
    fill(first := RuntimeJournal(tmp_path))
    first.drop_sandbox("t")
    second = RuntimeJournal(tmp_path)
    assert [each.id for each in second.load_sandboxes()] == ["s"]
    assert second.load_containers() == [container("c")]
    assert second.load_network().pod_cidr == "127.1.0.0/24"


def test_truncated_journal_entry_is_skipped_and_other_records_are_kept(tmp_path: Path) -> None:
    fill(RuntimeJournal(tmp_path))
    with (tmp_path / "journal").open("ab") as file:
        file.write(b'\n{"sandbox":{"id":"u"')
    RuntimeJournal(tmp_path).save_sandbox(sandbox("v"))
    assert [each.id for each in RuntimeJournal(tmp_path).load_sandboxes()] == ["s", "t", "v"]


def test_journal_file_is_compacted_after_many_changes(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(journal, "OUTDATED_MAX", 10)
    state = RuntimeJournal(tmp_path)
    for number in range(100):
        state.save_container(container(str(number)))
        state.drop_container(str(number))
    assert len((tmp_path / "journal").read_bytes().splitlines()) < 20


def test_state_files_of_an_earlier_release_are_migrated_to_the_journal(tmp_path: Path) -> None:
    fill(RuntimeStateStore(tmp_path))
    state = RuntimeJournal(tmp_path)
    assert [each.id for each in state.load_sandboxes()] == ["s", "t"]
    assert [each.id for each in state.load_containers()] == ["c"]
    assert state.load_network().pod_cidr == "127.1.0.0/24"


def test_journal_rewrite_on_a_full_disk_loses_no_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fill(RuntimeJournal(tmp_path))
    write, room = os.write, 20

    def write_until_full(fd: int, content: bytes) -> int:
        nonlocal room
        if room == 0:
            raise OSError(errno.ENOSPC, "No space left on device")
        count = write(fd, content[:room])
        room -= count
        return count

    monkeypatch.setattr(os, "write", write_until_full)
    with pytest.raises(OSError, match="No space left"):
        RuntimeJournal(tmp_path).load_sandboxes()
    monkeypatch.undo()
    assert [each.id for each in RuntimeJournal(tmp_path).load_sandboxes()] == ["s", "t"]
