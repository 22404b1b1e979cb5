"""The records of a machine tell which volumes can be older than they are."""

import pytest

from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords


@pytest.mark.parametrize(("past", "since_s"), [("", 0), ("pods of a peer", 100), ("restore", 100)])
def test_volumes_can_be_unrecorded_only_on_a_machine_with_a_past(tmp_path, past, since_s):
    own, peer = tmp_path / "kubelet-node-0", tmp_path / "kubelet-node-1"
    for root in (own, peer):
        root.mkdir()
    records = HostPathRecords(own)
    if past == "restore":
        records.mark_incomplete()
    elif past:
        (peer / "pods").mkdir()
    records.begin(100)
    (own / "pods").mkdir()
    records.begin(200)  # A restart changes nothing.
    assert (records.since_s(), records.placements_since_s()) == (100, since_s)
