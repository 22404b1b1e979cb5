"""Caches encoded watch events for tables, metadata-only objects and protobuf, which several clients may request.

Used by `content_negotiation`. Whole objects in JSON are not cached, as copying them is cheaper than a lookup.
Limits: 64 events and 4 MB; the oldest go first.
"""

from collections.abc import Callable, Hashable

from minik8s.api.request import WatchEvent
from minik8s.kit.data.bounded_cache import SizeLimitedCache

_LINES_MAX = 64
_BYTES_MAX = 4 * 1024 * 1024


class WatchEventCache:
    """The most recently encoded watch events, by event and response format."""

    def __init__(self) -> None:
        # The key is the id() of the event. The event is kept in the value, so that no other object gets the same id.
        self._lines: SizeLimitedCache[tuple[int, Hashable], tuple[WatchEvent, bytes]] = SizeLimitedCache(
            _BYTES_MAX, lambda _, entry: max(len(entry[1]), _BYTES_MAX // _LINES_MAX)
        )

    def get(self, event: WatchEvent, shape: Hashable, make: Callable[[], bytes]) -> bytes:
        """Returns the encoded line of an event in a format. Calls `make` if it is not cached."""
        key = (id(event), shape)
        _, line = self._lines.get(key) or self._lines.put(key, (event, make()))
        return line
