"""What a committed entry does: its commands run, or it removes this member."""

from unittest.mock import Mock, call

import pytest

from minik8s.store.raft.cluster_configuration import encode_entry
from minik8s.store.raft.entry_applier import EntryApplier
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import CommandBatch, encode_batch
from tests.store.raft.cores import config_of, configuration_of


class UpperCase:
    def apply_steps(self, command, *, is_awaited):
        yield from ()
        return command.upper()


def applier_of(journal, **knobs):
    """Return the applier of member L, and a record of its calls to the proposer and the node."""
    calls = Mock()
    hooks = {"on_applied": calls.on_applied, "on_removed": calls.on_removed}
    return EntryApplier(config_of(**knobs), journal, UpperCase(), calls, **hooks), calls


def test_batch_can_be_interrupted_between_its_commands_and_its_results_go_to_the_proposer():
    applier, calls = applier_of(Journal())
    batch = CommandBatch("L", 7, 1, [b"a", b"b", b"c"])
    entry = encode_batch(batch)
    assert len(list(applier.apply_steps(5, 2, entry))) == 2
    assert calls.mock_calls == [
        call.requeue_older_term_batches(2),
        call.is_awaited(batch),
        call.on_batch_applied(batch, [b"A", b"B", b"C"]),
        call.on_applied(5, len(entry)),
    ]


@pytest.mark.parametrize(
    ("log", "index", "join_index", "is_removed"),
    [
        pytest.param("FG", 2, 0, True, id="first member"),
        pytest.param("LF F", 2, 0, False, id="removed only later"),
        pytest.param("FG", 2, 1, False, id="not added yet"),
        pytest.param("FG F", 3, 1, False, id="still not added"),
        pytest.param("LFG FG", 3, 2, True, id="added member"),
        pytest.param("LFG FG", 3, 3, False, id="predecessor"),
        pytest.param("FG LFG", 2, 0, False, id="added again"),
    ],
)
def test_member_is_ended_only_by_its_own_removal(log, index, join_index, is_removed):
    journal = Journal()
    journal.record_join(join_index)
    journal.add(b"\1", 1, 0)
    for voters in log.split():
        journal.add(encode_entry(configuration_of(voters)), journal.last_index + 1, 1)
    applier, calls = applier_of(journal, joins=bool(join_index))
    list(applier.apply_steps(index, 1, journal.entry_at(index)[0]))
    assert calls.on_removed.called == is_removed
