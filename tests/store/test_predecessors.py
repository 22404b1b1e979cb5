"""Which members a forced store has replaced, and whether they have writes that it lacks."""

import msgspec
import pytest

from minik8s.store.predecessors import LogSummary, Predecessor, encode_origin, predecessors_in, summarize_log
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import CommandBatch, PeerHandshake, encode, encode_batch
from minik8s.store.state import commands

PUT = commands.PUT
PUBLISH = commands.PUBLISH
FOUNDER, WRITER, STRANGER = 11, 22, 33


def log_with(*batches: tuple[int, int, bytes], first_index: int = 1) -> Journal:
    """Return a committed log with a batch for each (term, incarnation, command), from index 2 on."""
    journal = Journal()
    journal.add(b"\1", 1, 0)
    for index, (term, incarnation, command) in enumerate(batches, 2):
        journal.add(encode_batch(CommandBatch("a", incarnation, index, [command])), index, term)
    journal.setRaftCommitIndex(journal.last_index)
    journal.compact(first_index)
    return journal


SHARED = ((1, FOUNDER, PUBLISH), (1, FOUNDER, PUT), (2, WRITER, PUT), (2, WRITER, PUT))
REPLACED = Predecessor(cluster_id=5, refounded_id=6, revision=4, log=summarize_log(log_with(*SHARED)))


@pytest.mark.parametrize(
    ("replaced_origin", "cluster_id", "origin", "is_member"),
    [
        pytest.param("", 5, "", True, id="same store"),
        pytest.param("", 6, "", True, id="founded again"),
        pytest.param("", 7, "", False, id="other store"),
        pytest.param("", 0, "", False, id="id unknown"),
        pytest.param("", 5, "abc", False, id="restored with the same flags"),
        pytest.param("abc", 5, "abc", True, id="same restored store"),
        pytest.param("abc", 5, "abc.kA==", True, id="same forced store"),
        pytest.param("abc", 6, "abc", False, id="same backup and other flags"),
        pytest.param("abc", 5, "", True, id="restored store founded again"),
    ],
)
def test_member_is_known_by_cluster_id_and_origin(replaced_origin, cluster_id, origin, is_member):
    replaced = msgspec.structs.replace(REPLACED, log=LogSummary(replaced_origin))
    assert replaced.has_member(cluster_id=cluster_id, origin=origin) is is_member


WRAPPED_PUT = commands.as_user("root", commands.WITH_ID + bytes(20) + PUT)


@pytest.mark.parametrize(
    ("journal", "revision", "expected"),
    [
        pytest.param(log_with(), 1, False, id="empty"),
        pytest.param(log_with(*SHARED), 4, False, id="equal"),
        pytest.param(log_with(*SHARED[:2]), 2, False, id="behind"),
        pytest.param(log_with(*SHARED, first_index=4), 4, False, id="equal and compacted"),
        pytest.param(log_with(*SHARED, (3, WRITER, PUBLISH)), 4, False, id="only restarted"),
        pytest.param(log_with(*SHARED, (2, WRITER, PUT)), 4, True, id="write that is not applied"),
        pytest.param(log_with(*SHARED, (2, WRITER, WRAPPED_PUT)), 4, True, id="write with user and id"),
        pytest.param(log_with(*SHARED, (2, WRITER, commands.AUTH)), 4, True, id="new user"),
        pytest.param(log_with(*SHARED, (2, WRITER, commands.LEASE_GRANT)), 4, True, id="new lease"),
        pytest.param(log_with(*SHARED, (2, WRITER, commands.LEASE_REVOKE)), 4, True, id="revoked lease"),
        pytest.param(log_with(*SHARED, (2, WRITER, commands.DELETE_RANGE)), 4, True, id="deletion"),
        pytest.param(log_with(*SHARED, (2, WRITER, commands.TXN)), 4, True, id="transaction"),
        pytest.param(log_with(*SHARED[:3], (3, WRITER, PUT)), 4, True, id="other write with the same revision"),
        pytest.param(log_with(*SHARED, *[(2, WRITER, PUBLISH)] * 3, first_index=7), 5, True, id="write in snapshot"),
        pytest.param(log_with(*SHARED, *[(2, WRITER, PUBLISH)] * 3, first_index=7), 4, None, id="later snapshot"),
        pytest.param(log_with(*SHARED, (2, WRITER, PUBLISH), first_index=5), 4, False, id="compacted up to the end"),
        pytest.param(log_with((1, STRANGER, PUT)), 2, True, id="founded again"),
        pytest.param(log_with((1, STRANGER, PUT)), 1, True, id="founded again, with a write that is not applied"),
        pytest.param(log_with((1, STRANGER, PUBLISH)), 2, None, id="founded again, without a write in the log"),
        pytest.param(log_with((1, STRANGER, PUBLISH)), 1, False, id="founded again and unused"),
        pytest.param(log_with(*[(1, STRANGER, PUT)] * 3, first_index=3), 4, None, id="unknown history"),
    ],
)
def test_member_denies_further_writes_only_with_proof(journal, revision, expected):
    assert REPLACED.lacks_writes(journal, revision) is expected


def test_writes_of_a_store_with_another_origin_cannot_be_compared():
    restored = msgspec.structs.replace(REPLACED, log=msgspec.structs.replace(REPLACED.log, origin_digest="abc"))
    assert restored.lacks_writes(log_with(*SHARED), 4) is None


def test_origin_names_the_latest_predecessors_and_fits_into_a_handshake():
    largest = (1 << 64) - 1
    log = LogSummary("d" * 32, largest, largest, (1 << 30, 1 << 40))
    chain = [Predecessor(largest - number, largest, 1 << 40, log) for number in range(9)]
    origin = encode_origin("d" * 32, chain)
    assert predecessors_in(origin) == chain[:3]
    assert len(encode(PeerHandshake(7, f"{'t' * 64}\0{origin}", "s" * 253, "r" * 253))) <= 1024


@pytest.mark.parametrize("origin", ["", "abc", "abc.", "abc.é", "abc.kQE=", "abc.a"])
def test_origin_without_readable_predecessors_names_none(origin):
    assert predecessors_in(origin) == []


def test_write_counts_among_the_other_commands_of_its_batch():
    journal = log_with(*SHARED)
    journal.add(encode_batch(CommandBatch("a", WRITER, 6, [PUBLISH, PUT])), 6, 2)
    assert REPLACED.lacks_writes(journal, 4) is True


def test_last_writer_proves_a_common_history_if_the_start_of_the_log_is_gone():
    compacted = log_with(*SHARED, first_index=4)
    replaced = msgspec.structs.replace(REPLACED, log=summarize_log(compacted))
    assert replaced.lacks_writes(compacted, 4) is False


def test_store_without_predecessors_has_the_origin_of_earlier_releases():
    assert encode_origin("digest", []) == "digest"
