"""Keys, revisions, history and compaction."""

import random
import zlib

import pytest

from minik8s.store.errors import COMPACTED, FUTURE_REVISION, EtcdError
from minik8s.store.state.key_versions import FROM_KEY, in_range
from minik8s.store.state.mvcc import Mvcc
from minik8s.store.steps import finish
from minik8s.wire.etcd import kv_pb2
from tests.store.state.machines import mvcc_from


def written(*changes: tuple[str, str | None]) -> Mvcc:
    """Each (key, value) is one revision from 2 on; the value None deletes."""
    mvcc = Mvcc()
    for key, value in changes:
        if value is None:
            mvcc.delete(key.encode())
        else:
            mvcc.put(key.encode(), value.encode(), 0)
        mvcc.commit()
    return mvcc


def values(mvcc: Mvcc, revision: int = 0) -> dict[str, str]:
    records, _ = mvcc.range(FROM_KEY, FROM_KEY, revision=revision)
    return {record.key.decode(): record.value.decode() for record in records}


def test_an_empty_store_is_at_revision_one():
    assert Mvcc().revision == 1
    assert not Mvcc().commit()


def test_key_version_and_create_revision_restart_when_the_key_is_recreated():
    mvcc = written(("a", "1"), ("a", "2"), ("a", None), ("a", "3"), ("a", "4"))
    record = mvcc.get(b"a")
    assert (record.create_revision, record.mod_revision, record.version) == (5, 6, 2)
    assert record.value == b"4"


def test_changes_of_one_commit_share_a_revision_and_keep_their_order():
    mvcc = Mvcc()
    mvcc.put(b"b", b"1", 0)
    mvcc.put(b"a", b"1", 0)
    assert mvcc.read_revision == 2
    assert mvcc.commit()
    assert [record.key for record in mvcc.changes_at(2)] == [b"b", b"a"]


def test_every_past_revision_can_be_read():
    mvcc = written(("a", "1"), ("b", "1"), ("a", "2"), ("b", None))
    assert [values(mvcc, revision) for revision in range(1, 6)] == [
        {},
        {"a": "1"},
        {"a": "1", "b": "1"},
        {"a": "2", "b": "1"},
        {"a": "2"},
    ]


@pytest.mark.parametrize(
    ("key", "end", "expected"),
    [
        (b"b", b"", [b"b"]),
        (b"x", b"", []),
        (b"a", b"c", [b"a", b"b", b"b\0"]),
        (b"b", FROM_KEY, [b"b", b"b\0", b"c"]),
        (FROM_KEY, FROM_KEY, [b"a", b"b", b"b\0", b"c"]),
        (b"c", b"a", []),
        (b"b", b"b", []),
    ],
)
def test_key_range_selects_the_matching_keys(key, end, expected):
    mvcc = written(("a", "1"), ("b", "1"), ("b\0", "1"), ("c", "1"), ("d", "1"), ("d", None), ("c", "2"))
    for revision in (0, 7):
        records, count = mvcc.range(key, end, revision=revision)
        assert [record.key for record in records] == expected
        assert count == mvcc.count(key, end, revision=revision) == len(expected)
    assert [record.key for record in mvcc.range(FROM_KEY, FROM_KEY)[0] if in_range(record.key, key, end)] == expected


def test_range_limit_truncates_the_results_but_not_the_count():
    mvcc = written(("a", "1"), ("b", "1"), ("c", "1"), ("c", "2"))
    for revision in (0, 4):
        records, count = mvcc.range(b"a", FROM_KEY, revision=revision, limit=2)
        assert ([record.key for record in records], count) == ([b"a", b"b"], 3)


def test_compaction_keeps_reads_at_and_after_the_compact_revision_unchanged():
    changes = (("a", "1"), ("b", "1"), ("a", "2"), ("b", None), ("c", "1"), ("a", "3"), ("c", None))
    for compacted in range(1, 9):
        plain, mvcc = written(*changes), written(*changes)
        mvcc.compact(compacted)
        for revision in range(compacted, 9):
            assert values(mvcc, revision) == values(plain, revision), (compacted, revision)
            assert mvcc.changes_at(revision) == plain.changes_at(revision), (
                "events from the compact revision on are kept"
            )
        for revision in range(1, compacted):
            with pytest.raises(EtcdError) as caught:
                mvcc.range(b"a", b"", revision=revision)
            assert caught.value.kind == COMPACTED


def test_compaction_drops_older_versions():
    mvcc = written(("a", "1"), ("a", "2"), ("a", None), ("b", "1"))
    mvcc.compact(4)
    assert mvcc.changes_at(4)[0].key == b"a", "a tombstone at the compact revision stays for watches that start there"
    mvcc.compact(5)
    only = written(("b", "1"))
    assert mvcc.size_bytes == only.size_bytes


