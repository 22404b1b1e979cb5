"""Starts a rootless container from an image: sets up its namespaces and file system, and runs its program as process 1.

`start.py HOME NAMESPACES TARGET` starts the container whose files bundle.py has written to HOME. It joins the pod's
namespaces in the directory NAMESPACES, and the PID namespace of TARGET unless that is 0. It waits for the program and
returns its exit code. If it is killed, the program is killed, too. Before the program runs, it writes a newline to the
FIFO HOME/start, or else the reason why it cannot, and closes that.

A shell waits with a fortieth of Python's memory, but only for its own child. So in a new PID namespace this program
becomes a shell, which runs `start.py HOME` as process 1.

`start.py HOME/FILE PROGRAM -- [NAME=VALUE…] -- COMMAND…` runs an additional command in the container, and creates FILE
when the command runs.

engine.py calls `main`. This file may only import the standard library, and nothing after it has entered the
image's file system.
"""

import ctypes
import errno
import fcntl
import json
import os
import signal
import stat
import struct
import sys
import termios
import warnings  # noqa: F401 (os.execvpe imports it, which would happen within the image)
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, NoReturn

About = dict[str, Any]
"""The content of the file that bundle.py has written."""

REPORT = "start"

# The subshell is the first child, and so process 1. The shell's own messages, such as "Killed", are dropped.
_WAIT = 'trap : INT TERM HUP QUIT; exec 3>&2 2>/dev/null; (exec "$@" 2>&3 3>&-); exit $?'

# The numbers are those of the kernel's headers.
_CLONE_NEWCGROUP = 0x2000000  # Portable builds of Python lack it.
_NS_GET_USERNS = 0xB701
_MS_RDONLY = 1
_MS_NOSUID_NODEV_NOEXEC = 0xE
_MS_BIND = 0x1000
_MS_REC = 0x4000
_MS_REMOUNT = 0x20
_MOUNT_FLAGS = {
    "ro": _MS_RDONLY,
    "nosuid": 2,
    "nodev": 4,
    "noexec": 8,
    "relatime": 0x200000,
    "strictatime": 0x1000000,
    "rw": 0,
}
_PROPAGATIONS = {"rprivate": 0x40000 | _MS_REC, "rslave": 0x80000 | _MS_REC, "rshared": 0x100000 | _MS_REC}
_MNT_DETACH = 2
_SYS_PIVOT_ROOT = {"x86_64": 155, "aarch64": 41}
_SYS_KEYCTL = {"x86_64": 250, "aarch64": 219}
_KEYCTL_JOIN_SESSION_KEYRING = 1
_PR_SET_PDEATHSIG = 1
_PR_SET_DUMPABLE = 4
_PR_SET_SECCOMP = 22
_SECCOMP_MODE_FILTER = 2
_INSTRUCTION_BYTES = 8
_PR_CAPBSET_DROP = 24
_PR_SET_NO_NEW_PRIVS = 38
_CAPABILITY_VERSION_3 = 0x20080522
_DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
_STREAMS = {"stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2"}
_DEV_LINKS = {"fd": "/proc/self/fd", "ptmx": "pts/ptmx", **_STREAMS}
OWN_DEVICES = (*_DEVICES, *_DEV_LINKS)
_SYS_MOUNT_SETATTR = 442
_SYS_PIDFD_OPEN = 434
_AT_FDCWD = -100
_AT_RECURSIVE = 0x8000
_PASSWD_BYTES_MAX = 1024 * 1024
_PIPE_BYTES = 4096  # what fits into every pipe
_LINKS_MAX = 40  # the limit of the kernel
_CAP_SYS_ADMIN = 21
_ROOT = Path("/")
_IMAGE_COPIES_PROGRAM = Path(__file__).parents[1] / "oci/image_copies.py"

_LIBC = ctypes.CDLL(None, use_errno=True)


def start(home: Path, namespaces: Path, target: int, report: int) -> NoReturn:
    """Starts the container and ends with its program's exit code. Raises OSError."""
    if not (namespaces / "net").exists():
        _mount_sysfs_of_node(home)
    for kind in ("user", "net", "ipc"):
        if kind != "net" or (namespaces / kind).exists():  # With hostNetwork, it stays in the node's network.
            _join_namespace(namespaces / kind)
    _become_root()
    _call_libc("unshare", os.CLONE_NEWUTS)
    if target:
        _start_beside(home, target, report)
    _release_terminal()
    # The shell gets the container's root directory with it. A privileged container might enter that through /proc.
    _call_libc("unshare", os.CLONE_NEWPID | os.CLONE_NEWNS)
    os.chdir(_ROOT)
    os.execv("/bin/sh", ["sh", "-c", _WAIT, "minik8s-wait", *sys.orig_argv[:-2]])  # noqa: S606 (our own script)


