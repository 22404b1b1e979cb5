"""Mechanical bugs change one thing, in the place that they name."""

import pytest

from tests.mutants.catalog import SOURCE
from tests.mutants.mechanical import PARTS, changed_lines, draw_mutants, mutations


@pytest.mark.parametrize(
    ("line", "bugs"),
    [
        ("return a < b", ["return (a <= b)"]),
        ("return a and not b", ["return (not b)", "return (a)", "return a and bool(b)"]),
        ("return 'ä', a - 1", ["return 'ä', (a + 1)", "return 'ä', a - 2"]),
        ("self.is_done = True", ["pass", "self.is_done = False"]),
        ("log.info('%d', a + 1)", []),
    ],
)
def test_bugs_of_a_line(line, bugs):
    assert [new.strip() for _, _, new in mutations(f"LIMIT = 1\ndef f():\n    {line}\n")] == bugs


def test_repeated_line_is_identified_by_the_lines_before_it():
    *_, last = mutations("def f():\n    sync()\ndef g():\n    sync()\n")
    assert last == (4, "def g():\n    sync()\n", "def g():\n    pass\n")


def test_changed_lines_are_those_of_the_new_file():
    diff = "--- a\n+++ b/src/minik8s/a.py\n@@ -1 +1 @@\n@@ -5,0 +6,2 @@\n@@ -9,2 +10,0 @@\n"
    assert changed_lines(diff) == {("a.py", 1), ("a.py", 6), ("a.py", 7)}


def test_bugs_are_drawn_only_in_the_given_lines():
    file = "control/scheduler/queue.py"
    drawn = draw_mutants(5, 1, ["scheduler"], {(file, line) for line in range(1000)})
    assert [list(mutant.mutated_files()) for mutant in drawn] == [[file]] * 5


def test_changed_lines_outside_the_core_get_bugs_unless_they_are_generated():
    files = ["kit/process/umask.py", "wire/pool.py", "api/field_facts.txt"]
    drawn = draw_mutants(1000, 1, [], {(file, line) for file in files for line in range(1000)})
    assert {mutant.edits[0].file for mutant in drawn} == {"kit/process/umask.py"}
    assert drawn[0].checks[0].startswith("tests/kit/process")


@pytest.mark.parametrize("part", PARTS)
def test_files_of_a_part_exist(part):
    assert all(any(SOURCE.glob(pattern)) for pattern in PARTS[part])
