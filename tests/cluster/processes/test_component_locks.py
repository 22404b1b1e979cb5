"""Locked files that end with their holder."""

import subprocess
import sys
from pathlib import Path

from minik8s.cluster.processes.component_locks import hold_shared_lock, is_locked


def test_lock_is_held_until_the_last_context_exits(tmp_path: Path) -> None:
    path = tmp_path / "x.down"
    assert not is_locked(path)
    with hold_shared_lock(path):
        with hold_shared_lock(path):
            assert is_locked(path)
        assert is_locked(path)
    assert not is_locked(path)


def test_lock_is_released_when_its_holder_is_killed(tmp_path: Path) -> None:
    path = tmp_path / "x.down"
    code = """import sys, pathlib
from minik8s.cluster.processes.component_locks import hold_shared_lock
with hold_shared_lock(pathlib.Path(sys.argv[1])):
    print()
    input()"""
    with subprocess.Popen([sys.executable, "-c", code, path], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        holder.stdout.readline()
        assert is_locked(path)
        holder.kill()
    assert not is_locked(path)
