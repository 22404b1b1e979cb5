"""Shows the progress of long work in one line of a terminal. Files and pipes get nothing."""

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

_LINE_START = "\r\x1b[K"  # Returns to the start of the line and clears it.
_INTERVAL_S = 0.2


@contextmanager
def progress_line(describe: Callable[[], object]) -> Iterator[None]:
    """Prints what `describe` returns on standard error, again and again, and clears the line after the block.

    A thread does this, so the block may block. Work that ends quickly prints nothing.
    """
    if not sys.stderr.isatty():
        yield
        return
    ended = threading.Event()

    def update() -> None:
        with suppress(OSError):  # The terminal may be closed.
            while not ended.wait(_INTERVAL_S):
                # The cursor returns to the start, so that other output replaces the line.
                print(f"{_LINE_START}{describe()}\r", end="", file=sys.stderr, flush=True)
            print(_LINE_START, end="", file=sys.stderr, flush=True)

    thread = threading.Thread(target=update, name="minik8s-progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
