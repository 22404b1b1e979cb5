"""The engine `process` finds its namespaces on machines with other programs than ours."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.node.runtime.engines import namespace, process
from minik8s.node.runtime.engines.container_paths import ContainerPaths
from tests.helpers.root import needs_sys_admin


@needs_sys_admin
def test_volumes_need_neither_the_programs_hostname_pivot_root_and_umount_nor_silent_tools(tmp_path, monkeypatch):
    for name in ("unshare", "setpriv"):
        (tmp_path / name).symlink_to(shutil.which(name, path=namespace.TOOLS))
    scripts = {
        "mount": f'echo hint >&2; exec {shutil.which("mount")} "$@"',
        "test": f'test "$@" && test "$({shutil.which("uname")} -nr)" = "probe {os.uname().release}"',
    }
    for name, script in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setattr(namespace, "TOOLS", str(tmp_path))
    assert isinstance(namespace.detect_namespaces(tmp_path / "probe", has_view=True), namespace.NamespaceSupport)


@pytest.mark.long
@needs_sys_admin
def test_volumes_work_with_a_python_that_needs_its_library_path(tmp_path):
    python = tmp_path / "python=3"  # `env` would take this path for a variable.
    python.write_text(f'#!/bin/sh\n[ "$LD_LIBRARY_PATH" = "/my libs" ] && exec {sys.executable} "$@"\n')
    python.chmod(0o755)
    script = f"""
import pathlib, sys
sys.executable = "{python}"
from minik8s.node.runtime.engines.namespace import detect_namespaces
assert detect_namespaces(pathlib.Path("{tmp_path}/probe"), has_view=True).has_view"""
    subprocess.run([sys.executable, "-c", script], env={**os.environ, "LD_LIBRARY_PATH": "/my libs"}, check=True)


def test_directory_on_path_that_cannot_be_searched_is_skipped():
    place = ContainerPaths(Path("/"), {}, lambda path: path)
    assert process.resolve_program("sh", {"PATH": f"/{'x' * 300}:/bin"}, place) == "/bin/sh"


@needs_sys_admin
def test_container_that_joins_the_processes_of_a_user_is_ended_by_a_broken_pipe():
    support = namespace.NamespaceSupport(has_view=False, has_proc=False, is_user=True)
    pause = [*support.unshare_prefix(), "--fork", "sh", "-c", "read -r pid _ </proc/self/stat; echo $pid; exec cat"]
    with subprocess.Popen(pause, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first:
        prefix = support.unshare_prefix(int(first.stdout.readline()))
        line = subprocess.check_output([*prefix, "grep", "SigIgn", "/proc/self/status"])
    ignored = int(line.split()[1], 16)
    assert [number for number in (signal.SIGPIPE, signal.SIGXFSZ) if ignored & 1 << number - 1] == []
