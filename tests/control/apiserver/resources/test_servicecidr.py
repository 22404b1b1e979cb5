"""ServiceCIDRs: ranges that may join one that stays."""

import pytest

from tests.control.apiserver.resources.kinds import META, places, update_faults


@pytest.mark.parametrize(
    ("cidrs", "expected"),
    [
        (["10.0.0.0/24"], []),
        (["10.0.0.0/24", "fd00::/64"], []),
        (["10.0.1.0/24"], ["spec.cidrs[0]"]),
        (["10.0.0.0/24", "10.0.1.0/24"], ["spec.cidrs"]),
        (["fd00::/64", "10.0.0.0/24"], ["spec.cidrs[0]"]),
    ],
)
def test_cidrs_are_immutable_except_for_adding_the_second_ip_family(cidrs, expected):
    old, new = (META | {"spec": {"cidrs": ranges}} for ranges in (["10.0.0.0/24"], cidrs))
    assert places(update_faults("ServiceCIDR", new, old)) == expected
