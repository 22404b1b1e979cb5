"""A history of keys with streams that watch it, without a server."""

from minik8s.store import protobuf_encoding
from minik8s.store.services.watch import WatchHub
from minik8s.store.services.watch_stream import WatchStream
from minik8s.store.state.mvcc import Mvcc
from minik8s.wire.etcd import rpc_pb2 as rpc


class WatchedHistory:
    """A history, its hub, and one stream, read without waiting."""

    def __init__(self, fragment_bytes: int = 1 << 20) -> None:
        self.mvcc = Mvcc()
        self.hub = WatchHub(self.mvcc)
        self.stream = self.open(fragment_bytes)

    def open(self, fragment_bytes: int = 1 << 20) -> WatchStream:
        header = lambda revision: protobuf_encoding.message_field(1, protobuf_encoding.integer_field(3, revision))  # noqa: E731
        return WatchStream(self.hub, header, fragment_bytes=fragment_bytes)

    def put(self, *keys: str, value: str = "v") -> None:
        """All keys in one revision."""
        for key in keys:
            self.mvcc.put(key.encode(), value.encode(), 0)
        self.commit()

    def delete(self, key: str) -> None:
        self.mvcc.delete(key.encode())
        self.commit()

    def commit(self) -> None:
        assert self.mvcc.commit()
        self.hub.revision_committed(self.mvcc.revision)

    def watch(self, key: str = "a", end: str = "", stream: WatchStream | None = None, **options) -> None:
        request = rpc.WatchCreateRequest(key=key.encode(), range_end=end.encode(), **options)
        (stream or self.stream).create_watcher(request)

    def take(self, stream: WatchStream | None = None) -> list[rpc.WatchResponse]:
        return [rpc.WatchResponse.FromString(bytes(response)) for response in (stream or self.stream).take_responses()]


def events(responses) -> list[tuple[str, str, int]]:
    return [
        ("delete" if event.type else "put", event.kv.key.decode(), event.kv.mod_revision)
        for response in responses
        for event in response.events
    ]
