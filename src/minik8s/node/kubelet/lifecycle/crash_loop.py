"""The back-off delay before a container is restarted, shown as CrashLoopBackOff. Pure.

As upstream, the first restart is immediate, and the next ones wait 10 s, 20 s, … 5 min after the container's end. The
delay is reset when a container has run for twice the longest delay.
"""

import math

import msgspec


class CrashLoopPolicy(msgspec.Struct, frozen=True):
    """The shortest and the longest restart delay on a node."""

    first_s: float = 10.0
    max_s: float = 300.0


class CrashLoopBackOffState(msgspec.Struct, frozen=True):
    """The back-off state of one container: its next delay, its last restart, and the end before that restart."""

    delay_s: float
    restarted_at_s: float
    ended_at_s: float = math.inf

    def _has_expired(self, at_s: float, policy: CrashLoopPolicy) -> bool:
        return at_s - self.restarted_at_s > 2 * policy.max_s


def restart_allowed_at_s(
    loop: CrashLoopBackOffState | None, ended_at_s: float, policy: CrashLoopPolicy, *, is_replaced: bool = False
) -> float:
    """Returns when a container that ended at `ended_at_s` may be restarted.

    `is_replaced`: the kubelet stopped it. As upstream, it does not wait if the delay has passed since the end before.
    """
    if loop is None or loop._has_expired(ended_at_s, policy):
        return ended_at_s
    if is_replaced and ended_at_s - loop.ended_at_s >= loop.delay_s:
        return ended_at_s
    return ended_at_s + loop.delay_s


def back_off_after_restart(
    loop: CrashLoopBackOffState | None, ended_at_s: float, now_s: float, policy: CrashLoopPolicy
) -> CrashLoopBackOffState:
    """Returns the back-off state after a container was restarted."""
    if loop is None or loop._has_expired(ended_at_s, policy):
        return CrashLoopBackOffState(policy.first_s, now_s, ended_at_s)
    return CrashLoopBackOffState(min(loop.delay_s * 2, policy.max_s), now_s, ended_at_s)
