"""The generated references are current."""

from pathlib import Path

import pytest

from tests.reference_pages import PAGES


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_a_reference_is_what_the_source_gives(page: Path) -> None:
    assert page.read_text().splitlines() == PAGES[page]().splitlines(), "run scripts/gen-reference"
