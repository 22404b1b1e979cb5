"""Builds the seccomp filter for what Landlock leaves open: attributes of files, Unix sockets, keys and IPC. Pure.

A filter cannot see paths, so these calls fail for the container's own files, too. A call is refused, and never faked.
"""

import os
import socket
from collections.abc import Iterator

from minik8s.node.runtime.engines.confined.start import VERSION_WITH_SCOPES, VERSION_WITH_TRUNCATION
from minik8s.node.runtime.engines.seccomp_filters import (
    ALL_BITS,
    REFUSE,
    UNKNOWN,
    CallRule,
    compile_rules,
    if_argument,
    unless_zero,
)

# The operations of io_uring pass no filter.
_REFUSED = """
chmod fchmod fchmodat fchmodat2 chown fchown lchown fchownat utime utimes futimesat setxattr lsetxattr fsetxattr
setxattrat removexattr lremovexattr fremovexattr removexattrat file_setattr io_uring_setup add_key request_key keyctl
shmget shmat shmctl semget semop semctl semtimedop msgget msgsnd msgrcv msgctl mq_unlink
"""
# The first argument of each is the process, and -1 means all.
_SIGNALS = ("kill", "tkill", "tgkill", "rt_sigqueueinfo", "rt_tgsigqueueinfo", "pidfd_open")
_SOCKET_TYPE = 0xF


def build_filter(machine: str, landlock_version: int) -> bytes:
    """Returns the filter as a BPF program. Without Landlock, it only protects the machine's process 1."""
    return compile_rules(machine, _rules(landlock_version))


def _rules(landlock_version: int) -> Iterator[CallRule]:
    if landlock_version < VERSION_WITH_SCOPES:  # Manifests contain `kill 1`, as that is a container's own program.
        for name in _SIGNALS:
            yield name, [*if_argument(0, 1), REFUSE, *if_argument(0, ALL_BITS), REFUSE]
    if not landlock_version:
        return

    for name in _REFUSED.split():
        yield name, [REFUSE]
    yield "socket", [*if_argument(0, socket.AF_UNIX), REFUSE]
    for kind in (socket.SOCK_DGRAM, socket.SOCK_RAW):  # Such a socket can also send to a path.
        yield "socketpair", [*if_argument(1, kind, mask=_SOCKET_TYPE), REFUSE]
    # `touch` sets the time of a file that it has opened, and passes no path.
    yield "utimensat", [*unless_zero(1), REFUSE, *unless_zero(1, is_upper_half=True), REFUSE]
    yield "prlimit64", [*unless_zero(0), REFUSE]
    if landlock_version < VERSION_WITH_TRUNCATION:
        yield "truncate", [REFUSE]
        yield "openat2", [UNKNOWN]  # Its flags are out of a filter's sight.
        for name, position in (("open", 1), ("openat", 2)):
            for without_writing in (os.O_RDONLY, os.O_ACCMODE):
                flags = os.O_TRUNC | without_writing
                yield name, [*if_argument(position, flags, mask=os.O_TRUNC | os.O_ACCMODE), REFUSE]
