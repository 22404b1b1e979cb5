"""The list of the tests that only a release runs."""

from tests.e2e.harness import ROOT
from tests.helpers.release_checks import LISTED


def test_each_listed_test_exists() -> None:
    def exists(entry: str) -> bool:
        path, _, name = entry.partition("[")[0].partition("::")
        return (ROOT / path).is_file() and (not name or f"def {name}(" in (ROOT / path).read_text())

    assert LISTED
    assert [entry for entry in LISTED if not exists(entry)] == []
