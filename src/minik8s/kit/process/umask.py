"""The umask of processes that create files for containers, which may run as any user.

Private directories above these files keep the machine's other users out.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager

NODE_UMASK = 0o022


@contextmanager
def node_umask() -> Iterator[None]:
    """Replaces the user's umask in the whole process. Also works as a decorator."""
    previous = os.umask(NODE_UMASK)
    try:
        yield
    finally:
        os.umask(previous)
