"""The Raft log of a member on disk: append-only files (segments) of checksummed frames.

    DIR/wal/0000000000000001.wal …   frame = length, number, CRC of the payload, CRC of these three; payload

Each frame contains a group of records, and is durable after one write (O_DSYNC). The first frame of a segment contains
the member's name and, from format 2 on, a format: `NAME\\0FORMAT`. That stays so in every format, and is read before
anything else. Format 2 is only for a member that Raft knows by an assigned name, which is then the second frame. So no
vote is ever on disk without the identity that has cast it.

Frames are numbered without gaps across segments. A frame is written only after the previous one is durable. So a crash
can damage only the last frame, by cutting it short or leaving sectors of zeros. Such a torn frame is removed. Any other
damage is not from a crash: the member refuses to start, and names the file and the offset. The functions block; disk.py
calls them in a separate thread.

A write that makes a file longer also has to sync the file's size and blocks. So such a write adds zeros, which the next
frames overwrite. The zeros are removed when the segment is closed, or after a crash, like a torn frame.

DIR/wal/END has the number of the last durable frame. No crash can remove that frame, so a log that ends before it is
damaged. The file is synced only when the log is closed, so after a power failure it may name an earlier frame. A log
without that file is accepted.
"""

import contextlib
import errno
import fcntl
import os
from pathlib import Path

import msgspec

from minik8s.kit.process import format_versions
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.store.raft.errors import LogCorrupt, LogWriteFailed
from minik8s.store.raft.frames import (
    HEAD_BYTES,
    NUMBER_OFFSET,
    decode_frame_at,
    encode_frame,
    encode_frame_number,
    payload_length,
    sync_directory,
)
from minik8s.store.raft.journal import RecoveredLogState

log = get_logger(__name__)

FORMAT = 2
_WITH_ASSIGNED_NAME = b"\x002"  # What follows the member's name in format 2: a null character and the digit.
_END_FILE = "END"
_SECTOR_BYTES = 512
_FIRST_FRAME_NUMBER = 1
_ZEROS = bytes(64 << 10)  # What a write adds after its frame when it makes the file longer.
_SMALL_FRAME_BYTES = len(_ZEROS) // 8  # Few larger frames would fit into the zeros.
_LATER_FRAMES_SEARCHED = 16  # How many of the following frame numbers are looked for after a damaged frame.


def _is_torn_write(data: bytes, offset: int) -> bool:
    """Whether the damaged frame at `offset` looks like an interrupted write: cut short, or with sectors of zeros."""
    if len(data) - offset < HEAD_BYTES:
        return True
    length = payload_length(data, offset)
    if length is not None and offset + HEAD_BYTES + length > len(data):
        return True

    # Zeros after the frame say nothing about it.
    frame_end = offset + HEAD_BYTES + (length or 0)
    first_boundary = offset + -offset % _SECTOR_BYTES  # the offset, rounded up to a whole sector
    sectors = [data[offset:first_boundary]]
    sectors += [data[start : start + _SECTOR_BYTES] for start in range(first_boundary, frame_end, _SECTOR_BYTES)]
    return any(sector and not any(sector) for sector in sectors)


def _has_later_frame(data: bytes, offset: int, number: int) -> bool:
    """Whether a valid frame follows the damaged frame `number` at `offset`."""
    for later_number in range(number + 1, number + 1 + _LATER_FRAMES_SEARCHED):
        needle = encode_frame_number(later_number)
        position = data.find(needle, offset)
        while position >= 0:
            if position - offset >= NUMBER_OFFSET and decode_frame_at(data, position - NUMBER_OFFSET):
                return True
            position = data.find(needle, position + 1)
    return False


def scan_segment(
    path: Path, data: bytes, *, expected: int | None, is_last: bool
) -> tuple[list[tuple[int, bytes]], int]:
    """Return the (number, payload) of every frame in a segment, and the offset where the valid part ends. The first
    frame must have the number `expected`; None accepts any. Raises LogCorrupt.
    """
    frames: list[tuple[int, bytes]] = []
    offset = 0
    while offset < len(data):
        frame = decode_frame_at(data, offset)
        if frame is None:
            break
        number, payload = frame
        if expected is not None and number != expected:
            raise LogCorrupt(path, offset, f"found frame {number}, expected {expected}")
        frames.append(frame)
        expected = number + 1
        offset += HEAD_BYTES + len(payload)
    if offset == len(data):
        return frames, offset

    if not is_last:
        raise LogCorrupt(path, offset, "a frame is damaged, and a later segment follows")
    if _has_later_frame(data, offset, _FIRST_FRAME_NUMBER if expected is None else expected):
        raise LogCorrupt(path, offset, "a frame is damaged, and a good one follows")
    if not _is_torn_write(data, offset):
        raise LogCorrupt(path, offset, "the last frame is whole but its checksum is wrong")
    return frames, offset