def become_first_process(home: Path, report: int) -> NoReturn:
    """Turns the child of the waiting shell into the container's program. Raises OSError, ValueError."""
    _call_libc("prctl", _PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    own_stat = Path("/proc/self/stat").read_bytes()
    _state, parent, *_ = own_stat.rpartition(b")")[2].split()
    if parent != (home / "pid").read_bytes().split()[0]:  # The shell was killed before the request for a signal.
        os._exit(1)
    _start_session()
    _record_identity(home, own_stat)
    os.write(report, b"\n")
    _become_program(home)


def _start_beside(home: Path, target: int, report: int) -> NoReturn:
    """Runs the program in the PID namespace of another process, where the kernel does not end what it leaves behind."""
    _join_namespace(Path(f"/proc/{target}/ns/pid"))
    reader, writer = os.pipe()
    unshared_reader, unshared_writer = os.pipe()

    def become_program() -> NoReturn:
        os.close(writer)
        _call_libc("unshare", os.CLONE_NEWNS)
        os.close(unshared_writer)
        if not os.read(reader, 1):  # wait until the PID is recorded
            os._exit(1)
        if not os.isatty(0):  # With a terminal, `_fork` has done that.
            os.setsid()
        _become_program(home)

    pid, error_pipe = _fork(become_program)
    _record_identity(home, Path(f"/proc/{pid}/stat").read_bytes())
    os.close(unshared_writer)
    os.read(unshared_reader, 1)
    mounts = _open_mount_namespace(pid)
    os.write(writer, b"\n")
    _wait_until_executed(pid, error_pipe)
    mounts = _open_mount_namespace(pid) or mounts  # `_lock_mounts` replaces it.
    os.write(report, b"\n")
    os.close(report)
    exit_code = _wait_for_exit_code(pid)
    if mounts is not None:
        _kill_processes_in(mounts)
    os._exit(exit_code)


def _record_identity(home: Path, stat_line: bytes) -> None:
    """Writes the file `init`: the program's line in /proc, and the ID of this boot."""
    (home / "init.new").write_bytes(stat_line + b"boot=" + Path("/proc/sys/kernel/random/boot_id").read_bytes())
    (home / "init.new").rename(home / "init")


def _become_program(home: Path) -> NoReturn:
    """Sets up the file system in this process's mount namespace, and executes the container's program."""
    spec: About = json.loads((home / "run.json").read_text())
    _set_oom_score(spec)
    cgroups = _open_cgroups(spec)
    for entry in spec["mounts"]:
        if entry["type"] == "sysfs" and (home / "sys").is_mount():
            entry |= {"type": "bind", "source": str(home / "sys")}
    _mount_layers(home, spec)
    _enter_rootfs(home / "rootfs", spec)
    if _has_capability(spec["capabilities"], _CAP_SYS_ADMIN):
        _lock_mounts()
    elif os.getpid() == 1:  # The waiting shell does not count among the container's processes.
        _call_libc("unshare", os.CLONE_NEWNS)
    if spec.get("is_renumbered"):
        _renumber_only_user(spec["uid"], spec["gid"])
    _exec_program(spec, cgroups)


def exec_in_container(started: Path, program: int, more: list[str], command: list[str]) -> NoReturn:
    """Runs a command in the container with the environment of its program. Raises OSError.

    `program` is a thread of that program, and `more` has further variables as NAME=VALUE. The file `started` is created
    when the command runs.
    """
    spec: About = json.loads((started.parent / "run.json").read_text())
    spec["args"] = command
    for pair in more:
        name, _, value = pair.partition("=")
        spec["env"][name] = value
    _set_oom_score(spec)
    cgroups = _open_cgroups(spec)

    home_descriptor = os.open(started.parent, os.O_PATH)
    kinds = ("ipc", "uts", "pid", "mnt", *(["user"] if spec.get("is_renumbered") else []))
    namespaces = [os.open(f"/proc/{program}/ns/{kind}", os.O_RDONLY) for kind in kinds]
    _join_namespace(Path(f"/proc/{program}/ns/net"))  # It comes first, as the pod's root may not enter the node's.
    pod_users = fcntl.ioctl(namespaces[0], _NS_GET_USERNS)  # The program's own may be within it.
    _call_libc("setns", pod_users, 0)
    os.close(pod_users)
    _become_root()
    for namespace in namespaces:
        _call_libc("setns", namespace, 0)
        os.close(namespace)

    def become_command() -> NoReturn:
        os.close(home_descriptor)
        _exec_program(spec, cgroups)

    pid, error_pipe = _fork(become_command)
    _wait_until_executed(pid, error_pipe)
    with suppress(OSError):  # The command runs, also on a full disk.
        os.close(os.open(started.name, os.O_CREAT, 0o600, dir_fd=home_descriptor))
    os._exit(_wait_for_exit_code(pid))


def resolve_in_root(root: Path, path: str) -> Path:
    """Resolves a path of the container within `root`. Links cannot leave `root`."""
    resolved = root
    remaining_parts = path.split("/")[::-1]
    link_count = 0
    while remaining_parts:
        part = remaining_parts.pop()
        if part in ("", "."):
            continue
        if part == "..":
            if resolved != root:
                resolved = resolved.parent
            continue
        if link_count < _LINKS_MAX and (resolved / part).is_symlink():
            link_count += 1
            target = str((resolved / part).readlink())
            if target.startswith("/"):
                resolved = root
            remaining_parts += target.split("/")[::-1]
            continue
        resolved /= part
    return resolved


@contextmanager
def open_mount_source(source: str) -> Iterator[Path]:
    """Opens the source of a bind mount, and yields a path that leads to the opened file. Raises OSError.

    The kubelet writes a `subPath` as `VOLUME/./PATH`. No link is followed in PATH, as a container may have made it.
    """
    volume, _, sub_path = source.partition("/./")
    with ExitStack() as stack:
        descriptor = os.open(volume, os.O_PATH)
        stack.callback(os.close, descriptor)
        for name in Path(sub_path).parts:
            descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=descriptor)
            stack.callback(os.close, descriptor)
            if stat.S_ISLNK(os.fstat(descriptor).st_mode):
                raise OSError(errno.ELOOP, "the subPath was replaced by a link", source)
        yield Path(f"/proc/self/fd/{descriptor}")


