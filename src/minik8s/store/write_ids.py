"""The ids by which the store recognizes a repeated write, as clients send them. Pure."""

from minik8s.store.errors import INVALID_WRITE_ID, EtcdError

METADATA_KEY = "minik8s-write-id"
OPEN_PATH = "/minik8s.store.Sessions/Open"
IDENTIFY_PATH = "/minik8s.store.Sessions/Identify"

_LENGTH_MAX = 39
_INT64_MAX = (1 << 63) - 1


def parse_write_id(text: str) -> tuple[int, int]:
    """Return the session and the number of `SESSION-NUMBER`. Raises EtcdError."""
    first, _, second = text.partition("-")
    if len(text) <= _LENGTH_MAX and text.isascii() and first.isdigit() and second.isdigit():
        session_id = int(first)
        number = int(second)
        if 0 < session_id <= _INT64_MAX and 0 < number <= _INT64_MAX:
            return session_id, number
    raise EtcdError(INVALID_WRITE_ID)
