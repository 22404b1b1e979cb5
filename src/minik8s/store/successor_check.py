"""Stops a member whose store was replaced by a forced one, and keeps it from starting again.

    DIR/wal/REPLACED    one frame, as in the log, with the word of the peer that has told the member

The file holds what the member has heard, and not the verdict. So it does not stop a member without data that is then
added to the new store, and started with other flags.
"""

import os
from pathlib import Path

import msgspec

from minik8s.kit.process import format_versions
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.store.predecessors import predecessors_in
from minik8s.store.raft.frames import decode_frame_at, encode_frame, sync_directory
from minik8s.store.raft.journal import Journal

log = get_logger(__name__)

FORMAT = 1
"""The version of the file's format. It is stored as the number of the frame."""


class StoreReplaced(StartError):
    """This member's store was replaced by a forced one. It stops, as its writes would never reach that store."""

    def __init__(self, name: str, data_dir: Path, *, peer_address: str, has_more_writes: bool | None) -> None:
        writes = {
            True: "has writes that the new store lacks",
            None: "may have writes that the new store lacks",
            False: "has no writes that the new store lacks",
        }[has_more_writes]
        super().__init__(
            f"the store of {name} was replaced: its peer at {peer_address} belongs to one that was started with "
            f"--force-new-cluster. {data_dir} is kept, and {writes}. To use this member again, add it to the new "
            "store, and start it with an empty data directory. If that store lists it already, run: minik8s store "
            "member repair NAME. To read its keys, start a copy of the directory with --force-new-cluster at other "
            "addresses. To go on with the old store instead, stop all members of the new one for good, and delete "
            f"{record_path(data_dir)}"
        )


class _PeerOrigin(msgspec.Struct, frozen=True):
    """The origin of the store that runs at the address of a peer."""

    address: str
    origin: str


class SuccessorCheck:
    """Remembers the origins of a member's peers, and compares their predecessors with the member's own store.

    A member that joins learns its cluster id late, so an origin can come to concern it after it was heard.
    """

    def __init__(self, name: str, data_dir: Path) -> None:
        """Raises DataFormatTooNewError."""
        self._name = name
        self._data_dir = data_dir
        self._recorded = _read_record(record_path(data_dir))
        self._heard: dict[str, _PeerOrigin] = {}  # by address

    def on_peer_origin(self, address: str, origin: str) -> None:
        self._heard[address] = _PeerOrigin(address, origin)

    def raise_if_replaced(self, journal: Journal, *, cluster_id: int, revision: int) -> None:
        """Raise StoreReplaced if a peer has named this member's store as a predecessor. It then blocks for one sync."""
        for peer in [*self._recorded, *self._heard.values()]:
            for predecessor in predecessors_in(peer.origin):
                if predecessor.has_member(cluster_id=cluster_id, origin=journal.origin):
                    self._record(peer)
                    has_more_writes = predecessor.lacks_writes(journal, revision)
                    raise StoreReplaced(
                        self._name, self._data_dir, peer_address=peer.address, has_more_writes=has_more_writes
                    )

    def _record(self, peer: _PeerOrigin) -> None:
        if peer in self._recorded:
            return
        path = record_path(self._data_dir)
        try:
            descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC | os.O_CREAT | os.O_TRUNC, 0o600)
            try:
                data = encode_frame(FORMAT, msgspec.json.encode(peer))
                while data:
                    data = data[os.write(descriptor, data) :]
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
            sync_directory(path.parent)
        except OSError as error:
            log.warning("cannot record that the store was replaced", file=str(path), why=error.strerror)


def record_path(data_dir: Path) -> Path:
    return data_dir / "wal" / "REPLACED"


def _read_record(path: Path) -> list[_PeerOrigin]:
    """Return the recorded origin, if any. A crash can leave a part of the file, and the peer then tells it again."""
    try:
        frame = decode_frame_at(path.read_bytes(), 0)
    except OSError:
        return []
    if frame is None:
        return []
    format_version, payload = frame
    format_versions.check_format_version(path, format_version, FORMAT)
    return [msgspec.json.decode(payload, type=_PeerOrigin)]
