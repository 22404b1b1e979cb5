"""The file format of a store backup, which etcd's Snapshot call streams and `minik8s store snapshot` reads. Pure.

    magic, then frames (length, CRC32, chunk of `StoreStateMachine.snapshot`), an empty frame, zeros, SHA-256 of all

The zeros fill the file to a multiple of 512 bytes, by which etcdctl recognizes that a digest follows. A damaged or
incomplete file raises BackupUnreadable with the place of the damage.

Format 2 is only for a backup that no quorum has confirmed. Its first frame is an UnconfirmedState, in JSON.
"""

import hashlib
import struct
import zlib
from collections.abc import Iterator
from functools import partial
from typing import BinaryIO, NamedTuple

import msgspec

from minik8s.kit.process import backup_formats, format_versions
from minik8s.store.state.sessions import SessionTable
from minik8s.store.state.snapshot import SnapshotUnreadable, encode_detached_state
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.store.steps import frame_in_pieces

FORMAT = 2
_NAME = backup_formats.STORE_SNAPSHOT_MAGIC
_MAGIC = _NAME + b"1\n"
_UNCONFIRMED_MAGIC = _NAME + b"2\n"
_FRAME = struct.Struct(">II")  # the length and the CRC32 of the chunk that follows
_READ_BYTES = 1 << 20
_PIECE_BYTES = 512 << 10
_DIGEST_BYTES = 32
_BLOCK_BYTES = 512


class BackupUnreadable(ValueError):
    """The file is damaged, incomplete, or not a backup of minik8s."""

    def __init__(self, offset: int, why: str) -> None:
        super().__init__(f"corrupt at byte {offset}: {why}")
        self.offset = offset


class OtherFileFormat(BackupUnreadable):
    """The file has another known format, so nothing suggests that it is damaged."""

    def __init__(self, explanation: str) -> None:
        ValueError.__init__(self, f"this is {explanation}")
        self.offset = 0


class UnconfirmedState(msgspec.Struct, frozen=True):
    """Marks the backup of a member that could not confirm with a quorum that it had applied all acknowledged writes."""

    member: str
    unapplied_entries: int  # in its own log. Other members may have further ones.

    def __str__(self) -> str:
        entries = {0: "no entries", 1: "1 entry"}.get(self.unapplied_entries, f"{self.unapplied_entries} entries")
        return (
            f"the snapshot may lack acknowledged writes, because no quorum confirmed that the member {self.member} "
            f"was up to date. Its log had {entries} that the snapshot leaves out, and other members may have had "
            "more. If the store still has a quorum, save another snapshot. Otherwise, if a member's data directory "
            "is intact, continue from it with --force-new-cluster, which keeps its whole log: see docs/backup.md"
        )


class StoreBackup(NamedTuple):
    """The content of a backup."""

    machine: StoreStateMachine
    unconfirmed: UnconfirmedState | None


class SnapshotSummary(NamedTuple):
    """The facts about a backup that `minik8s store snapshot status` prints."""

    hash: int  # equal for equal content
    revision: int
    keys: int
    versions: int
    size_bytes: int


def encode_backup(machine: StoreStateMachine, unconfirmed: UnconfirmedState | None = None) -> Iterator[bytes]:
    """Yield the backup of the state at the first `next`, in pieces of at most 512 KiB. The last piece is the digest.

    Each piece takes a short time, and may be empty.
    """
    detach_steps, chunks = encode_detached_state(machine)
    # The reader may stall at any piece that has data, so the snapshot is detached from the live state first.
    for _ in detach_steps:
        yield b""
    digest = hashlib.sha256()
    for data in _encode_chunks_as_frames(chunks, unconfirmed):
        digest.update(data)
        for start in range(0, max(len(data), 1), _PIECE_BYTES):  # Empty data is one empty piece.
            yield data[start : start + _PIECE_BYTES]
    yield digest.digest()


def read(file: BinaryIO) -> StoreStateMachine:
    """Read the state in a backup. Raises BackupUnreadable, DataFormatTooNewError, OSError."""
    return read_backup(file).machine


def read_backup(file: BinaryIO) -> StoreBackup:
    """Read the state in a backup, and whether it may lack writes. Raises the same errors as `read`."""
    reader = _BackupReader(file)
    unconfirmed = reader.read_head()
    machine = StoreStateMachine()
    try:
        machine.restore(reader.read_chunks())
    except SnapshotUnreadable as error:
        raise BackupUnreadable(reader.offset, str(error)) from error
    return StoreBackup(machine, unconfirmed)


def read_unconfirmed_state(file: BinaryIO) -> UnconfirmedState | None:
    """Read only whether a backup may lack writes. Raises the same errors as `read`."""
    return _BackupReader(file).read_head()


