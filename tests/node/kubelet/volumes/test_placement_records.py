"""A record of a volume is read as it was written, and is durable before a pod gets the files."""

import math
import os

import pytest

from minik8s.node.kubelet.volumes.placement_records import read_records, remove_record, write_record
from tests.node.kubelet.volumes.mount_requests import record, volume

RECORD = record("node-0", node="node-1", is_for_one_node=False, is_per_node=True, only_node="node-2")


@pytest.mark.parametrize("since_s", [0, 100, math.inf])
def test_record_keeps_all_its_fields_and_the_time_at_which_the_records_began(tmp_path, since_s):
    write_record(tmp_path, RECORD, since_s)
    assert read_records(tmp_path, "node-0") == {RECORD: since_s}
    assert read_records(tmp_path, "node-0", [volume(), volume("other")]) == {RECORD: since_s}
    assert read_records(tmp_path, "node-0", [volume(path="/other")]) == {}


def test_damaged_record_counts_as_none_and_can_be_removed_twice(tmp_path):
    write_record(tmp_path, RECORD, 0)
    (file,) = tmp_path.glob("*/*.json")
    file.write_text('{"form')
    assert read_records(tmp_path, "node-0") == {}
    for _ in range(2):
        remove_record(tmp_path, RECORD)
    assert not file.exists()


def test_folder_of_the_first_record_and_a_removal_are_synced(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    write_record(tmp_path, RECORD, 0)
    assert tmp_path.stat().st_ino in synced
    synced.clear()
    remove_record(tmp_path, RECORD)
    assert (tmp_path / ".volumes").stat().st_ino in synced