def read_owner(directory: Path) -> str | None:
    """Return the name of the member that has written a log; None if no segment says it. Takes no lock."""
    for path in sorted(directory.glob("*.wal"), reverse=True):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:  # Its member may just have dropped it.
            if first_frame := decode_frame_at(file.read(len(_ZEROS)), 0):
                _, payload = first_frame
                name, _, _ = payload.partition(b"\0")
                return name.decode(errors="replace")
    return None


class LogSegments:
    """The log files of one member, protected by a lock file.

    Without `is_synced`, data that was appended outlives the process, but not a failure of the machine.
    """

    def __init__(self, directory: Path, *, member: str, segment_bytes: int, is_synced: bool = True) -> None:
        self.directory = directory
        self._member = member.encode()
        self.assigned_name = ""
        """The name in Raft for further records, if it is not `member`. It may change only while there is no term."""
        self._assigned_name_of_segment = ""
        self._segment_bytes = segment_bytes
        self._is_synced = is_synced
        self._flags = os.O_WRONLY | os.O_CLOEXEC | (os.O_DSYNC if is_synced else 0)
        self._next_number = _FIRST_FRAME_NUMBER
        self._next_segment = 1
        self._size_bytes = 0
        """Where the frames in the newest segment end."""
        self._zeros_end = 0
        """Where the zeros after those frames end, if there are any."""
        self._last_index_by_segment: dict[int, int] = {}
        """The index of the last entry by number of the segment, oldest segment first. May be too high."""
        self._last_appended = 0
        """The number of the last frame that `append` has completed."""
        self._file: int | None = None
        self._lock: int | None = None
        self._end_file: int | None = None

    def open(self) -> RecoveredLogState:
        """Take the lock, read every segment, and remove a torn frame at the end. Raises StartError."""
        try:
            self.lock()
            state = self._recover()
            if self._is_synced:
                self._sync_directories()
            return state
        except OSError as error:
            raise StartError(f"cannot use the data directory {self.directory}: {error.strerror}") from error

    def lock(self) -> None:
        """Keep other processes out until `close`, without reading the log. Raises StartError, OSError."""
        self.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._lock = os.open(self.directory / "LOCK", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise StartError(
                f"{self.directory} is in use by another process: stop it, or use another directory"
            ) from error

    def delete_all(self) -> None:
        """Delete a log that is locked, but not open. Raises OSError."""
        for path in sorted(self.directory.glob("*.wal")):
            path.unlink()
        (self.directory / _END_FILE).unlink(missing_ok=True)
        sync_directory(self.directory)

    @property
    def is_empty(self) -> bool:
        """Whether nothing was ever appended."""
        return not any(self.directory.glob("*.wal"))

    def append(self, group: bytes, preamble: bytes, last_index: int) -> None:
        """Append a group of records, whose last entry is `last_index`. It is durable when this returns.

        If this starts a new segment, the records of `preamble` are written to it first. Raises LogWriteFailed, after
        which nothing more may be written.
        """
        try:
            is_renamed = self.assigned_name != self._assigned_name_of_segment
            if self._file is None or self._size_bytes >= self._segment_bytes or is_renamed:
                self._start_segment(preamble)
            self._write_frame(group)
            self._last_appended = self._next_number - 1
            segment = self._next_segment - 1
            self._last_index_by_segment[segment] = max(self._last_index_by_segment.get(segment, 0), last_index)
        except OSError as error:
            # After a failed fsync the kernel may have dropped the pages: a second fsync could wrongly report success.
            reason = error.strerror or errno.errorcode.get(error.errno or 0, "I/O error")
            raise LogWriteFailed(
                f"cannot write the log in {self.directory}: {reason}. This member stops; "
                f"nothing it acknowledged is lost. Make room or repair the disk, then start it again"
            ) from error

    def drop_entries_before(self, index: int) -> None:
        """Delete the oldest segments that contain no entry from `index` on; never the newest segment."""
        for segment in list(self._last_index_by_segment)[:-1]:
            if self._last_index_by_segment[segment] >= index:
                break
            # Delete the oldest first, and make each deletion durable before the next: a gap would look like damage.
            self._segment_path(segment).unlink()
            sync_directory(self.directory)
            del self._last_index_by_segment[segment]

    def close(self) -> None:
        if self._file is not None and self._zeros_end > self._size_bytes:
            with contextlib.suppress(OSError):  # The next start removes the zeros, too.
                os.ftruncate(self._file, self._size_bytes)
        self.write_end_marker()
        self._last_appended = 0
        if self._end_file is not None:
            with contextlib.suppress(OSError):
                os.fdatasync(self._end_file)
        if self._lock is not None:
            with contextlib.suppress(OSError):  # A forked child would keep the lock after the descriptor is closed.
                fcntl.flock(self._lock, fcntl.LOCK_UN)
        for descriptor in (self._file, self._end_file, self._lock):
            if descriptor is not None:
                os.close(descriptor)
        self._file = self._end_file = self._lock = None

    def write_end_marker(self) -> None:
        """Record which frame `append` has completed last, without waiting for the disk."""
        if self._is_synced and self._last_appended:
            with contextlib.suppress(OSError):  # A start ignores a file that is missing or incomplete.
                if self._end_file is None:
                    self._end_file = os.open(self.directory / _END_FILE, os.O_WRONLY | os.O_CLOEXEC | os.O_CREAT, 0o600)
                os.pwrite(self._end_file, encode_frame(self._last_appended, b""), 0)

    def _check_end_marker(self, path: Path, offset: int, last_number: int) -> None:
        """Check that the log, which ends at `offset` of `path`, has all frames that were durable. Raises LogCorrupt."""
        file = self.directory / _END_FILE
        marker = decode_frame_at(file.read_bytes(), 0) if file.exists() else None
        if marker is None:
            return
        durable_number, _ = marker
        if last_number < durable_number:
            why = f"the log had {durable_number} frames when the member stopped, and ends after {last_number}"
            raise LogCorrupt(path, offset, f"{why} (if it is the only member, delete {file} to start with those)")

    def _sync_directories(self) -> None:
        """Make the names of the segments durable, which a killed process may not have done, and for a new log those of
        the directories that lead to it."""
        sync_directory(self.directory)
        if self.is_empty:
            device = self.directory.stat().st_dev
            for parent in self.directory.resolve().parents:
                if parent.stat().st_dev == device and os.access(parent, os.R_OK | os.W_OK):
                    sync_directory(parent)

    def _require_file(self) -> int:
        assert self._file is not None
        return self._file

    def _write_frame(self, payload: bytes) -> None:
        data = encode_frame(self._next_number, payload)
        offset = self._size_bytes
        end = self._size_bytes + len(data)
        if self._is_synced and end > self._zeros_end and len(data) <= _SMALL_FRAME_BYTES:
            data += _ZEROS
            self._zeros_end = offset + len(data)
        while offset < end:
            written = os.pwrite(self._require_file(), data, offset)
            data = data[written:]
            offset += written
        self._next_number += 1
        self._size_bytes = end

    def _start_segment(self, preamble: bytes) -> None:
        if self._file is not None:
            if self._zeros_end > self._size_bytes:
                # Zeros in any segment but the last one would look like damage.
                self._truncate_segment(self._segment_path(self._next_segment - 1), self._size_bytes)
            os.close(self._file)
            self._file = None
        path = self._segment_path(self._next_segment)
        self._file = os.open(path, self._flags | os.O_CREAT | os.O_EXCL, 0o600)
        self._next_segment += 1
        self._size_bytes = self._zeros_end = 0
        self._assigned_name_of_segment = self.assigned_name
        if self.assigned_name:
            self._write_frame(self._member + _WITH_ASSIGNED_NAME)
            self._write_frame(self.assigned_name.encode())
        else:
            self._write_frame(self._member)
        self._write_frame(preamble)
        # The file name must be as durable as the data written to the file.
        if self._is_synced:
            sync_directory(self.directory)

    def _segment_path(self, segment: int) -> Path:
        return self.directory / f"{segment:016x}.wal"

    def _recover(self) -> RecoveredLogState:
        """Replay all segments, and open the last one for further frames. Raises StartError, OSError."""
        state = RecoveredLogState()
        paths = sorted(self.directory.glob("*.wal"))
        if not paths:
            self._check_end_marker(self.directory, offset=0, last_number=0)
        segment = _segment_number(paths[0]) if paths else 1
        next_number = _FIRST_FRAME_NUMBER if segment == 1 else None  # unknown if earlier segments were dropped

        for path in paths:
            if path != self._segment_path(segment):
                raise LogCorrupt(path, 0, f"segment {self._segment_path(segment).name} is missing")
            is_last = path == paths[-1]
            frames, valid_bytes = self._read_and_repair_segment(path, next_number, is_last=is_last)
            has_records = self._replay_segment(state, path, frames, valid_bytes)
            if is_last and not has_records:
                # A crash came while the segment was being created. Its name is used again.
                path.unlink()
                sync_directory(self.directory)
                break

            if frames:
                last_number, _ = frames[-1]
                next_number = last_number + 1
            self._last_index_by_segment[segment] = state.highest
            segment += 1
            if is_last:
                self._open_last_segment(path, valid_bytes)

        self._next_number = next_number or _FIRST_FRAME_NUMBER
        self._next_segment = segment
        self.assigned_name = state.assigned_name
        self._assigned_name_of_segment = state.assigned_name
        return state

    def _read_and_repair_segment(
        self, path: Path, first_number: int | None, *, is_last: bool
    ) -> tuple[list[tuple[int, bytes]], int]:
        """Return what `scan_segment` does, and cut off a torn frame or zeros at the end. Raises StartError."""
        data = path.read_bytes()
        self._check_segment_header(path, data)
        frames, valid_bytes = scan_segment(path, data, expected=first_number, is_last=is_last)
        if is_last:
            if frames:
                last_number, _ = frames[-1]
            else:
                last_number = (first_number or _FIRST_FRAME_NUMBER) - 1
            self._check_end_marker(path, valid_bytes, last_number)

        if any(data[valid_bytes:]):
            log.warning(
                "removed an incomplete frame at the end of the log",
                file=str(path),
                offset=valid_bytes,
                size_bytes=len(data) - valid_bytes,
            )
        if valid_bytes < len(data):
            self._truncate_segment(path, valid_bytes)
        return frames, valid_bytes

    def _replay_segment(
        self, state: RecoveredLogState, path: Path, frames: list[tuple[int, bytes]], valid_bytes: int
    ) -> bool:
        """Apply the records of a segment to `state`. Returns whether there are any. Raises LogCorrupt."""
        state.highest = 0
        payloads = [payload for _, payload in frames]
        # The records follow the frame with the member's name, and the one with its assigned name if there is one.
        has_assigned_name = bool(payloads) and payloads[0] != self._member
        groups = payloads[2:] if has_assigned_name else payloads[1:]
        if not groups:
            return False

        state.assigned_name = payloads[1].decode() if has_assigned_name else ""
        for group in groups:
            try:
                state.replay(group)
            except (ValueError, msgspec.DecodeError) as error:
                raise LogCorrupt(path, valid_bytes, str(error)) from error
        return True

    def _open_last_segment(self, path: Path, size_bytes: int) -> None:
        self._file = os.open(path, self._flags)
        if self._is_synced:
            # A killed process may have left a frame in the page cache, and O_DSYNC syncs only new writes.
            os.fdatasync(self._file)
        self._size_bytes = size_bytes

    def _check_segment_header(self, path: Path, data: bytes) -> None:
        """Check that a segment belongs to this member and has a supported format. Raises StartError."""
        first_frame = decode_frame_at(data, 0)
        if first_frame is None:
            return  # Damaged or torn: `scan_segment` decides which.
        _, header = first_frame
        name, _, number = header.partition(b"\0")
        if number.isdigit():
            format_versions.check_format_version(path, int(number), FORMAT)
        if header not in (self._member, self._member + _WITH_ASSIGNED_NAME):
            raise StartError(
                f"{self.directory} belongs to member {name.decode(errors='replace')!r}, "
                f"not to {self._member.decode()!r}: check --name and --data-dir"
            )

    def _truncate_segment(self, path: Path, size_bytes: int) -> None:
        descriptor = os.open(path, os.O_WRONLY)
        try:
            os.ftruncate(descriptor, size_bytes)
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def _segment_number(path: Path) -> int:
    try:
        return int(path.stem, 16)
    except ValueError as error:
        raise LogCorrupt(path, 0, "this is not the name of a log segment") from error
