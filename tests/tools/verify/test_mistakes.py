"""A report names a call so that its reader can find it, in one short line whatever the keys and values are."""

import pytest

from minik8s.tools.verify.history import Delete, Put, Range, Txn
from minik8s.tools.verify.mistakes import describe_call, describe_revisions, quote
from minik8s.tools.verify.run_format import ProgramCall


@pytest.mark.parametrize(
    ("request_", "text"),
    [
        (Range("a"), 'get "a"'),
        (Delete("a/", "a0"), 'delete prefix "a/"'),
        (Range("a", "c"), 'get "a" to "c"'),
        (Txn(failure=(Put("a", "1"),)), 'txn [put "a" = "1"]'),
        (Txn(success=tuple(map(Range, "abcd"))), 'txn [get "a", get "b", get "c", get "d"]'),
        (Txn(success=tuple(map(Range, "abcde"))), 'txn [get "a", get "b", get "c", get "d", …]'),
    ],
)
def test_call_is_described_by_its_request(request_, text):
    assert describe_call(ProgramCall(1, 2, request_, "ok")) == text


@pytest.mark.parametrize(("count", "text"), [(4, "revisions 1, 2, 3 and 4"), (5, "5 revisions from 1 to 5")])
def test_more_than_four_revisions_are_shown_as_a_count_and_a_range(count, text):
    assert describe_revisions(range(1, count + 1)) == text


@pytest.mark.parametrize(
    ("text", "quoted"),
    [("café", '"café"'), ("\u202eé", r'"\u202e\u00e9"'), ("x" * 60, f'"{"x" * 60}"'), ("x" * 61, f'"{"x" * 60}…"')],
)
def test_value_is_readable_short_and_harmless_to_a_terminal(text, quoted):
    assert quote(text.encode().decode("latin-1")) == quoted
