"""Estimates how many seats a request takes: one, or more for lists and for watches that begin with a list. Pure.

As upstream, one seat stands for 100 kB of objects that are read at once, estimated from their average size.
"""

import math
from collections.abc import Mapping

from minik8s.api.request import Request
from minik8s.control.apiserver.request.options import is_true

SEATS_MAX = 100
_SEAT_BYTES = 100_000
_CACHED_BYTES_MAX = 1_000_000  # responses from the cache are sent in chunks


def needs_seat_estimate(request: Request) -> bool:
    """Whether the number of seats of a request depends on the stored objects."""
    if request.name or ("fieldSelector" in request.query and "metadata.name=" in request.query["fieldSelector"]):
        return False
    if request.verb != "watch":
        return request.verb == "list"
    return is_true(request.query, "sendInitialEvents") or request.query.get("resourceVersion", "") in ("", "0")


def estimate_seats(request: Request, *, objects: int, object_bytes: float, most: int) -> int:
    """Returns the seats of a list or watch, given the number of `objects` of its kind and their average size.

    `most` is the limit of the priority level.
    """
    query = request.query
    limit = query.get("limit", "")
    read = min(objects, int(limit)) if limit.isdecimal() and int(limit) else objects
    if _list_bypasses_watch_cache(request.verb, query):
        if "labelSelector" in query or "fieldSelector" in query:
            read = max(read, objects // 2)
        size = read * object_bytes
    else:
        size = min(read * object_bytes, _CACHED_BYTES_MAX)
    return max(1, min(math.ceil(size / _SEAT_BYTES), most or SEATS_MAX, SEATS_MAX))


def _list_bypasses_watch_cache(verb: str, query: Mapping[str, str]) -> bool:
    """Whether the list must be read from the store, because the cache does not have its revision."""
    if verb == "watch":
        return False
    if match := query.get("resourceVersionMatch"):
        return match == "Exact"
    is_old = "limit" in query and query.get("resourceVersion", "") not in ("", "0")
    return bool(query.get("continue")) or is_old