def _mount_sysfs_of_node(home: Path) -> None:
    """Prepares /sys for a container with hostNetwork. Only root of the node may mount one for the node's network.

    The machine's would have its interfaces, and cgroups that programs take for their own.
    """
    os.unshare(os.CLONE_NEWNS)
    _mount("", _ROOT, flags=_PROPAGATIONS["rslave"])
    (home / "sys").mkdir()
    with suppress(PermissionError):  # as in `_apply_mount`
        _mount("sysfs", home / "sys", "sysfs", _MS_RDONLY | _MS_NOSUID_NODEV_NOEXEC)


def _enter_rootfs(root: Path, spec: About) -> None:
    """Applies all mounts, and makes the image the root directory."""
    os.umask(0o022)
    _mount(root, root, flags=_MS_BIND)
    for name in ("dev", "proc", "sys"):
        if (root / name).is_symlink():  # as in the engine `oci`
            (root / name).unlink()
    for entry in spec["mounts"]:
        _apply_mount(root, entry)
    for path in spec["readonly"]:
        _make_readonly(resolve_in_root(root, path))
    for path in spec["masked"]:
        _mask(resolve_in_root(root, path))
    resolve_in_root(root, spec["cwd"]).mkdir(parents=True, exist_ok=True)
    if spec["is_readonly"]:
        _restrict(root, _MS_RDONLY)

    os.chdir(root)
    _call_libc("syscall", _SYS_PIVOT_ROOT[os.uname().machine], b".", b".")
    _call_libc("umount2", b".", _MNT_DETACH)
    os.chdir(_ROOT)
    hostname = spec["hostname"].encode()
    _call_libc("sethostname", hostname, ctypes.c_size_t(len(hostname)))  # The module `socket` is slow to import.


