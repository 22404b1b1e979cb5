"""Tests for periodic work at common times."""

import pytest

from minik8s.kit.time.aligned_ticks import until_tick_s


@pytest.mark.parametrize(("now_s", "wait_s"), [(10.0, 2.0), (10.5, 1.5), (11.7, 0.3), (11.9, 2.1), (11.999, 2.001)])
def test_work_happens_at_multiples_of_its_period_and_not_twice_if_a_timer_is_early(now_s: float, wait_s: float) -> None:
    assert until_tick_s(now_s, 2.0) == pytest.approx(wait_s)
