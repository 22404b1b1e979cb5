"""The record of a machine that joined: what its user asks for stays."""

import os
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.directory.node_record import RECORD, load, save, update_extra_config
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.processes.process_identity import find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SupervisorState
from tests.cluster.factories import joined


def test_extra_config_of_a_joined_node_is_saved_and_can_be_replaced(tmp_path: Path) -> None:
    save(joined(), tmp_path)
    flags = {"kubelet.log-level": "debug"}
    assert update_extra_config(joined(), flags, tmp_path) == load(tmp_path)
    assert load(tmp_path).extra_config == flags
    assert update_extra_config(load(tmp_path), {}, tmp_path).extra_config == {}


def test_start_time_flags_are_rejected_while_the_node_runs(tmp_path: Path) -> None:
    save(joined(), tmp_path)
    state = SupervisorState(supervisor=find_process(os.getpid()), tasks=[])
    (tmp_path / STATE_FILE).write_bytes(msgspec.json.encode(state))
    with pytest.raises(ClusterError, match="is running"):
        update_extra_config(joined(), {"kubelet.log-level": "debug"}, tmp_path)
    assert update_extra_config(joined(), {}, tmp_path) == joined()


def test_a_record_of_the_first_release_is_read(tmp_path: Path) -> None:
    save(joined(), tmp_path)
    document = msgspec.json.decode((tmp_path / RECORD).read_bytes())
    del document["extra_config"]
    (tmp_path / RECORD).write_bytes(msgspec.json.encode(document))
    assert load(tmp_path) == joined()
