"""All that a sweep knows about kopf, the framework for operators in Python. Pure."""

import re

PEERING_RESOURCES = ("kopfpeerings", "clusterkopfpeerings")
"""The objects that kopf uses in place of Leases. Each running operator notes itself in their status."""
PEERINGS = tuple(f"{group}/{resource}/" for group in ("kopf.dev", "zalando.org") for resource in PEERING_RESOURCES)
"""The beginnings of their keys in the store."""
PROGRESS_FIELDS = (
    "metadata.annotations.kopf.*",
    *(f"metadata.annotations.*/{name}" for name in ("last-handled-configuration*", "kopf-managed", "touch-dummy")),
    "status.kopf",
)
"""Where kopf notes the progress of its handlers, and the last spec that they have handled. The prefix can be any."""

_RETRY = re.compile(r"will try again in (\d+)|Will retry\.")
_RETRY_S = 60.0


def announced_retry_s(line: str) -> float | None:
    """Return after which time kopf calls a failed handler again; None if a line of the log does not announce that."""
    retry = _RETRY.search(line)
    return float(retry[1] or _RETRY_S) if retry else None
