"""The limits and timeouts of a gRPC connection."""

import msgspec


class RpcLimits(msgspec.Struct, frozen=True):
    """The limits and timeouts for one peer of a gRPC connection.

    Beyond a limit, the call is refused or the connection closed with the reason.
    """

    message_bytes_max: int = 4 << 20
    calls_max: int = 65_536  # concurrent calls
    held_bytes_max: int = 256 << 20  # of incomplete requests
    unsent_bytes_max: int = 64 << 20  # with more unsent data, a client that requests more is disconnected
    window_bytes: int = 1 << 20  # flow control: the bytes of one call that a peer may send ahead
    preface_timeout_s: float = 20.0  # for the client's HTTP/2 preface; as a client: to connect
    # as a client: each attempt after one that timed out may take twice as long, up to this; 0: no longer than the first
    connect_timeout_max_s: float = 0.0
    # between a client's pings while no call is served; the third early ping ends the connection
    ping_interval_min_s: float = 5.0
    keepalive_s: float = 7200.0  # without data from the peer, then a ping is sent
    eager_keepalive_s: float = 0.0  # if set, replaces `keepalive_s` in a process with few connections
    keepalive_timeout_s: float = 20.0  # for the response to this ping
    # of the unary calls in progress; with more, a server reads no further data until some have ended. 0 is no limit
    running_bytes_max: int = 0
    unique_metadata: str = ""  # the name of metadata that differs in each call, and is kept out of the cache of headers
