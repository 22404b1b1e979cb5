"""The limits and timeouts of a gRPC connection."""

import msgspec


class RpcLimits(msgspec.Struct, frozen=True):
    """The limits and timeouts for one peer of a gRPC connection.

    Beyond a limit, the call is refused or the connection closed with the reason.
    """

    message_bytes_max: int = 4 << 20
    calls_max: int = 65_536
    """The number of concurrent calls."""
    server_calls_max: int = 131_072
    """The number of concurrent calls of all clients of a server together."""
    held_bytes_max: int = 256 << 20
    """The total size of incomplete requests."""
    server_held_bytes_max: int = 1 << 30
    """The same for all clients of a server together. Beyond it, a call whose large request is incomplete fails."""
    unsent_bytes_max: int = 64 << 20
    """With more unsent data, a client that requests more is disconnected."""
    window_bytes: int = 1 << 20
    """Flow control: how many bytes of one call a peer may send ahead."""
    preface_timeout_s: float = 20.0
    """How long a server waits for the HTTP/2 preface, and a client for its connection."""
    connect_timeout_max_s: float = 0.0
    """After a timeout, a client allows twice as long for its next attempt, up to this. With 0, the time stays."""
    ping_interval_min_s: float = 5.0
    """The time between a client's pings while no call is served. The third early ping ends the connection."""
    keepalive_s: float = 7200.0
    """A ping is sent after this time without data from the peer."""
    eager_keepalive_s: float = 0.0
    """If set, it replaces `keepalive_s` in a process with few connections."""
    keepalive_timeout_s: float = 20.0
    """How long the response to a ping may take."""
    running_bytes_max: int = 0
    """The total size of the unary calls in progress, beyond which a server stops reading. 0 is no limit."""
    unique_metadata: str = ""
    """The name of metadata that differs in each call, and is kept out of the cache of headers."""
