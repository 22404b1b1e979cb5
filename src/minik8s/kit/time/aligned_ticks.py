"""Common times for periodic work, so that an idle machine wakes up less often."""

_SHORTEST = 0.1


def seconds_until_next_tick(now_s: float, period_s: float) -> float:
    """Returns how long to wait until the next multiple of `period_s`, but at least a tenth of the period.

    `now_s` is the monotonic time, which all processes of a machine share. So work with the same period happens at the
    same moment in all of them, and one wake-up of a process answers several peers.
    """
    wait_s = period_s - now_s % period_s
    return wait_s if wait_s >= _SHORTEST * period_s else wait_s + period_s
