"""Writes the members of a tar archive: sparse files without their holes, and plain files faster than tarfile does.

    PAX header (GNU.sparse.*), header with the size of what follows, "COUNT\\nOFFSET\\nSIZE\\n…" in whole blocks, data

This is GNU tar's sparse format 1.0. GNU tar, bsdtar and Python's tarfile can read it.
"""

import errno
import os
from collections.abc import Iterator
from pathlib import Path
from tarfile import BLOCKSIZE, PAX_FORMAT, POSIX_MAGIC, XHDTYPE, TarInfo
from typing import BinaryIO, cast

# Fields of a tar header.
_SIZE = slice(124, 136)
_CHECKSUM = slice(148, 156)
_NAME_BYTES = 100
_OCTAL_ID_MAX = 8**7 - 1
_OCTAL_SIZE_MAX = 8**11 - 1
_SMALL_FILE_BYTES = 1 << 12  # A hole is at least as large.
PIECE_BYTES = 1 << 20
END_OF_ARCHIVE = bytes(2 * BLOCKSIZE)

Extent = tuple[int, int]
"""Offset and size of data between holes, in bytes."""


class SparseFile(TarInfo):
    """The tar header of a file.

    `size` is the number of bytes in the archive. `whole_bytes` is the size including holes, or 0 if the file has none.
    """

    whole_bytes = 0

    def tobuf(self, *args: object, **options: object) -> bytes:
        """Encode the headers of the file."""
        if not self.whole_bytes:
            return super().tobuf(*args, **options)  # type: ignore[arg-type]
        size_bytes = self.size
        self.size = 0
        self.pax_headers = {
            **self.pax_headers,
            "GNU.sparse.major": "1",
            "GNU.sparse.minor": "0",
            "GNU.sparse.realsize": str(self.whole_bytes),
        }
        headers = bytearray(super().tobuf(*args, **options))  # type: ignore[arg-type]
        self.size = size_bytes
        return bytes(headers[:-BLOCKSIZE] + _with_size(headers[-BLOCKSIZE:], size_bytes))


def _with_size(header: bytearray, size_bytes: int) -> bytearray:
    """Write the stored size into a header block as a binary number, which the first byte 0x80 marks.

    Octal digits end at 8 GiB, and readers take a PAX record `size` for the size including holes.
    """
    header[_SIZE] = b"\x80" + size_bytes.to_bytes(11, "big")
    header[_CHECKSUM] = b" " * 8  # The checksum is computed with spaces in its own place.
    header[_CHECKSUM] = b"%06o\0 " % sum(header)
    return header


def write_member(output: BinaryIO, member: SparseFile, content: Path, *, keeps_holes: bool = True) -> None:
    """Write an entry, with `content` if it is a regular file. If that shrinks, zeros follow. Raises OSError."""
    if not member.isreg():
        output.write(encode_headers(member))
        return
    with open(content, "rb", buffering=0) as file:  # noqa: PTH123 (Path takes twice as long)
        member.size = os.fstat(file.fileno()).st_size
        extents = [(0, member.size)]
        if keeps_holes and member.size > _SMALL_FILE_BYTES:
            extents = data_extents(file, member.size)
        data_bytes = sum(size for _, size in extents)
        table = b""
        if data_bytes < member.size:
            # The last entry tells GNU tar the file's size if the file ends with a hole.
            table = _encode_extent_table([*extents, (member.size, 0)])
            member.whole_bytes = member.size
            member.size = len(table) + data_bytes
        output.write(encode_headers(member))
        output.writelines(_sparse_content_chunks(table, file, extents))
        output.write(bytes(-member.size % BLOCKSIZE))


def encode_headers(member: SparseFile) -> bytes:
    """Return the headers of an entry. Those of plain files and directories bypass tarfile, which is slow."""
    is_plain = (member.isreg() or member.isdir()) and not member.whole_bytes and not member.pax_headers
    fits = max(member.uid, member.gid) <= _OCTAL_ID_MAX and member.size <= _OCTAL_SIZE_MAX
    if not is_plain or not fits or not member.name.isascii():
        return member.tobuf(PAX_FORMAT, "utf-8", "surrogateescape")
    name = member.name.encode()
    records = _pax_record(b"mtime=%r" % member.mtime)
    if len(name) > _NAME_BYTES:
        records += _pax_record(b"path=" + name)
    return b"".join(
        (
            _header_block(b"././@PaxHeader", XHDTYPE, len(records)),
            records,
            bytes(-len(records) % BLOCKSIZE),
            _header_block(name[:_NAME_BYTES], member.type, member.size, (member.mode, member.uid, member.gid)),
        )
    )


def _pax_record(text: bytes) -> bytes:
    """A record begins with its length, whose digits count, too."""
    length = len(text) + 2
    return b"%d %s\n" % (length + len(str(length + len(str(length)))), text)


def _header_block(name: bytes, kind: bytes, size_bytes: int, mode_and_owner: tuple[int, int, int] = (0, 0, 0)) -> bytes:
    before = name.ljust(_NAME_BYTES, b"\0") + b"%07o\0%07o\0%07o\0%011o\0%011o\0" % (*mode_and_owner, size_bytes, 0)
    after = kind + bytes(_NAME_BYTES) + POSIX_MAGIC
    checksum = sum(before) + sum(b" " * 8) + sum(kind + POSIX_MAGIC)
    return (before + b"%06o\0 " % checksum + after).ljust(BLOCKSIZE, b"\0")


def _encode_extent_table(extents: list[Extent]) -> bytes:
    entries = "".join(f"{offset}\n{size}\n" for offset, size in extents)
    table = f"{len(extents)}\n{entries}".encode()
    padding = bytes(-len(table) % BLOCKSIZE)
    return table + padding


def stored_bytes(member: TarInfo) -> int:
    """Return the size of a file that was read from an archive, without its holes."""
    extents = cast(list[Extent] | None, member.sparse)
    return member.size if extents is None else sum(size for _, size in extents)


def data_extents(file: BinaryIO, size_bytes: int) -> list[Extent]:
    """Return the extents with data in the first `size_bytes` of a file. Raises OSError."""
    extents = []
    end = 0
    while end < size_bytes:
        try:
            start = os.lseek(file.fileno(), end, os.SEEK_DATA)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            break  # The rest is a hole.
        end = min(os.lseek(file.fileno(), start, os.SEEK_HOLE), size_bytes)
        if start < end:
            extents.append((start, end - start))
    return extents


def _sparse_content_chunks(table: bytes, file: BinaryIO, extents: list[Extent]) -> Iterator[bytes]:
    if table:
        yield table
    for offset, size in extents:
        end = offset + size
        while offset < end:
            count = min(PIECE_BYTES, end - offset)
            piece = os.pread(file.fileno(), count, offset) or bytes(count)
            offset += len(piece)
            yield piece