@pytest.mark.parametrize(("revision", "error"), [(-1, COMPACTED), (3, COMPACTED), (2, COMPACTED), (6, FUTURE_REVISION)])
def test_compaction_rejects_already_compacted_and_future_revisions(revision, error):
    mvcc = written(("a", "1"), ("a", "2"), ("a", "3"))
    mvcc.compact(3)
    with pytest.raises(EtcdError) as caught:
        mvcc.compact(revision)
    assert caught.value.kind == error


def test_compaction_at_zero_is_allowed_once():
    mvcc = written(("a", "1"))
    with pytest.raises(EtcdError):
        mvcc.compact(-1)
    mvcc.compact(0)
    assert values(mvcc, 1) == {}
    with pytest.raises(EtcdError):
        mvcc.compact(0)


@pytest.mark.parametrize("compacted", [None, 2, 5])
def test_revision_bump_keeps_all_keys_and_compacts_earlier_revisions(compacted):
    mvcc = written(("a", "1"), ("b", "1"), ("a", "2"), ("b", None))
    if compacted:
        mvcc.compact(compacted)
    mvcc.skip_revisions(1000)
    assert (mvcc.revision, mvcc.compact_revision, values(mvcc)) == (1005, 1005, {"a": "2"})
    assert mvcc.size_bytes == len(mvcc.range(b"a", b"")[0][0].framed), "a tombstone would stay for ever"
    with pytest.raises(EtcdError) as caught:
        mvcc.resolve_revision(5)
    assert caught.value.kind == COMPACTED
    mvcc.put(b"a", b"3", 0)
    mvcc.commit()
    assert [record.mod_revision for record in mvcc.changes_at(1006)] == [1006]
    mvcc.compact(1006)
    assert values(mvcc) == {"a": "3"}


def test_equal_histories_have_equal_hashes_and_unequal_ones_do_not():
    changes = [("a", "1"), ("b", "1"), ("a", "2"), ("b", None)]
    first, second = written(*changes), written(*changes)
    assert first.hash_kv() == second.hash_kv()
    assert first.hash_kv(3) == second.hash_kv(3) != first.hash_kv(4)
    first.compact(4)
    second.compact(4)
    assert first.hash_kv() == second.hash_kv()
    assert written(("a", "1")).hash_kv() != written(("a", "2")).hash_kv()


@pytest.mark.parametrize("seed", range(5))
def test_random_histories_match_a_simple_model(seed):
    rng = random.Random(seed)
    mvcc, model = Mvcc(), [{}, {}]
    compacted = 0
    for _ in range(300):
        state = dict(model[-1])
        for key in rng.sample("abcdef", rng.choice([1, 1, 2])):
            if key in state and rng.random() < 0.4:
                del state[key]
                mvcc.delete(key.encode())
            else:
                state[key] = str(rng.random())
                mvcc.put(key.encode(), state[key].encode(), 0)
        mvcc.commit()
        model.append(state)
        if rng.random() < 0.05:
            revision = rng.randint(max(compacted, 1), mvcc.revision)
            if revision > compacted:
                mvcc.compact(revision)
                compacted = revision
    assert mvcc.revision == len(model) - 1
    for revision in range(max(compacted, 1), len(model)):
        assert values(mvcc, revision) == model[revision]
    assert mvcc.key_count == len(model[-1])


def churned(rng: random.Random, revisions: int, keys: int, changes: int) -> Mvcc:
    mvcc = Mvcc()
    for _ in range(revisions):
        for number in rng.sample(range(keys), changes):
            key = b"%04d" % number
            if mvcc.get(key) and rng.random() < 0.4:
                mvcc.delete(key)
            else:
                mvcc.put(key, b"v", 0)
        mvcc.commit()
    return mvcc


@pytest.mark.parametrize("end", [FROM_KEY, b"0040"])
def test_paginated_range_at_a_past_revision_counts_the_remaining_keys(end):
    rng = random.Random(1)
    mvcc = churned(rng, 150, 60, 2)
    mvcc.put(b"0030 is not committed", b"v", 0)
    for revision in range(1, mvcc.revision + 1):
        rest, _ = mvcc.range(b"0005", end, revision=revision)
        key = b"0005"
        while rest:
            assert mvcc.range(key, end, revision=revision, limit=4) == (rest[:4], len(rest))
            assert mvcc.count(key, end, revision=revision) == len(rest)
            key, rest = rest[:3][-1].key + b"\0", rest[3:]
        assert mvcc.count(b"0005", end, revision=revision) == len(mvcc.range(b"0005", end, revision=revision)[0])


