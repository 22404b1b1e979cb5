"""Reaches unix sockets whose paths are longer than the 107 bytes that the address of a socket can have."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

PATH_BYTES_MAX = 107


@contextlib.contextmanager
def short_path(place: Path) -> Iterator[str]:
    """Yields a path of the file that is short enough for the address of a unix socket. Raises OSError."""
    if len(os.fsencode(place)) <= PATH_BYTES_MAX:
        yield str(place)  # The fork of a snapshot binds a listener again by its name, which must still be valid.
        return
    directory = os.open(place.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{directory}/{place.name}"
    finally:
        os.close(directory)
