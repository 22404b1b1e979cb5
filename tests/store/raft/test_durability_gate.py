"""A vote or an acknowledgement is a promise, so it is sent only when the state behind it is on disk."""

from minik8s.store.raft.durability_gate import DurabilityGate
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import StaleTerm, VoteGranted


def test_each_promise_waits_for_its_own_write_and_for_earlier_promises():
    journal, sent = Journal(), []
    gate = DurabilityGate(journal, lambda peer, message: sent.append(peer))
    gate.send("nothing to write", VoteGranted(0))
    journal.setCurrentTerm(1, "a")
    gate.send("first", VoteGranted(1))
    journal.take_new_records()
    journal.setCurrentTerm(2, "a")
    gate.send("second", VoteGranted(2))
    gate.send("no promise", StaleTerm(2))
    journal.mark_durable()
    gate.release_messages()
    assert sent == ["nothing to write", "no promise", "first"]
    journal.take_new_records()
    journal.mark_durable()
    gate.send("third", VoteGranted(2))
    gate.release_messages()
    assert sent[3:] == ["second", "third"]
