"""How long a container that ends again and again has to wait."""

import pytest

from minik8s.node.kubelet.lifecycle.crash_loop import (
    CrashLoopBackOffState,
    CrashLoopPolicy,
    back_off_after_restart,
    restart_allowed_at_s,
)


def test_crash_loop_backoff_doubles_up_to_the_maximum_and_resets_after_a_long_run():
    policy = CrashLoopPolicy(first_s=10, max_s=300)
    loop, now_s, delays = None, 0.0, []
    for _ in range(8):
        restart_s = restart_allowed_at_s(loop, now_s, policy)
        delays.append(restart_s - now_s)
        loop = back_off_after_restart(loop, now_s, restart_s, policy)
        now_s = restart_s + 1
    assert delays == [0, 10, 20, 40, 80, 160, 300, 300]
    assert restart_allowed_at_s(loop, now_s + 601, policy) == now_s + 601


@pytest.mark.parametrize(("ran_s", "delay_s"), [(600, 160), (601, 10)])
def test_back_off_starts_over_after_a_run_of_more_than_twice_the_longest_delay(ran_s, delay_s):
    loop = CrashLoopBackOffState(delay_s=80, restarted_at_s=0)
    assert back_off_after_restart(loop, ran_s, ran_s, CrashLoopPolicy(first_s=10, max_s=300)).delay_s == delay_s
