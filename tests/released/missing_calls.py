"""Gives a release the system calls that some builds of Python lack, and that 0.1.0 needs. It is its `sitecustomize`."""

import ctypes
import os
import signal

_MFD_CLOEXEC = 1
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434  # the same on all architectures
_LIBC = ctypes.CDLL(None, use_errno=True)


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _system_call(*arguments: int) -> int:
    return _checked(_LIBC.syscall(*map(ctypes.c_long, arguments)))


vars(os).setdefault("MFD_CLOEXEC", _MFD_CLOEXEC)
vars(os).setdefault("memfd_create", lambda name, flags=_MFD_CLOEXEC: _checked(_LIBC.memfd_create(name.encode(), flags)))
vars(os).setdefault("pidfd_open", lambda pid, flags=0: _system_call(_PIDFD_OPEN, pid, flags))
vars(signal).setdefault("pidfd_send_signal", lambda fd, number: _system_call(_PIDFD_SEND_SIGNAL, fd, number, 0, 0))
