"""The state of a cluster is read from two files while a new supervisor takes over."""

import os
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.processes import supervisor_state
from minik8s.cluster.processes.process_identity import Process, find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SUCCESSOR_FILE, SupervisorState


@pytest.mark.parametrize("reads_before", [0, 1])
def test_cluster_has_a_running_supervisor_whenever_the_handover_ends(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reads_before: int
) -> None:
    new = SupervisorState(supervisor=find_process(os.getpid()), tasks=[])
    killed = Process(os.getpid(), started="an earlier boot/1")
    (tmp_path / SUCCESSOR_FILE).parent.mkdir()
    (tmp_path / SUCCESSOR_FILE).write_bytes(msgspec.json.encode(new))
    (tmp_path / STATE_FILE).write_bytes(msgspec.json.encode(SupervisorState(supervisor=killed, tasks=[])))
    read_file, reads = supervisor_state._read_state_file, []

    def read_during_handover(file: Path) -> SupervisorState | None:
        if len(reads) == reads_before:
            (tmp_path / SUCCESSOR_FILE).replace(tmp_path / STATE_FILE)
        reads.append(file)
        return read_file(file)

    monkeypatch.setattr(supervisor_state, "_read_state_file", read_during_handover)
    assert supervisor_state.read_state(tmp_path) == new
