"""How long a container that ends again and again has to wait."""

from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy, back_off_after_restart, restart_allowed_at_s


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
