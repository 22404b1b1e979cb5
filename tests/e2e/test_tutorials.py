"""The commands of docs/tutorials print what the pages show. MINIK8S_THOROUGH=1 runs them without shortcuts.

test_awkward_machine.py follows the other pages, and that on operators with a shortcut.
"""

from pathlib import Path

import pytest

from tests.helpers import tutorials
from tests.helpers.thorough import IS_THOROUGH


@pytest.mark.long
@pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")
def test_sweep_finds_the_bug_of_the_operator_and_passes_its_correction(directory: Path) -> None:
    tutorials.follow("fix-an-operator", directory)


@pytest.mark.long
def test_rehearsal_finds_both_mistakes_of_the_chart_and_passes_their_corrections(directory: Path) -> None:
    shortcuts = {} if IS_THOROUGH else {"rehearse shop/templates": "rehearse shop/templates --runs 1"}
    tutorials.follow("rehearse-a-chart", directory, shortcuts=shortcuts, unchecked=("To repeat",) if shortcuts else ())


@pytest.mark.long
def test_verify_names_the_repeated_write_of_the_client_and_passes_its_correction(directory: Path) -> None:
    shortcuts = {} if IS_THOROUGH else {"minik8s up\n": "minik8s up --apiservers 1 --nodes 1 --engine fake\n"}
    try:
        # The number of attempts varies, and with it the words for the revisions.
        tutorials.follow("find-a-client-bug", directory, shortcuts=shortcuts, unchecked=("was applied at",))
    finally:
        tutorials.run("minik8s down --delete", directory, directory)


def test_output_may_differ_from_a_page_only_in_numbers_and_pod_names() -> None:
    shown = ["…", "web-abc-de   1/1  Running  4s", "web-abc-de   0/1  Pending  4s"]
    assert tutorials.missing_lines(shown, "NAME\nweb-x7-yz 1/1 Running 12s") == [shown[2]]
