"""The order of a repeated variable, as the patches of kubectl 1.34.3 show it."""

import pytest

from minik8s.kubectl.unstable_sort import positions_in_sorted_order


@pytest.mark.parametrize(("names", "expected"), [("ELGOMWYSCHQMBDUT", [4, 11]), ("RTXOFHRQBVNWLJKP", [6, 0])])
def test_equal_keys_have_the_order_of_kubectl_after_a_lopsided_split(names: str, expected: list[int]):
    positions = positions_in_sorted_order(list(names))
    assert [position for position in positions if position in expected] == expected
