"""What a client is warned of fits into the headers of its answer."""

import itertools

from minik8s.control.apiserver.request.warnings import Warnings


def warnings_for(*texts):
    warnings = Warnings()
    warnings.add(texts)
    return list(warnings)


def test_warnings_are_deduplicated_and_ordered():
    assert warnings_for("b", "a", "", "b") == ["b", "a"]


def test_warnings_within_the_limit_are_not_truncated():
    assert warnings_for("a" * 4000, "b" * 96) == ["a" * 4000, "b" * 96]


def test_warnings_are_truncated_if_their_total_is_too_long():
    assert warnings_for("a" * 4000, "b" * 97, "c" * 300) == ["a" * 256, "b" * 97, "c" * 256]


def test_warning_collection_stops_at_the_limit():
    assert len(warnings_for(*(f"{n:0300}" for n in range(100)))) == 16
    endless = (f"{n:050}" for n in itertools.count())
    assert len(warnings_for(*itertools.islice(endless, 1000))) == 82
    warnings = Warnings()
    warnings.add(endless)
    assert warnings.is_full
