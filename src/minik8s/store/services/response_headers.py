"""Encodes the header of etcd's responses. Nearly all of it is the same in each, so the parts are kept. Pure."""

from minik8s.store.protobuf_encoding import integer_field, message_field


class ResponseHeaderEncoder:
    """Encodes headers, and keeps the last one: the response to a write and its events have the same."""

    def __init__(self) -> None:
        self._ids_and_term: tuple[int, int, int] | None = None
        self._revision: int | None = None
        self._encoded_ids = b""
        self._encoded_term = b""
        self._encoded_header = b""

    def encode(self, cluster_id: int, member_id: int, revision: int, term: int) -> bytes:
        """Return the header as the first field of a response."""
        ids_and_term = (cluster_id, member_id, term)
        if ids_and_term != self._ids_and_term:
            self._ids_and_term = ids_and_term
            self._revision = None
            self._encoded_ids = integer_field(1, cluster_id) + integer_field(2, member_id)
            self._encoded_term = integer_field(4, term)
        if revision != self._revision:
            self._revision = revision
            self._encoded_header = message_field(1, self._encoded_ids + integer_field(3, revision) + self._encoded_term)
        return self._encoded_header
