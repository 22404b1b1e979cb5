"""A walk stays within its tree, whatever happens to it."""

import inspect
import sys

from minik8s.kit.linux.tree_walk import walk_tree


def test_a_directory_that_is_replaced_by_a_link_is_not_entered(tmp_path):
    for place in ("tree/inner", "other"):
        (tmp_path / place).mkdir(parents=True)
    (tmp_path / "other/secret").touch()
    seen = []
    for entry in walk_tree(tmp_path / "tree"):
        seen.append(entry.parts)
        (tmp_path / "tree/inner").rmdir()
        (tmp_path / "tree/inner").symlink_to(tmp_path / "other")
    assert seen == [("inner",)]


def test_a_tree_may_be_deeper_than_the_stack(tmp_path):
    tmp_path.joinpath(*"d" * 100).mkdir(parents=True)
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(len(inspect.stack(0)) + 50)
    try:
        depths = [len(entry.parts) for entry in walk_tree(tmp_path)]
    finally:
        sys.setrecursionlimit(limit)
    assert depths == list(range(1, 101))
