"""Builds the seccomp filter for what Landlock leaves open: attributes of files, Unix sockets, keys and IPC. Pure.

A filter cannot see paths, so these calls fail for the container's own files, too. A call is refused, and never faked.
"""

import errno
import os
import socket
import struct
from collections.abc import Iterator, Sequence

from minik8s.node.runtime.engines.confined.start import VERSION_WITH_SCOPES, VERSION_WITH_TRUNCATION

_ARCHITECTURES = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}
MACHINES = tuple(_ARCHITECTURES)

# Each call has its number on each of MACHINES; None where it does not exist.
_Numbers = tuple[int | None, int | None]
_REFUSED: dict[str, _Numbers] = {
    "chmod": (90, None),
    "fchmod": (91, 52),
    "fchmodat": (268, 53),
    "fchmodat2": (452, 452),
    "chown": (92, None),
    "fchown": (93, 55),
    "lchown": (94, None),
    "fchownat": (260, 54),
    "utime": (132, None),
    "utimes": (235, None),
    "futimesat": (261, None),
    "setxattr": (188, 5),
    "lsetxattr": (189, 6),
    "fsetxattr": (190, 7),
    "setxattrat": (463, 463),
    "removexattr": (197, 14),
    "lremovexattr": (198, 15),
    "fremovexattr": (199, 16),
    "removexattrat": (466, 466),
    "file_setattr": (469, 469),
    "io_uring_setup": (425, 425),  # Its operations pass no filter.
    "add_key": (248, 217),
    "request_key": (249, 218),
    "keyctl": (250, 219),
    "shmget": (29, 194),
    "shmat": (30, 196),
    "shmctl": (31, 195),
    "semget": (64, 190),
    "semop": (65, 193),
    "semctl": (66, 191),
    "semtimedop": (220, 192),
    "msgget": (68, 186),
    "msgsnd": (69, 189),
    "msgrcv": (70, 188),
    "msgctl": (71, 187),
    "mq_unlink": (241, 181),
}
_SIGNALS: dict[str, _Numbers] = {  # The first argument of each is the process.
    "kill": (62, 129),
    "tkill": (200, 130),
    "tgkill": (234, 131),
    "rt_sigqueueinfo": (129, 138),
    "rt_tgsigqueueinfo": (297, 240),
    "pidfd_open": (434, 434),
}
_SOCKET = (41, 198)
_SOCKETPAIR = (53, 199)
_UTIMENSAT = (280, 88)
_PRLIMIT = (302, 261)
_TRUNCATE = (76, 45)
_OPEN = (2, None)
_OPENAT = (257, 56)
_OPENAT2 = (437, 437)
_X32_CALLS = 0x40000000
_ALL_BITS = 0xFFFFFFFF  # as a process: -1, which means all
_SOCKET_TYPE = 0xF

# <linux/bpf_common.h>, <linux/seccomp.h>
_LOAD = 0x20
_AND = 0x54
_IF_EQUAL = 0x15
_IF_AT_LEAST = 0x35
_RETURN = 0x06
# Offsets in `struct seccomp_data`.
_CALL = 0
_MACHINE = 4
_ARGUMENTS = 16
_ALLOW = 0x7FFF0000
_FAIL = 0x00050000

_Instruction = tuple[int, int, int, int]  # the code, the jumps after a true and after a false comparison, and a value


def build_filter(machine: str, landlock_version: int) -> bytes:
    """Returns the filter as a BPF program. Without Landlock, it only protects the machine's process 1."""
    unknown = (_RETURN, 0, 0, _FAIL | errno.ENOSYS)
    program = [(_LOAD, 0, 0, _MACHINE), (_IF_EQUAL, 1, 0, _ARCHITECTURES[machine]), unknown]
    program += [(_LOAD, 0, 0, _CALL), (_IF_AT_LEAST, 0, 1, _X32_CALLS), unknown]
    for numbers, checks in _rules(landlock_version):
        if (number := numbers[MACHINES.index(machine)]) is not None:
            program += [(_LOAD, 0, 0, _CALL), (_IF_EQUAL, 0, len(checks), number), *checks]
    program.append((_RETURN, 0, 0, _ALLOW))
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in program)


def _rules(landlock_version: int) -> Iterator[tuple[_Numbers, Sequence[_Instruction]]]:
    """Yields calls with their checks. A check that does not return lets the call go on."""
    refuse = (_RETURN, 0, 0, _FAIL | errno.EPERM)
    if landlock_version < VERSION_WITH_SCOPES:  # Manifests contain `kill 1`, as that is a container's own program.
        for numbers in _SIGNALS.values():
            yield numbers, [*_if_argument(0, 1), refuse, *_if_argument(0, _ALL_BITS), refuse]
    if not landlock_version:
        return

    for numbers in _REFUSED.values():
        yield numbers, [refuse]
    yield _SOCKET, [*_if_argument(0, socket.AF_UNIX), refuse]
    for kind in (socket.SOCK_DGRAM, socket.SOCK_RAW):  # Such a socket can also send to a path.
        yield _SOCKETPAIR, [*_if_argument(1, kind, mask=_SOCKET_TYPE), refuse]
    # `touch` sets the time of a file that it has opened, and passes no path.
    yield _UTIMENSAT, [*_unless_zero(1), refuse, *_unless_zero(1, is_upper_half=True), refuse]
    yield _PRLIMIT, [*_unless_zero(0), refuse]
    if landlock_version < VERSION_WITH_TRUNCATION:
        yield _TRUNCATE, [refuse]
        yield _OPENAT2, [(_RETURN, 0, 0, _FAIL | errno.ENOSYS)]  # Its flags are out of a filter's sight.
        for numbers, position in ((_OPEN, 1), (_OPENAT, 2)):
            for without_writing in (os.O_RDONLY, os.O_ACCMODE):
                flags = os.O_TRUNC | without_writing
                yield numbers, [*_if_argument(position, flags, mask=os.O_TRUNC | os.O_ACCMODE), refuse]


def _if_argument(position: int, value: int, *, mask: int = _ALL_BITS) -> list[_Instruction]:
    """Returns instructions that skip the next one unless the argument has this value."""
    return [(_LOAD, 0, 0, _ARGUMENTS + 8 * position), (_AND, 0, 0, mask), (_IF_EQUAL, 0, 1, value)]


def _unless_zero(position: int, *, is_upper_half: bool = False) -> list[_Instruction]:
    """Returns instructions that skip the next one if a half of the argument is 0."""
    return [(_LOAD, 0, 0, _ARGUMENTS + 8 * position + (4 if is_upper_half else 0)), (_IF_EQUAL, 1, 0, 0)]