def _lock_mounts() -> None:
    """Keeps read-only mounts read-only, although the container may mount. They include the programs of the machine.

    The kernel locks the mounts that it copies between user namespaces. So they go to a further one and back.
    """
    reader, writer = os.pipe()
    if (helper := os.fork()) == 0:
        if _LIBC.unshare(os.CLONE_NEWUSER | os.CLONE_NEWNS) == 0:
            os.write(writer, b"\n")
            signal.pause()
        os._exit(1)
    os.close(writer)
    try:
        if not os.read(reader, 1):
            raise OSError(errno.EPERM, "a further user namespace is refused", "lock the mounts")
        _call_libc("setns", _LIBC.syscall(_SYS_PIDFD_OPEN, helper, 0), os.CLONE_NEWNS)
        _call_libc("unshare", os.CLONE_NEWNS)
    finally:
        os.kill(helper, signal.SIGKILL)
        os.waitpid(helper, 0)


def _make_readonly(path: Path) -> None:
    if path.exists():
        _mount(path, path, flags=_MS_BIND | _MS_REC)
        _mount("", path, flags=_MS_BIND | _MS_REMOUNT | _MS_RDONLY | _MS_NOSUID_NODEV_NOEXEC)


def _mask(path: Path) -> None:
    """Hides a file or directory below an empty one."""
    if path.is_dir():
        _mount("tmpfs", path, "tmpfs", _MS_RDONLY | _MS_NOSUID_NODEV_NOEXEC)
    elif path.exists():
        _bind_mount("/dev/null", path, {"ro"})


def _apply_mount(root: Path, entry: dict[str, Any]) -> None:
    """Applies one mount of the OCI runtime specification."""
    kind = entry["type"]
    options = set(entry["options"])
    source = Path(entry["source"])
    if kind == "mqueue" and "mqueue" not in Path("/proc/filesystems").read_text():
        return

    target = resolve_in_root(root, entry["destination"])
    if not target.exists():
        if kind == "bind" and not source.is_dir():
            target.parent.mkdir(parents=True, exist_ok=True)
            target.touch()
        else:
            target.mkdir(parents=True, exist_ok=True)

    if kind == "bind":
        _bind_mount(entry["source"], target, options)
        return

    flags = sum(_MOUNT_FLAGS[option] for option in options & _MOUNT_FLAGS.keys())
    data = ",".join(option for option in entry["options"] if option not in _MOUNT_FLAGS)
    try:
        _mount(source, target, kind, flags, data)
    except PermissionError:
        # The kernel refuses a new one if parts of the machine's are covered, as in containers. Processes outside of
        # the pod's user namespace are then listed, but cannot be entered.
        if kind not in ("proc", "sysfs"):
            raise
        _bind_mount(entry["destination"], target, {"rprivate", "rro"} if kind == "sysfs" else {"rprivate"})
    if entry["destination"] == "/dev":
        _fill_dev(target)


def _bind_mount(source: str, target: Path, options: set[str]) -> None:
    with open_mount_source(source) as opened:
        _mount(opened, target, flags=_MS_BIND | _MS_REC)
    for option in options & _PROPAGATIONS.keys():
        _mount("", target, flags=_PROPAGATIONS[option])

    restrictions = sum(_MOUNT_FLAGS[option] for option in options & {"nosuid", "nodev", "noexec"})
    if "ro" in options or "rro" in options:
        restrictions |= _MS_RDONLY
    if restrictions:
        _restrict(target, restrictions)

    if "rro" in options:
        _make_readonly_recursively(target)


def _restrict(mount_point: Path, flags: int) -> None:
    """Adds restrictions to a bind mount. Those of the machine's mount cannot be removed, and must be repeated."""
    inherited = os.statvfs(mount_point).f_flag & (_MS_NOSUID_NODEV_NOEXEC | _MS_RDONLY)
    _mount("", mount_point, flags=_MS_BIND | _MS_REMOUNT | flags | inherited)


def _make_readonly_recursively(target: Path) -> None:
    """Calls mount_setattr, for which the C library may have no function."""
    attributes = (ctypes.c_uint64 * 4)(_MS_RDONLY)  # struct mount_attr
    numbers = (_SYS_MOUNT_SETATTR, _AT_FDCWD, _AT_RECURSIVE, ctypes.sizeof(attributes))
    call, directory, flags, size = map(ctypes.c_long, numbers)
    _call_libc("syscall", call, directory, bytes(target), flags, attributes, size)


