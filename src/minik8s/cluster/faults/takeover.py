"""Measures how long it takes until another process holds the Lease of a leader that has a fault. Used by `outage`."""

import threading
from collections.abc import Callable

from minik8s.cluster.clients.lease_holders import LeaseHolder
from minik8s.kit.time.clock import MachineClock

_POLL_INTERVAL_S = 0.05


class TakeoverProbe:
    """Reads a Lease in a thread, until it has a new holder or the fault is over."""

    def __init__(self, leader: LeaseHolder, read_holder: Callable[[], LeaseHolder | None]) -> None:
        self._leader = leader
        self._read_holder = read_holder
        self._holder: LeaseHolder | None = leader
        self._after_s: float | None = None
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True, name="minik8s-takeover")

    def __str__(self) -> str:
        if self._after_s is not None:
            is_restarted = str(self._holder) == str(self._leader)
            return f"{'the restarted ' if is_restarted else ''}{self._holder} took over after {self._after_s:.2f} s"
        if self._holder == self._leader:
            return f"{self._leader} still holds its Lease"
        return "no instance has taken over yet"

    def begin(self) -> None:
        """Start to measure. Call it when the fault takes effect."""
        self._thread.start()

    def wait(self, patience_s: float) -> tuple[str, float] | None:
        """Return the successor and the seconds until it took over; None if there is none in time."""
        if self._thread.ident:
            self._thread.join(patience_s)
        return None if self._after_s is None else (str(self._holder), self._after_s)

    def has_happened_within(self, duration_s: float) -> bool:
        """Whether another process has taken over at most that long after the fault."""
        return self._after_s is not None and self._after_s <= duration_s

    def end(self) -> None:
        """Stop measuring."""
        self._is_over.set()
        if self._thread.ident:
            self._thread.join()

    def _run(self) -> None:
        clock = MachineClock()
        started_s = clock.monotonic_s()
        while not self._is_over.wait(_POLL_INTERVAL_S):
            holder = self._holder = self._read_holder()
            if holder and holder.identity not in ("", self._leader.identity):
                self._after_s = clock.monotonic_s() - started_s
                return
