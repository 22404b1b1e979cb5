"""Delays grow up to a limit, and begin anew after a success."""

import random

from minik8s.kit.data.backoff import Backoff


def test_backoff_doubles_up_to_the_maximum_and_restarts_after_reset():
    pause = Backoff(random.Random(1), first_s=1, max_s=5, jitter=0)
    assert [pause.next_delay_s() for _ in range(4)] == [1, 2, 4, 5]
    pause.attempts = 10**6
    assert pause.next_delay_s() == 5
    pause.reset()
    assert pause.next_delay_s() == 1


def test_jitter_shortens_a_delay_by_a_fraction():
    pause = Backoff(random.Random(1), first_s=1, max_s=1, jitter=0.5)
    delays = [pause.next_delay_s() for _ in range(100)]
    assert 0.5 <= min(delays) < max(delays) <= 1
