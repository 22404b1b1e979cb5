"""Estimates how many seats a request takes: one, or more for lists and for watches that begin with a list. Pure.

As upstream, one seat stands for 100 kB of objects that are read at once, estimated from their average size.
"""

import math

from minik8s.api.query import QueryOptions
from minik8s.api.request import Request

SEATS_MAX = 100
_SEAT_BYTES = 100_000
_CACHED_BYTES_MAX = 1_000_000  # responses from the cache are sent in chunks


def needs_seat_estimate(request: Request) -> bool:
    """Whether the number of seats of a request depends on the stored objects."""
    options = request.options
    if request.name or "metadata.name=" in options.fieldSelector:
        return False
    if request.verb != "watch":
        return request.verb == "list"
    return options.sendInitialEvents or options.resourceVersion in ("", "0")


def estimate_seats(request: Request, *, objects: int, object_bytes: float, most: int) -> int:
    """Returns the seats of a list or watch, given the number of `objects` of its kind and their average size.

    `most` is the limit of the priority level.
    """
    options = request.options
    read = min(objects, options.limit) if options.limit > 0 else objects
    if request.verb != "watch" and _list_bypasses_watch_cache(options):
        if options.labelSelector or options.fieldSelector:
            read = max(read, objects // 2)
        size = read * object_bytes
    else:
        size = min(read * object_bytes, _CACHED_BYTES_MAX)
    return max(1, min(math.ceil(size / _SEAT_BYTES), most or SEATS_MAX, SEATS_MAX))


def _list_bypasses_watch_cache(options: QueryOptions) -> bool:
    """Whether the list must be read from the store, because the cache does not have its revision."""
    if options.resourceVersionMatch:
        return options.resourceVersionMatch == "Exact"
    return bool(options.continue_) or (options.limit > 0 and options.resourceVersion not in ("", "0"))
