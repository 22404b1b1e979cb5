"""Without an audit log, a change has an author only if the managedFields prove who that was."""

import pytest

from minik8s.cluster.clients.revisions import ObjectVersion, ObjectVersionRange
from minik8s.tools.timeline.archive import join_versions
from minik8s.tools.timeline.object_versions import versions_of
from tests.tools.timeline.records import at, records, version


def entry(manager: str, second: int | None, keys: str, operation: str = "Update") -> dict:
    fields = {"f:data": {f"f:{key}": {} for key in keys}}
    time = {} if second is None else {"time": at(second)}
    return {"manager": manager, "operation": operation, "apiVersion": "v1", "fieldsV1": fields} | time


def written(revision: int, entries: list[dict]) -> ObjectVersion:
    document = {"metadata": {"managedFields": entries}}
    return version(revision, "configmaps/default/web", document, is_new=revision == 1)


def last_author(*versions: ObjectVersion) -> str | None:
    *_, last = versions_of(records(*versions))
    return last.request.agent if last.request else None


CREATED = [entry("creator", 5, "ab")]
CHANGES = {
    "removed field": (CREATED, [entry("creator", 5, "a")], None),
    "removed last fields": (CREATED, [entry("creator", 5, "")], None),
    "field taken in the same second": (CREATED, [entry("creator", 5, "a"), entry("taker", 5, "b")], "taker"),
    "scale has no time": (CREATED, [entry("scaler", None, "b"), entry("creator", 5, "a")], "scaler"),
    "own field changed": (CREATED, [entry("creator", 6, "ab")], "creator"),
    "field added in the same second": (CREATED, [entry("creator", 5, "abc")], "creator"),
    "removed by apply": ([entry("helm", 5, "ab", "Apply")], [entry("helm", 6, "a", "Apply")], "helm"),
    "merged old managers": (CREATED, [entry("ancient-changes", 5, "ab"), entry("new", 5, "c")], "new"),
    "first apply": ([], [entry("helm", 6, "c", "Apply"), entry("before-first-apply", None, "ab")], "helm"),
    "entries of a saved copy": (CREATED, [entry("creator", 2, "abc")], None),
    "entries written by a client": (CREATED, [entry("one", 6, "a"), entry("two", 7, "b")], None),
}


@pytest.mark.parametrize(("before", "after", "author"), CHANGES.values(), ids=CHANGES)
def test_author_is_the_manager_whose_entry_shows_a_write(
    before: list[dict], after: list[dict], author: str | None
) -> None:
    assert last_author(written(1, before), written(2, after)) == author


def test_first_version_after_a_compaction_has_no_author() -> None:
    assert last_author(written(9, CREATED)) is None


def test_version_after_a_gap_in_the_archive_has_no_author() -> None:
    # The creator has changed a, and somebody else may have removed b.
    compacted = ObjectVersionRange([written(9, [entry("creator", 6, "a")])], after=0, last=10, oldest=10)
    assert last_author(*join_versions([written(1, CREATED)], compacted)) is None
