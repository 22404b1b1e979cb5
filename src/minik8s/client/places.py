"""A place among a limited number, which slow work gives up. For the workers of controllers, and the scheduler.

Slow work waits, as for a webhook, and so costs nothing. `in_flight` protects an API server that is slow itself.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager


class Place:
    """One acquisition of a semaphore, which is released at most once."""

    def __init__(self, vacancies: asyncio.Semaphore) -> None:
        self.is_held = True
        self._vacancies = vacancies

    def give_up(self) -> None:
        """Let other work have the place."""
        if self.is_held:
            self.is_held = False
            self._vacancies.release()

    @contextmanager
    def given_up_after(self, delay_s: float | None) -> Iterator[None]:
        """Give up the place if the block takes longer than `delay_s`; None: never."""
        timer = None if delay_s is None else asyncio.get_running_loop().call_later(delay_s, self.give_up)
        try:
            yield
        finally:
            if timer:
                timer.cancel()
