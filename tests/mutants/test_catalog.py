"""The kept bugs still fit the source."""

import re

import pytest

from tests.mutants.catalog import KEPT, Edit, Mutant, read_mutants


@pytest.mark.parametrize("mutant", list(read_mutants()), ids=lambda mutant: mutant.name)
def test_kept_bug_applies_to_the_source(mutant):
    try:
        mutant.mutated_files()
    except ValueError as error:
        pytest.fail(f"{error}: adapt the bug in tests/mutants, and run `scripts/mutants {mutant.name}`")


def test_each_excuse_in_the_rules_of_the_cluster_has_a_kept_bug_beside_it():
    rules = "".join(path.read_text() for path in (KEPT.parent / "sim/cluster").rglob("*.py"))
    named = {excuse for mutant in read_mutants() for excuse in mutant.beside}
    assert named == set(re.findall(r'\.excuses\(\s*"(.*?)"', rules))


@pytest.mark.parametrize("edit", [("a.py", "z", "y"), ("a.py", "1", "2"), ("a.py", "x", "("), ("b.py", "x", "y")])
def test_bug_that_is_absent_ambiguous_or_no_python_does_not_apply(edit, tmp_path):
    (tmp_path / "a.py").write_text("x = 1 + 1\n")
    with pytest.raises(ValueError, match=r"\.py"):
        Mutant("bug", [Edit(*edit)], []).mutated_files(tmp_path)


def test_patch_applies_wherever_its_lines_have_moved(tmp_path):
    (tmp_path / "a.py").write_text("w = 0\nx = 1\ny = 2\n")
    patch = "why\n\n--- a/src/minik8s/a.py\n+++ b/src/minik8s/a.py\n@@ -7,2 +7,2 @@\n x = 1\n-y = 2\n+y = 3\n"
    (tmp_path / "bug.patch").write_text(patch)
    [mutant] = read_mutants([tmp_path])
    assert mutant.mutated_files(tmp_path) == {"a.py": "w = 0\nx = 1\ny = 3\n"}
