"""Ids by their first characters."""

import pytest

from minik8s.node.runtime import id_prefixes
from minik8s.node.runtime.errors import CriCallError

KNOWN = {"abc1": 1, "abd2": 2, "e": 3, "ef": 4}


@pytest.mark.parametrize(("prefix", "found"), [("abc1", 1), ("abc", 1), ("abd2", 2), ("e", 3), ("ef", 4), ("f", None)])
def test_unique_id_prefix_is_resolved(prefix, found):
    assert id_prefixes.find_by_prefix("container", prefix, KNOWN) == found


@pytest.mark.parametrize(
    ("prefix", "why"), [("ab", "Multiple IDs found with provided prefix: ab"), ("", "Prefix can't be empty")]
)
def test_ambiguous_id_prefix_is_rejected_with_the_message_of_containerd(prefix, why):
    with pytest.raises(CriCallError) as caught:
        id_prefixes.find_by_prefix("container", prefix, KNOWN)
    assert caught.value.code == "UNKNOWN"
    assert caught.value.message == f'an error occurred when try to find container "{prefix}": {why}'


def test_ambiguous_prefix_in_a_list_filter_selects_nothing():
    assert [id_prefixes.expand_list_filter_id(prefix, KNOWN) for prefix in ("abc", "ab", "x", "")] == [
        "abc1",
        "ab",
        "x",
        "",
    ]