def clear_old_cluster_identity(machine: StoreStateMachine, *, skipped_revisions: int = 0) -> None:
    """Remove the data of the old cluster from a restored state: members, id, alarms, sessions, and the age of leases.

    `skipped_revisions` is added to the revision. Clients that watch from an earlier revision then get the error that it
    is compacted.
    """
    machine.members = {}
    machine.cluster_id = 0
    machine.sessions = SessionTable()  # The new store may lack writes that the sessions made after the backup.
    machine.alarms.raised.clear()  # The new members check their states and their free space themselves.
    machine.space.leases.term = 0
    machine.space.leases.forget_checkpoints()
    if skipped_revisions:
        machine.space.mvcc.skip_revisions(skipped_revisions)


def snapshot_summary(machine: StoreStateMachine, size_bytes: int) -> SnapshotSummary:
    mvcc = machine.space.mvcc
    crc, _ = mvcc.hash_kv()
    return SnapshotSummary(
        hash=crc, revision=mvcc.revision, keys=mvcc.key_count, versions=mvcc.version_count, size_bytes=size_bytes
    )


def _encode_chunks_as_frames(chunks: Iterator[bytes], unconfirmed: UnconfirmedState | None) -> Iterator[bytes]:
    head = _MAGIC
    if unconfirmed:
        mark = msgspec.json.encode(unconfirmed)
        head = _UNCONFIRMED_MAGIC + _FRAME.pack(len(mark), zlib.crc32(mark)) + mark
    yield head
    size_bytes = len(head)
    for chunk in chunks:
        size_bytes += _FRAME.size + len(chunk)
        yield from frame_in_pieces(chunk, partial(_FRAME.pack, len(chunk)))
    end = _FRAME.pack(0, 0)
    padding = bytes(-(size_bytes + len(end)) % _BLOCK_BYTES)
    yield end + padding


class _BackupReader:
    """Reads and checks the frames of a backup file, and knows its position in the file."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._digest = hashlib.sha256()
        self.offset = 0

    def read_head(self) -> UnconfirmedState | None:
        """Read all that comes before the state."""
        if self._read_magic() == _MAGIC:
            return None
        start = self.offset
        try:
            return msgspec.json.decode(self._read_frame(), type=UnconfirmedState)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise BackupUnreadable(start, "its first frame does not fit its format") from error

    def read_chunks(self) -> Iterator[bytes]:
        """Yield the chunks of the state, which follow the head."""
        while True:
            start = self.offset
            chunk = self._read_frame()
            if not chunk:
                break
            yield chunk
        self._check_end(last_frame_offset=start)

    def _read_frame(self) -> bytes:
        start = self.offset
        length, crc = _FRAME.unpack(self._read_exactly(_FRAME.size, "a frame"))
        chunk = self._read_exactly(length, "a frame's content")
        if zlib.crc32(chunk) != crc:
            raise BackupUnreadable(start, "the checksum of a frame is wrong")
        return chunk

    def _read_magic(self) -> bytes:
        magic = self._read_exactly(len(_MAGIC), "a header")
        number = magic.removeprefix(_NAME).rstrip(b"\n")
        if magic.startswith(_NAME) and number.isdigit():
            format_versions.check_format_version("the backup", int(number), FORMAT)
        if magic in (_MAGIC, _UNCONFIRMED_MAGIC):
            return magic
        if not magic.startswith(_NAME) and (explanation := backup_formats.explain_format(magic)):
            raise OtherFileFormat(explanation)
        raise BackupUnreadable(0, "this is not a backup made by minik8s, or its start is damaged")

    def _check_end(self, last_frame_offset: int) -> None:
        """Check the padding and the digest, and that nothing follows them."""
        padding = self._read_exactly(-self.offset % _BLOCK_BYTES, "the padding")
        if any(padding):
            raise BackupUnreadable(last_frame_offset, "its padding is not empty")

        start = self.offset
        expected = self._digest.digest()
        if self._read_exactly(_DIGEST_BYTES, "the digest") != expected:
            raise BackupUnreadable(start, "the digest of the file is wrong")
        if self._file.read(1):
            raise BackupUnreadable(self.offset, "there is data after its end")

    def _read_exactly(self, count: int, part_name: str) -> bytes:
        # A chunk can have any size, so a damaged length may be huge. Reads in pieces allocate only what the file has.
        data = b"".join(self._file.read(min(_READ_BYTES, count - start)) for start in range(0, count, _READ_BYTES))
        if len(data) < count:
            raise BackupUnreadable(self.offset + len(data), f"the file ends within {part_name}")
        self.offset += count
        self._digest.update(data)
        return data
