"""Finds out when each revision of the store was made, as the store does not record times. Pure.

The audit log contains the times of requests with their revisions. For other revisions, the object itself contains a
time that is not later than the write. Revisions are made in order, which limits the error to about a second.
"""

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any

_MILLISECONDS = 1000.0


def parse_time_ms(time: str) -> float:
    """Return the milliseconds since the epoch of a time in the format of the API. Raises ValueError."""
    return datetime.fromisoformat(time).timestamp() * _MILLISECONDS


def written_at_ms(document: dict[str, Any]) -> float:
    """Return the newest time that the API server, or the holder of a Lease, has put into an object; 0 without any."""
    metadata = document.get("metadata", {})
    times = [metadata.get("creationTimestamp")]
    times += [entry.get("time") for entry in metadata.get("managedFields") or []]
    if document.get("kind") == "Lease":
        times.append((document.get("spec") or {}).get("renewTime"))
    return max((time_ms for time in times if (time_ms := _try_parse_time_ms(time))), default=0.0)


def revision_times(moments: Iterable[tuple[int, float]], logged: Mapping[int, float], now_ms: float) -> Iterator[float]:
    """Yield the time of each revision.

    `moments` are the revisions in their order, each with the time in its object, and `logged` are the times of those in
    the audit log.
    """
    latest_ms = 0.0
    for revision, written_ms in moments:
        estimate_ms = min(logged.get(revision, written_ms), now_ms)
        latest_ms = max(latest_ms, estimate_ms)  # No revision is older than the one before.
        yield latest_ms


def _try_parse_time_ms(time: Any) -> float | None:
    try:
        return parse_time_ms(time) if isinstance(time, str) else None
    except ValueError:
        return None
