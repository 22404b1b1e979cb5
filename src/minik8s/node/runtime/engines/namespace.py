"""Creates Linux namespaces for containers of the engine `process`, with the tools of util-linux (unshare, nsenter).

A container's program is process 1 of its PID namespace, so its signals cannot reach other processes. Root creates the
namespaces directly. For other users there is also a user namespace, in which they keep their user ID and can mount file
systems; this right is dropped before the container's program starts. The namespaces end with their last process.
"""

import itertools
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import msgspec

from minik8s.kit.linux.file_trees import delete_tree
from minik8s.kit.process.python_command import BARE_PYTHON, LIBRARY_PATH
from minik8s.node.runtime.engines import enter_rootfs, join_pid_namespace, mount_namespace, recursive_readonly
from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.engines.shim import TOOLS
from minik8s.wire.cri.api_pb2 import ContainerConfig, Mount, PodSandboxConfig

PROBE_TIMEOUT_S = 10.0

# BARE_PYTHON would start a second shell.
_PYTHON = f"LD_LIBRARY_PATH={shlex.quote(LIBRARY_PATH)} {shlex.quote(sys.executable)} -IS"

# The scripts run as the container's first process; $dir is its directory. -n prevents the tools from recording the
# mounts in the host's /run/mount.
# This one applies the mounts of mount_namespace.py, makes them the root directory, and sets the host name.
_VIEW = f"""\
cd "$dir" && mount -n -a -T "$dir/{mount_namespace.TABLE}" && cd "$dir/rootfs" || exit 126
{_PYTHON} {shlex.quote(enter_rootfs.__file__)} "$dir/rootfs" "$dir/{mount_namespace.HOSTNAME}" || exit 126
"""
# This one prepares the mounts that are read-only together with all mounts below them.
_RECURSIVE_READONLY = f"""\
mount -n -a -T "$dir/{mount_namespace.RECURSIVE}/{mount_namespace.TABLE}" || exit 126
{_PYTHON} {shlex.quote(recursive_readonly.__file__)} "$dir/{mount_namespace.RECURSIVE}"/[0-9]* || exit 126
"""
# This one gives a container without a file system view its own /proc.
_PROC = "mount -n -t proc -o nosuid,nodev,noexec proc /proc || exit 126\n"

# Later mounts on the host appear in containers, but not the reverse.
_MOUNT = ("--mount", "--propagation", "slave")
_AS_USER = ("--user", "--map-current-user", "--keep-caps")
_NSENTER_OPTIONS = {"pid": "--pid", "mnt": "--mount", "uts": "--uts", "user": "--user"}


class NamespaceSupport(msgspec.Struct, frozen=True):
    """The Linux namespaces that this host allows for containers, and the commands that create them."""

    has_view: bool  # a file system view (mount_namespace.py)
    has_proc: bool  # /proc shows only the container's processes, not the host's
    is_user: bool  # needs a user namespace

    def unshare_prefix(self, first: int | None = None) -> list[str]:
        """Returns a command prefix that creates the namespaces. The command's first child is process 1 in them.

        With `first`, a process of another container, the children join the PID namespace of that process instead.
        Further options of unshare may follow the prefix.
        """
        unshare = [_tool_path("unshare")]
        if self.has_view or self.has_proc:
            unshare += _MOUNT
        if self.has_view:
            unshare.append("--uts")

        if first is None:
            unshare.append("--pid")
            if self.is_user:
                unshare += _AS_USER
            return unshare
        if self.is_user:  # nsenter would lose the right to mount
            return [*BARE_PYTHON, join_pid_namespace.__file__, str(first), *unshare]
        return [_tool_path("nsenter"), f"--target={first}", "--pid", "--no-fork", "--", *unshare]

    def mount_setup_script(self, home: Path) -> str:
        """Returns the shell commands that set up the mounts before the container's program starts."""
        if (home / mount_namespace.RECURSIVE).exists():
            return _RECURSIVE_READONLY + _VIEW
        if mount_namespace.uses_mount_namespace(home):
            return _VIEW
        return _PROC if self.has_proc else ""

    @property
    def drop_privileges_prefix(self) -> list[str]:
        """A command prefix that drops the right to mount, for the container's program."""
        return [_tool_path("setpriv"), "--ambient-caps=-all", "--inh-caps=-all"] if self.is_user else []


def detect_namespaces(scratch: Path, *, has_view: bool) -> NamespaceSupport | str:
    """Returns the namespaces that this process can create, or else the reason why not. Tests them in `scratch`.

    Blocks.
    """
    errors = {}
    # The best comes first: with its own /proc, and without a user namespace.
    for has_proc, is_user in itertools.product((True, False), (False, True)):
        namespaces = NamespaceSupport(has_view=has_view, has_proc=has_proc, is_user=is_user)
        error = _test_container_error(namespaces, scratch)
        if not error:
            return namespaces
        errors[namespaces] = error
    return errors[NamespaceSupport(has_view=has_view, has_proc=True, is_user=True)]


def nsenter_prefix(pid: int, cwd: Path) -> list[str]:
    """Returns a command prefix that enters the namespaces of the program `pid`. Raises OSError if it has ended.

    An earlier release may have started the program with fewer namespaces.
    """
    namespace_options = [option for kind, option in _NSENTER_OPTIONS.items() if not shares_namespace(pid, kind)]
    if not namespace_options:
        return []
    if "--user" in namespace_options:
        namespace_options.append("--preserve-credentials")
    return [_tool_path("nsenter"), f"--target={pid}", *namespace_options, f"--wd=/proc/{pid}/root{cwd}", "--"]


def setpriv_prefix(options: list[str]) -> list[str]:
    """Returns a command prefix that changes the privileges of a program; it is empty without options."""
    return [_tool_path("setpriv"), *options, "--"] if options else []


def shares_namespace(pid: int, kind: str) -> bool:
    """Returns whether a process is in the same namespace of this kind as the current one.

    Raises OSError if it has ended.
    """
    return Path(f"/proc/{pid}/ns/{kind}").readlink() == Path(f"/proc/self/ns/{kind}").readlink()


def _tool_path(name: str) -> str:
    return shutil.which(name, path=TOOLS) or name


def _test_container_error(namespaces: NamespaceSupport, scratch: Path) -> str:
    """Returns the reason why a test container with a volume cannot run in these namespaces; "" if it can."""
    delete_tree(scratch)
    scratch.mkdir()
    mounts = [Mount(container_path="/minik8s-probe/here", host_path=str(scratch), readonly=True)]
    sandbox = PodSandboxConfig(hostname="probe")
    try:
        if namespaces.has_view:
            config = ContainerConfig(mounts=mounts)
            bundle = EngineContainerSpec(id="", home=scratch, config=config, sandbox_id="", sandbox=sandbox)
            mount_namespace.prepare_rootfs(bundle, has_proc=namespaces.has_proc)
        script = f'dir=$1; shift; {namespaces.mount_setup_script(scratch)}exec "$@"'
        setup = ["/bin/sh", "-c", script, "probe", str(scratch)]
        check = ["test", "-d", "/minik8s-probe/here/rootfs" if namespaces.has_view else "/"]
        argv = [*namespaces.unshare_prefix(), "--fork", *setup, *namespaces.drop_privileges_prefix, *check]
        result = subprocess.run(argv, env={"PATH": TOOLS}, capture_output=True, text=True, timeout=PROBE_TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    finally:
        delete_tree(scratch)
    if result.returncode == 0:
        return ""
    return result.stderr.strip() or f"exit code {result.returncode}"
