"""The limit of a process that serves many connections."""

import resource


def raise_open_files_limit(wanted: int | None = None) -> None:
    """Raises the limit of open files to the maximum, or to `wanted` if that is lower.

    The default is often 1024, and each connection needs one or two.
    """
    limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    raised_limit = min(max(limit, wanted or hard_limit), hard_limit)
    resource.setrlimit(resource.RLIMIT_NOFILE, (raised_limit, hard_limit))
