"""Tests for periodic work at common times."""

import pytest

from minik8s.kit.time.aligned_ticks import seconds_until_next_tick


@pytest.mark.parametrize(("now_s", "wait_s"), [(10.0, 2.0), (10.5, 1.5), (11.7, 0.3), (11.9, 2.1), (11.999, 2.001)])
def test_ticks_align_to_multiples_of_the_period_and_an_early_timer_does_not_tick_twice(
    now_s: float, wait_s: float
) -> None:
    assert seconds_until_next_tick(now_s, 2.0) == pytest.approx(wait_s)
