"""The limit of a process that serves many connections."""

import resource


def raise_open_files_limit() -> None:
    """Raises the limit of open files to the maximum.

    The default is often 1024, and each connection needs one or two.
    """
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
