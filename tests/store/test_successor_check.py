"""A member remembers that its store was replaced, until its data is forced or it belongs to another store."""

import random

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.backups.forced_cluster import force_new_cluster
from minik8s.store.initial_cluster import parse_cluster
from minik8s.store.predecessors import LogSummary, Predecessor, encode_origin
from minik8s.store.raft.frames import encode_frame
from minik8s.store.raft.journal import Journal
from minik8s.store.successor_check import FORMAT, StoreReplaced, SuccessorCheck, record_path
from tests.store.backups.member_logs import put, write_log
from tests.store.raft.storages import record_syncs

SUCCESSOR = encode_origin("digest", [Predecessor(cluster_id=5, refounded_id=5, revision=1, log=LogSummary())])


def is_stopped(check: SuccessorCheck, cluster_id: int = 5) -> bool:
    journal = Journal()
    journal.add(b"\1", 1, 0)
    try:
        check.raise_if_replaced(journal, cluster_id=cluster_id, revision=1)
    except StoreReplaced:
        return True
    return False


def test_word_of_a_peer_counts_once_the_id_is_known_and_at_each_start_until_the_data_is_forced(tmp_path):
    write_log(tmp_path, put(b"key"))
    check = SuccessorCheck("a", tmp_path)
    check.on_peer_origin("h:1", SUCCESSOR)
    assert not is_stopped(check, cluster_id=0)
    assert not record_path(tmp_path).exists()
    assert is_stopped(check)
    assert is_stopped(SuccessorCheck("a", tmp_path))
    assert not is_stopped(SuccessorCheck("a", tmp_path), cluster_id=6)
    force_new_cluster(tmp_path, "a", parse_cluster("a=http://h:2", ""), random.Random())
    assert not record_path(tmp_path).exists()


def test_member_stops_also_if_it_cannot_record_why(tmp_path, caplog):
    check = SuccessorCheck("a", tmp_path / "missing")
    check.on_peer_origin("h:1", SUCCESSOR)
    assert is_stopped(check)
    assert "cannot record" in caplog.text


def test_torn_record_is_ignored_and_one_of_a_later_release_is_refused(tmp_path):
    (tmp_path / "wal").mkdir()
    record_path(tmp_path).write_bytes(encode_frame(FORMAT, b"{}")[:-1])
    assert not is_stopped(SuccessorCheck("a", tmp_path))
    record_path(tmp_path).write_bytes(encode_frame(FORMAT + 1, b"{}"))
    with pytest.raises(StartError, match="format"):
        SuccessorCheck("a", tmp_path)


def test_word_of_a_peer_is_recorded_durably_and_once_in_place_of_a_torn_record(tmp_path, monkeypatch):
    (tmp_path / "wal").mkdir()
    record_path(tmp_path).write_bytes(b"torn" * 200)
    syncs = record_syncs(monkeypatch)
    check = SuccessorCheck("a", tmp_path)
    check.on_peer_origin("h:1", SUCCESSOR)
    assert is_stopped(check) and is_stopped(SuccessorCheck("a", tmp_path))
    (_, content), directory = syncs
    assert directory == ("wal", ["REPLACED"]) and b"h:1" in content and b"torn" not in content


@pytest.mark.parametrize(("has_more_writes", "words"), [(True, "has"), (None, "may have"), (False, "has no")])
def test_error_says_whether_writes_would_be_lost(tmp_path, has_more_writes, words):
    error = StoreReplaced("a", tmp_path, peer_address="h:1", has_more_writes=has_more_writes)
    assert f"is kept, and {words} writes" in str(error)