@pytest.mark.parametrize("later_writes", [1, 2000])
def test_paginated_range_reads_each_key_only_a_few_times(later_writes):
    class Counting(Mvcc):
        looks = 0

        def get(self, key, revision=0):
            self.looks += 1
            return super().get(key, revision)

    mvcc = Counting()
    for number in [*range(1000), *[0] * later_writes]:
        mvcc.put(b"%04d" % number, b"v", 0)
        mvcc.commit()
    mvcc.looks = 0
    for first in range(0, 1000, 10):
        assert mvcc.range(b"%04d" % first, FROM_KEY, revision=1001, limit=11)[1] == 1000 - first
    assert mvcc.looks < 4000


@pytest.mark.parametrize(("revisions", "changes"), [(1500, 4), (3, 2500)])
def test_incremental_compaction_does_not_affect_reads_snapshots_or_hashes(revisions, changes):
    swept, unswept = (churned(random.Random(2), revisions, 3000, changes) for _ in range(2))
    for mvcc in (swept, unswept):
        mvcc.compact(revisions)
    while swept.purge_compacted():
        pass
    assert unswept.size_bytes > swept.size_bytes
    assert values(unswept, revisions) == values(swept, revisions)
    pin = unswept.snapshot()
    restored = mvcc_from(pin, pin.older_versions())
    assert restored.hash_kv() == unswept.hash_kv() == swept.hash_kv()
    assert restored.size_bytes == unswept.size_bytes == swept.size_bytes


@pytest.mark.parametrize("count", [1, 9])
def test_deleting_few_or_most_keys_writes_the_tombstones_that_protobuf_encodes(count):
    mvcc, keys = Mvcc(), [b"%d" % number * 200 for number in range(10)]
    for key in keys:
        mvcc.put(key, b"v", 0)
    mvcc.commit()
    finish(mvcc.delete_steps(keys[:count]))
    mvcc.commit()
    tombstones = [kv_pb2.Event(kv={"key": key, "mod_revision": 3}).SerializeToString() for key in keys[:count]]
    assert [record.framed for record in mvcc.changes_at(3)] == tombstones
    assert [record.key for record in mvcc.range(b"0", b"a")[0]] == keys[count:]


def test_hidden_changes_are_not_read_or_counted_in_a_new_or_a_restored_state():
    pin = written(("a", "1")).snapshot()
    for mvcc, count in [(Mvcc(), 0), (mvcc_from(pin, []), 1)]:
        mvcc.put(b"b", b"1", 0)
        mvcc.hides_pending = True
        assert (mvcc.key_count, mvcc.get(b"b"), mvcc.get(b"a", 1)) == (count, None, None)


def test_changes_since_a_revision_end_with_the_pending_ones_unless_those_are_hidden():
    mvcc = written(("a", "1"), ("b", "1"))
    mvcc.hides_pending = True
    assert mvcc.changes_since(1) == [mvcc.changes_at(2), mvcc.changes_at(3), []]
    mvcc.put(b"c", b"1", 0)
    assert mvcc.changes_since(2) is None
    mvcc.hides_pending = False
    assert mvcc.changes_since(2) == [mvcc.changes_at(3), [mvcc.get(b"c")]]


def test_estimate_of_the_index_grows_with_the_keys_and_returns_to_zero_without_them():
    assert 0 < written(("a", "1")).index_bytes < written(("longer", "1")).index_bytes
    mvcc = written(("a", "1"), ("a", None))
    mvcc.skip_revisions(1)
    assert mvcc.index_bytes == 0


def test_version_count_and_revision_bump_finish_a_large_compaction():
    counted, bumped = Mvcc(), Mvcc()
    for mvcc in (counted, bumped):
        for _ in range(2):
            for number in range(2500):
                mvcc.put(b"%d" % number, b"", 0)
            mvcc.commit()
        mvcc.compact(3)
    assert counted.version_count == 2500
    assert bumped.size_bytes > counted.size_bytes
    bumped.put(b"0", b"", 0)
    bumped.commit()
    bumped.skip_revisions(1)
    assert not bumped.purge_compacted()


def test_hash_is_the_crc32_of_the_versions_in_the_order_of_their_keys():
    mvcc = written(("b", "1"), ("a", "1"))
    assert mvcc.hash_kv() == (zlib.crc32(mvcc.get(b"a").framed + mvcc.get(b"b").framed), 3)


def test_snapshot_with_a_version_in_the_wrong_place_is_rejected():
    mvcc = written(("a", "1"), ("b", "1"))
    mvcc.compact(3)
    pin, old, new = mvcc.snapshot(), mvcc.get(b"a"), mvcc.get(b"b")
    for older_versions in ([old, old], [new]):
        with pytest.raises(ValueError, match="among the old ones"):
            mvcc_from(pin, older_versions)
    with pytest.raises(ValueError, match="revision 2 in the batch of 3"):
        mvcc_from(pin._replace(batches=[(old,)]), [])
