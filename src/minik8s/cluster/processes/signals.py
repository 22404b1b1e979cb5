"""Waits for signals with a timeout, for the supervisor."""

import signal
from collections.abc import Iterable

_SHORTEST_S = 1e-4  # A timer of 0 never expires.


def next_signal(signals: Iterable[signal.Signals], timeout_s: float) -> signal.Signals | None:
    """Wait for one of the signals, which must be blocked. Returns None after the timeout, and rarely earlier.

    The process must have one thread, and no other use for SIGALRM, which stays blocked. `signal.sigtimedwait` is not
    used: if the process was stopped beyond the timeout, it returns uninitialized memory as the signal.
    """
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM})
    signal.setitimer(signal.ITIMER_REAL, max(timeout_s, _SHORTEST_S))
    number = signal.sigwait({*signals, signal.SIGALRM})
    signal.setitimer(signal.ITIMER_REAL, 0)
    return None if number == signal.SIGALRM else signal.Signals(number)
