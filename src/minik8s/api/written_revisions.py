"""The document in which an API server of minik8s says who has made its latest writes."""

import msgspec

RECENT_WRITES_PATH = "/debug/recent-writes"
"""With the parameter `after`, which is the `count` of an earlier response, it only has the writes since then."""


class RecordedWrite(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """A request that has changed the store."""

    revisions: str  # separated by commas
    at_s: float  # when it has ended
    user: str
    user_agent: str
    verb: str
    group: str
    version: str
    resource: str
    namespace: str
    name: str
    subresource: str


class RecordedWrites(msgspec.Struct, frozen=True):
    """The latest writes of an API server, and how many it has made since its start."""

    count: int
    writes: list[RecordedWrite]
