"""The account claims to know only what was followed, and notices where the store contradicts itself."""

import pytest

from minik8s.tools.verify.history import Event, KeyValue
from minik8s.tools.verify.run_format import FollowedSpan, StoreSnapshot
from minik8s.tools.verify.store_account import StoreAccount

FIRST = KeyValue("a", "1", 2, 2, 1, lease=7)
SECOND = KeyValue("a", "2", 2, 5, 2)


@pytest.mark.parametrize("key", ["a", "p/1"])
@pytest.mark.parametrize(("first", "last", "is_covered"), [(3, 6, True), (2, 6, False), (3, 7, False)])
def test_key_is_known_only_during_the_span_of_its_range(key, first, last, is_covered):
    account = StoreAccount([], [], [FollowedSpan("a", "", 3, 6), FollowedSpan("p/", "p0", 3, 6)])
    assert account.covers(key, "", first, last) == is_covered
    assert not account.covers("other", "", first, last)


@pytest.mark.parametrize(
    ("key", "end", "is_empty"), [("", "", True), ("b", "b", True), ("b", "c", False), ("b", "\0", False)]
)
def test_account_without_followed_spans_covers_only_empty_ranges(key, end, is_empty):
    assert StoreAccount([], [], []).covers(key, end, 1, 2) == is_empty


@pytest.mark.parametrize(("followed_from", "is_contradicted"), [(5, True), (6, False)])
def test_snapshot_without_its_event_contradicts_the_watch_unless_the_account_has_a_hole(followed_from, is_contradicted):
    snapshots = [StoreSnapshot("a", "", 6, (SECOND,)), StoreSnapshot("a", "", 2, (FIRST,))]
    account = StoreAccount(snapshots, [], [FollowedSpan("a", "", followed_from, 6)])
    assert bool(account.contradictions) == is_contradicted
    assert (account.get("a", 3), account.get("a", 6), account.events("a", "", 1, 6)) == (FIRST, SECOND, [])


@pytest.mark.parametrize(("followed_from", "is_contradicted"), [(4, True), (5, False)])
def test_version_that_was_skipped_contradicts_the_watch_unless_the_account_begins_there(followed_from, is_contradicted):
    account = StoreAccount([], [Event("put", SECOND)], [FollowedSpan("a", "", followed_from, 6)])
    assert bool(account.contradictions) == is_contradicted


def test_event_of_two_overlapping_ranges_counts_once():
    assert StoreAccount([], [Event("put", FIRST)] * 2, []).put_count("a", "1") == 1


@pytest.mark.parametrize("has_put", [False, True])
def test_revision_with_a_put_cannot_be_a_lease_expiry(has_put):
    events = [Event("put", FIRST), Event("delete", KeyValue("a", mod_revision=3))]
    events += [Event("put", KeyValue("b", "1", 3, 3, 1))] * has_put
    assert StoreAccount([], events, []).can_be_end_of_lease(3) != has_put


def test_range_read_of_a_queue_does_not_scan_keys_of_other_revisions():
    class CountingAccount(StoreAccount):
        lookups = 0

        def get(self, key, revision):
            self.lookups += 1
            return super().get(key, revision)

    events = []
    for number in range(500):
        key, revision = f"q/{number:03}", 2 + 2 * number
        events += [
            Event("put", KeyValue(key, "job", revision, revision, 1)),
            Event("delete", KeyValue(key, "", 0, revision + 1)),
        ]
    account = CountingAccount([], events, [])
    for number in range(500):
        assert [kv.key for kv in account.select("q/", "q0", 2 + 2 * number)] == [f"q/{number:03}"]
    assert account.lookups < 20 * 500
    assert list(account.changed_revisions("q/", "q0", 10, 900)) == list(range(11, 901))
    assert list(account.deletion_revisions("q/", "q0", 10, 900)) == list(range(11, 901, 2))
