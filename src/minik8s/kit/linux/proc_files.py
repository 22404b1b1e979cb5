"""Reads what /proc says of a process, and of the TCP sockets in its network. proc(5) describes the files."""

import os
import struct
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

_READ_BYTES = 16 * 1024
_LISTENING = "0A"  # the state TCP_LISTEN


class ProcessStat(NamedTuple):
    """The line in /proc/PID/stat. Times are in clock ticks."""

    fields: list[bytes]
    """The words after the name of the command, from the state on. Field N of proc(5) has the index N - 3."""

    @classmethod
    def parse(cls, line: bytes) -> ProcessStat:
        """Parses a line such as `7 (my (own) name) S 1 …`. The name may contain any bytes."""
        _, _, after_name = line.rpartition(b")")
        return cls(after_name.split())

    @property
    def state(self) -> str:
        """A letter such as R for running, D for waiting for the disk, or T for paused; "" if the line is empty."""
        return self.fields[0].decode(errors="replace") if self.fields else ""

    @property
    def has_ended(self) -> bool:
        """Whether the process is gone, or a zombie. The state is that of its main thread, which others may outlive."""
        return self.state in ("", "X") or (self.state == "Z" and int(self.fields[17]) <= 1)

    @property
    def parent_pid(self) -> int:
        return int(self.fields[1])

    @property
    def session_id(self) -> int:
        return int(self.fields[3])

    @property
    def flags(self) -> int:
        return int(self.fields[6])

    @property
    def minor_faults(self) -> int:
        return int(self.fields[7])

    @property
    def major_faults(self) -> int:
        return int(self.fields[9])

    @property
    def cpu_ticks(self) -> int:
        """The CPU time of the process itself, in user and system mode."""
        return int(self.fields[11]) + int(self.fields[12])

    @property
    def children_cpu_ticks(self) -> int:
        """The CPU time of the children for which the process has waited."""
        return int(self.fields[13]) + int(self.fields[14])

    @property
    def start_ticks(self) -> int | None:
        """The time from the boot to the start of the process; None if the line is cut off before it."""
        return int(self.fields[19]) if len(self.fields) > 19 else None

    @property
    def resident_pages(self) -> int:
        return int(self.fields[21])

    @property
    def argument_addresses(self) -> range:
        """The memory that holds the command line. It is empty if the kernel does not report it."""
        start, end = self.fields[45:47] or (b"0", b"0")
        return range(int(start), int(end))


class TcpSocket(NamedTuple):
    """A line in /proc/PID/net/tcp or tcp6."""

    hex_address: str
    port: int
    remote_port: int
    is_listening: bool
    inode: int

    @property
    def ip(self) -> IPv4Address | IPv6Address:
        """The local address. The kernel prints it as words of 32 bits in the machine's byte order."""
        words = [int(self.hex_address[start : start + 8], 16) for start in range(0, len(self.hex_address), 8)]
        return ip_address(struct.pack(f"={len(words)}I", *words))


def read_process_stat(pid: int | str) -> ProcessStat:
    """Reads the line of a process, of a thread, or of "self". Raises OSError."""
    return ProcessStat.parse(read_proc_file(f"/proc/{pid}/stat"))


def find_living_thread(pid: int) -> int:
    """Returns the number under which /proc shows the memory, files and namespaces of a process. Raises OSError.

    That is its PID, unless its main thread has ended before others.
    """
    if read_process_stat(pid).state != "Z":
        return pid
    threads = (int(path.name) for path in Path(f"/proc/{pid}/task").iterdir())
    return next((thread for thread in threads if thread != pid), pid)


def read_mount_namespace(pid: int) -> str:
    """Returns a name such as mnt:[4026531841]. Raises OSError, also for a process of another user."""
    try:
        return os.readlink(f"/proc/{pid}/ns/mnt")  # noqa: PTH115 (Path takes several times as long)
    except OSError:
        return os.readlink(f"/proc/{find_living_thread(pid)}/ns/mnt")  # noqa: PTH115


def read_namespace_pids(pid: int | str) -> list[int]:
    """Reads the PIDs of a process, from that in our PID namespace to that in its own. Raises OSError."""
    for line in Path(f"/proc/{pid}/status").read_bytes().splitlines():
        if line.startswith(b"NSpid:"):  # such as "NSpid: 4711 1"
            return [int(word) for word in line.split()[1:]]
    return [os.getpid() if pid == "self" else int(pid)]  # The kernel has no PID namespaces.


def read_tcp_sockets(table: Path) -> Iterator[TcpSocket]:
    """Yields the sockets in a file such as /proc/net/tcp, which takes milliseconds. Raises OSError."""
    for line in table.read_text().splitlines()[1:]:  # The first line has the headings.
        # 0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000 1000 0 41532 …
        _, local, remote, state, *_, inode = line.split()[:10]
        hex_address, _, hex_port = local.partition(":")
        _, _, hex_remote_port = remote.partition(":")
        yield TcpSocket(
            hex_address=hex_address,
            port=int(hex_port, 16),
            remote_port=int(hex_remote_port, 16),
            is_listening=state == _LISTENING,
            inode=int(inode),
        )


def read_proc_file(path: str) -> bytes:
    """Reads a file such as `stat` or `environ`, whose end a short read marks. Raises OSError.

    Some callers read hundreds of files every few seconds, and this needs three system calls where Path needs eight.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        parts = [os.read(descriptor, _READ_BYTES)]
        while len(parts[-1]) == _READ_BYTES:
            parts.append(os.read(descriptor, _READ_BYTES))
    finally:
        os.close(descriptor)
    return b"".join(parts)