def _fill_dev(dev: Path) -> None:
    """Adds the devices and links that every container has."""
    for name in _DEVICES:
        (dev / name).touch()
        # Only a container of the machine's root could change the owner or mode of the machine's file.
        _bind_mount(f"/dev/{name}", dev / name, {"ro"} if Path("/dev", name).stat().st_uid == 0 else set())
    if os.isatty(0):  # It is not among the container's own terminals, and programs look for its name.
        (dev / "console").touch()
        _bind_mount(os.ttyname(0), dev / "console", {"ro"})
    for name, target in _DEV_LINKS.items():
        (dev / name).symlink_to(target)
    if Path("/proc/kcore").exists():
        (dev / "core").symlink_to("/proc/kcore")


def _exec_program(spec: About, cgroups: list[int]) -> NoReturn:
    """Executes the container's program with its cgroups, user and capabilities."""
    os.umask(0o022)
    _share_standard_streams(spec["uid"])
    environment = spec["env"] | {"HOME": spec["env"].get("HOME") or _home_directory(spec["uid"])}
    for name, value in environment.items():
        if not name or "\0" in name + value:
            raise ValueError(f"invalid environment variable {name!r}: it has no name, or contains a null byte")
    os.chdir(spec["cwd"])  # As with runc, the user needs no permission to enter it.
    _leave_session_keyring(spec)
    _enter_cgroups(cgroups)
    for instructions in spec.get("filters", ()):  # That needs a capability, unless privileges cannot be gained.
        _install_filter(bytes.fromhex(instructions))
    _drop_privileges(spec)
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # ignored by Python
        signal.signal(number, signal.SIG_DFL)

    program = spec["args"][0]
    try:
        os.execvpe(program or "/", spec["args"], environment)  # noqa: S606 (what the pod or its image says)
    except (OSError, ValueError) as error:
        if isinstance(error, FileNotFoundError) or not program:
            raise ValueError(_missing_file_message(program, environment)) from error
        reason = getattr(error, "strerror", str(error)).lower()
        raise ValueError(f'exec: "{program}": {reason}') from error


def _missing_file_message(program: str, environment: dict[str, str]) -> str:
    """Tells a missing program from a missing interpreter, as runc does. The kernel reports the same error for both."""
    paths = [program] if "/" in program else [f"{entry}/{program}" for entry in os.get_exec_path(environment)]
    if path := next(filter(os.path.isfile, paths), None):
        return f"exec {path}: no such file or directory"
    if "/" in program:
        return f'exec: "{program}": stat {program}: no such file or directory'
    return f'exec: "{program}": executable file not found in $PATH'


def _open_cgroups(spec: About) -> list[int]:
    """Opens the files by which a process enters the container's cgroups, while the node's files are in reach."""
    return [os.open(f"{directory}/cgroup.procs", os.O_WRONLY) for directory in spec.get("cgroups", ())]


def _enter_cgroups(cgroups: list[int]) -> None:
    """It comes late, so that the memory and time of this program do not count against the container's limits."""
    for members in cgroups:
        os.write(members, b"0")
        os.close(members)
    os.unshare(_CLONE_NEWCGROUP)  # Programs then look for their limits at the top of /sys/fs/cgroup.


def _leave_session_keyring(spec: About) -> None:
    """Takes a new keyring, as the inherited one has the keys of the user's login."""
    try:
        _call_libc("syscall", _SYS_KEYCTL[os.uname().machine], _KEYCTL_JOIN_SESSION_KEYRING, None)
    except OSError as error:
        if error.errno == errno.EDQUOT:  # A user may have 200 keys. Further containers run without any.
            _install_filter(bytes.fromhex(spec["filter_without_keys"]))
        elif error.errno not in (errno.ENOSYS, errno.EPERM):  # With these, the container cannot use keys either.
            raise OSError(error.errno, error.strerror, "create a session keyring") from error


