"""The limits and timeouts of a SPDY connection."""

import msgspec


class SpdyLimits(msgspec.Struct, frozen=True):
    """What one peer may do on a SPDY connection.

    Too many streams are refused; a peer that does not read is disconnected.
    """

    streams_max: int = 512  # concurrent streams, and as many not yet accepted ones
    window_bytes: int = 128 * 1024  # unread bytes of one stream; with more, reading from the connection stops
    unsent_bytes_max: int = 1024 * 1024
    idle_s: float = 4 * 3600.0  # without any data, the connection is closed after at most twice this time
    close_timeout_s: float = 5.0  # for the peer to read the remaining data and to close
