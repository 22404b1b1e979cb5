"""What the store is told about the leadership of its member."""

from unittest.mock import Mock

from minik8s.store.raft.leadership import LeadershipNotifier


def test_each_term_as_leader_is_reported_once_when_its_first_entry_is_applied_and_once_when_it_ends():
    notifier, core, reports = LeadershipNotifier("L"), Mock(), []
    notifier.listeners.append(lambda *report: reports.append(report))
    core.own_term_index.return_value = 5
    for is_leader, term, applied_index, expected in [
        (False, 1, 4, []),
        (True, 2, 4, []),
        (True, 2, 5, [(True, 2)]),
        (True, 2, 6, []),
        (True, 4, 7, [(False, 4), (True, 4)]),
        (False, 5, 7, [(False, 5)]),
        (False, 6, 7, []),
    ]:
        core.is_leader.return_value = is_leader
        core.term.return_value = term
        core.applied_index.return_value = applied_index
        notifier.notify_if_changed(core)
        assert reports == expected
        reports.clear()
