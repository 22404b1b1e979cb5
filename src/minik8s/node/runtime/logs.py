"""Writes container logs in the CRI format: `TIMESTAMP stdout F line`. The tag P marks a partial line.

LineSplitter is pure. LogFile appends to the file. container_output.py uses both.
"""

import os
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path

from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

LINE_BYTES_MAX = 16 * 1024  # as in containerd; longer lines are split
_SECOND_NS = 10**9


class LineSplitter:
    """Converts an output stream to log entries. Keeps an incomplete line until it is complete or `flush` is called.

    Each entry has a later time than the one before it: clients join lines with equal times.
    """

    def __init__(self, stream: str) -> None:
        self._stream = stream.encode()
        self._rest = b""
        self._last_ns = 0

    def feed(self, data: bytes, now_s: float) -> bytes:
        """Returns the log entries that `data` completes."""
        *lines, rest = (self._rest + data).split(b"\n")
        now_ns = _to_nanoseconds(now_s)
        out = [entry for line in lines for entry in self._format_line(now_ns, line, b"F")]
        while len(rest) > LINE_BYTES_MAX:
            out.append(self._format_entry(now_ns, b"P", rest[:LINE_BYTES_MAX]))
            rest = rest[LINE_BYTES_MAX:]
        self._rest = rest
        return b"".join(out)

    def flush(self, now_s: float) -> bytes:
        """Returns the rest at the end of the stream. A line without a newline becomes a partial entry."""
        rest, self._rest = self._rest, b""
        return self._format_entry(_to_nanoseconds(now_s), b"P", rest) if rest else b""

    def _format_line(self, now_ns: int, line: bytes, last_tag: bytes) -> list[bytes]:
        parts = [line[at : at + LINE_BYTES_MAX] for at in range(0, len(line), LINE_BYTES_MAX)] or [b""]
        tags = [b"P"] * (len(parts) - 1) + [last_tag]
        return [self._format_entry(now_ns, tag, part) for tag, part in zip(tags, parts, strict=True)]

    def _format_entry(self, now_ns: int, tag: bytes, text: bytes) -> bytes:
        # A larger difference means that the clock was set back.
        self._last_ns = self._last_ns + 1 if 0 <= self._last_ns - now_ns < _SECOND_NS else now_ns
        second, rest_ns = divmod(self._last_ns, _SECOND_NS)
        return b"%b.%09dZ %b %b %b\n" % (_format_seconds(second), rest_ns, self._stream, tag, text)


class LogFile:
    """The log file of a container. If the disk is full, log lines are lost, but the container continues."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._fd = -1
        self._lost = False

    def append(self, entries: bytes) -> None:
        """Writes entries directly: this takes microseconds, less than using a thread."""
        if not entries or not self._path:
            return
        try:
            if self._fd < 0:
                self.reopen()
            os.write(self._fd, entries)
            self._lost = False
        except OSError as error:
            if not self._lost:
                log.warning("container log lines lost", path=self._path, error=error.strerror)
            self._lost = True

    def reopen(self) -> None:
        """Opens the path again after the kubelet has renamed the old file (ReopenContainerLog). Raises OSError."""
        self.close()
        if not self._path:
            return
        Path(self._path).parent.mkdir(parents=True, exist_ok=True)
        self._fd = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o640)

    def close(self) -> None:
        """Closes the file if it is open."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


def _to_nanoseconds(at_s: float) -> int:
    return round(at_s * 1e6) * 1000


@lru_cache(maxsize=2)
def _format_seconds(at_s: int) -> bytes:
    """Returns the time in RFC 3339 format, without its fraction and zone."""
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%S").encode()