def _install_filter(program: bytes) -> None:
    instructions = ctypes.create_string_buffer(program)
    header = struct.pack("HP", len(program) // _INSTRUCTION_BYTES, ctypes.addressof(instructions))
    _call_libc("prctl", _PR_SET_SECCOMP, _SECCOMP_MODE_FILTER, header, 0, 0)


def _drop_privileges(spec: About) -> None:
    """Takes on the user, groups and capabilities of the container."""
    mask = spec["capabilities"]
    last_capability = int(Path("/proc/sys/kernel/cap_last_cap").read_text())
    for number in range(last_capability + 1):
        if not _has_capability(mask, number):
            _call_libc("prctl", _PR_CAPBSET_DROP, number, 0, 0, 0)

    uid = spec["uid"]
    gid = spec["gid"]
    if Path("/proc/self/setgroups").read_text().strip() == "allow":
        os.setgroups(spec["groups"])
    os.setresgid(gid, gid, gid)
    os.setresuid(uid, uid, uid)
    _call_libc("prctl", _PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)  # A change of the user has cleared it.

    if uid == 0:
        # The effective and permitted capabilities in two 32-bit words each; the inheritable ones are empty.
        low = mask & 0xFFFFFFFF
        high = mask >> 32
        header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0)
        _call_libc("capset", header, (ctypes.c_uint32 * 6)(low, low, 0, high, high, 0))
    if spec["has_no_new_privileges"]:
        _call_libc("prctl", _PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)


def _has_capability(mask: int, number: int) -> bool:
    return bool(mask & (1 << number))


def _home_directory(uid: int) -> str:
    """Returns a user's home directory from the container's /etc/passwd, or else "/", as runc does."""
    passwd = Path("/etc/passwd")
    with suppress(OSError):
        if passwd.is_file():
            with passwd.open("rb") as file:
                for line in file.read(_PASSWD_BYTES_MAX).splitlines():
                    # NAME:PASSWORD:UID:GID:COMMENT:HOME:SHELL. The slices tolerate lines that are too short.
                    fields = os.fsdecode(line).strip().split(":")
                    if fields[2:3] == [str(uid)]:
                        return "".join(fields[5:6])
    return "/"


def _set_oom_score(spec: About) -> None:
    """Sets the score, by which the kernel chooses a process to kill if memory runs out. It is never decreased."""
    path = Path("/proc/self/oom_score_adj")
    with suppress(OSError):
        path.write_text(str(max(spec.get("oom_score_adj", 0), int(path.read_text()))))


