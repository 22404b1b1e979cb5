"""Finds the process at the other end of a TCP connection on loopback."""

import os
import socket
import struct
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux.proc_files import read_tcp_sockets

# From linux/netlink.h and linux/sock_diag.h.
_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_REQUEST = 1
_HEADER = struct.Struct("=IHHII")  # struct nlmsghdr
_INODE_OFFSET = _HEADER.size + 68  # in struct inet_diag_msg
_ALL = 0xFFFFFFFF  # all states; any cookie

Address = tuple[str, int]


def find_socket_inode(local: Address, remote: Address) -> int | None:
    """Return the inode of the IPv4 socket that is connected from `local` to `remote`; None if there is none."""
    inode = _query_kernel_for_inode(local, remote)
    if inode is None:
        inode = _scan_socket_table(local[1], remote[1])
    return inode or None  # A socket that its process has closed has the inode 0.


def has_socket(pid: int, inode: int) -> bool:
    """Whether a process has the socket open."""
    directory = f"/proc/{pid}/fd"
    name = f"socket:[{inode}]"
    with suppress(OSError):
        for descriptor in os.listdir(directory):  # noqa: PTH208  Paths would take most of the time.
            with suppress(OSError):
                if os.readlink(f"{directory}/{descriptor}") == name:  # noqa: PTH115
                    return True
    return False


def _query_kernel_for_inode(local: Address, remote: Address) -> int | None:
    """Ask the kernel for this one socket. Not all kernels support this."""
    request = struct.pack("=BBxxI", socket.AF_INET, socket.IPPROTO_TCP, _ALL)
    request += struct.pack("!HH16s16s", local[1], remote[1], socket.inet_aton(local[0]), socket.inet_aton(remote[0]))
    request += struct.pack("=III", 0, _ALL, _ALL)
    with suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(_HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _REQUEST, 0, 0) + request)
        response = kernel.recv(4096, socket.MSG_DONTWAIT)
        if _HEADER.unpack_from(response)[1] == _SOCK_DIAG_BY_FAMILY:
            return int(struct.unpack_from("=I", response, _INODE_OFFSET)[0])
    return None


def _scan_socket_table(local_port: int, remote_port: int) -> int | None:
    """Search the list of all sockets of the machine, which takes ten milliseconds and more."""
    for connection in read_tcp_sockets(Path("/proc/net/tcp")):
        if connection.port == local_port and connection.remote_port == remote_port:
            return connection.inode
    return None