def _fork(execute: Callable[[], NoReturn]) -> tuple[int, int]:
    """Calls a function that executes a program, in a child process. Returns its PID, and a pipe for its error."""
    _release_terminal()
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            _call_libc("prctl", _PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
            if os.isatty(0):
                _start_session()
            execute()
        except Exception as error:  # Whatever the reason is, the pod's status has to show it.
            os.write(writer, _error_message(error).encode(errors="replace"))
        finally:
            os._exit(1)
    os.close(writer)
    _call_libc("prctl", _PR_SET_DUMPABLE, 0, 0, 0, 0)  # Its entries in /proc would lead a container to the machine.
    return pid, reader


def _release_terminal() -> None:
    """Lets a child take the terminal over, if there is one. A shell needs a session within its PID namespace."""
    if os.isatty(0):
        handler = signal.signal(signal.SIGHUP, signal.SIG_IGN)
        fcntl.ioctl(0, termios.TIOCNOTTY)
        signal.signal(signal.SIGHUP, handler)


def _start_session() -> None:
    os.setsid()
    if os.isatty(0):
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def _wait_until_executed(pid: int, error_pipe: int) -> None:
    """Waits until the child of `_fork` has executed its program. Raises OSError with the reason if it could not."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)  # handled by the program
    with os.fdopen(error_pipe, "rb") as pipe:
        message = pipe.read().decode()
    if message:
        os.waitpid(pid, 0)
        raise OSError(message)


def _error_message(error: Exception) -> str:
    if isinstance(error, OSError) and error.filename:
        return f"{error.filename}: {error.strerror}"
    return str(error)


def _share_standard_streams(uid: int) -> None:
    """Lets the container's user open /dev/stdin, /dev/stdout and /dev/stderr, which checks the permissions anew.

    Pipes keep their owner, because a restarted runtime has to open them again. Other users of the machine cannot reach
    them: they have no name, or one in a private directory.
    """
    for descriptor in (0, 1, 2):
        with suppress(OSError):  # The program can still use the descriptor itself.
            if stat.S_ISFIFO(os.fstat(descriptor).st_mode):
                os.fchmod(descriptor, 0o666)
            elif os.isatty(descriptor):
                os.fchown(descriptor, uid, -1)
            elif os.path.samestat(os.fstat(descriptor), Path(os.devnull).stat()):  # It leads to a writable mount.
                os.dup2(os.open(os.devnull, os.O_RDWR), descriptor)


def _wait_for_exit_code(pid: int) -> int:
    """As in a shell, the exit code after a signal is 128 plus its number."""
    _, status = os.waitpid(pid, 0)
    code = os.waitstatus_to_exitcode(status)
    return 128 - code if code < 0 else code


def _open_mount_namespace(pid: int) -> int | None:
    """Returns None if the process has ended."""
    with suppress(OSError):
        return os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY)
    return None


def _kill_processes_in(mount_namespace: int) -> None:
    """Kills what a program has left behind. While the namespace is open, no other one can get its number."""
    name = Path(f"/proc/self/fd/{mount_namespace}").readlink()
    killed: set[str] = set()
    count = -1
    while len(killed) > count:  # They may start further ones meanwhile.
        count = len(killed)
        for thread in Path("/proc").glob("[0-9]*/task/*"):  # A main thread that has ended has no namespace.
            with suppress(OSError):
                if (thread / "ns/mnt").readlink() == name:
                    pid = thread.parents[1].name
                    os.kill(int(pid), signal.SIGKILL)
                    killed.add(pid)


def _renumber_only_user(uid: int, gid: int) -> None:
    """Enters a further user namespace, in which root of the pod has these numbers."""
    _call_libc("unshare", os.CLONE_NEWUSER)
    for name, text in (("setgroups", "deny"), ("uid_map", f"{uid} 0 1"), ("gid_map", f"{gid} 0 1")):
        Path("/proc/self", name).write_text(text)


def _become_root() -> None:
    os.setresgid(0, 0, 0)
    os.setresuid(0, 0, 0)


def _mount_layers(home: Path, spec: About) -> None:
    """Mounts the image's layers in a private mount namespace, or copies them if overlays are not supported."""
    _mount("", _ROOT, flags=_PROPAGATIONS["rslave"])
    os.chdir(home / "layers")
    lower = ":".join(sorted((link.name for link in Path().iterdir()), key=int))
    try:
        if spec["needs_copy"]:
            raise OSError(errno.ENOTSUP, "an overlay would not work", "layers of the image")
        _mount("overlay", "../rootfs", "overlay", data=f"lowerdir={lower},upperdir=../upper,workdir=../work,userxattr")
    except OSError:
        # A process that can mount file systems can make a read-only root writable.
        stays_readonly = spec["is_readonly"] and not _has_capability(spec["capabilities"], _CAP_SYS_ADMIN)
        is_copied = _copy_layers(home, "links") if stays_readonly else _copy_layers(home)
        if not is_copied:
            raise
    if (home / "declared").exists() and not _copy_layers(home, "volumes"):
        raise OSError(errno.EIO, "cannot copy the files of the image", "volumes of the image")
    os.chdir(_ROOT)


def _copy_layers(home: Path, *arguments: str) -> bool:
    """Runs image_copies.py. Returns whether it succeeded."""
    argv = [sys.executable, "-IS", str(_IMAGE_COPIES_PROGRAM), str(home), *arguments]
    return os.spawnv(os.P_WAIT, argv[0], argv) == 0  # noqa: S606 (our own program)


def _join_namespace(file: Path) -> None:
    with file.open() as namespace:
        _call_libc("setns", namespace.fileno(), 0)


def _mount(source: Path | str, target: Path | str, kind: str = "", flags: int = 0, data: str = "") -> None:
    texts = map(os.fsencode, (source, target, kind))
    _call_libc("mount", *texts, ctypes.c_ulong(flags), os.fsencode(data), operation=f"mount {target}")


def _call_libc(name: str, *arguments: object, operation: str = "") -> int:
    result: int = getattr(_LIBC, name)(*arguments)
    if result == -1:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), operation or name)
    return result


def main() -> None:
    """Does what the command line says."""
    is_command = "--" in sys.argv
    path = Path(sys.argv[1])
    report = 2 if is_command else os.open(path / REPORT, os.O_RDWR)  # This way it needs no reader.
    try:
        if is_command:
            end = sys.argv.index("--", 4)  # the second separator; the first one is at index 3
            exec_in_container(path, int(sys.argv[2]), sys.argv[4:end], sys.argv[end + 1 :])
        if len(sys.argv) == 2:
            become_first_process(path, report)
        start(path, Path(sys.argv[2]), int(sys.argv[3]), report)
    except Exception as error:  # Whatever the reason is, the pod's status has to show it.
        message = f"unable to start container process: {_error_message(error)}\n"
        os.write(report, message.encode(errors="replace")[:_PIPE_BYTES])
        os._exit(126 if is_command else 1)
