"""The first process of a pod's shared PID namespace runs with every kind of `sleep`, and reaps orphans."""

import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kit.linux.search_paths import SYSTEM_PATH
from minik8s.node.runtime.engines import pause
from tests.helpers.root import needs_sys_admin
from tests.helpers.waiting import wait_until

pytestmark = needs_sys_admin
_ENTER = [shutil.which("unshare"), "--pid"]


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "a b").mkdir()
    yield tmp_path / "a b"
    pause.stop(tmp_path / "a b")


@pytest.fixture
def tools(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory whose programs take the place of the machine's."""
    monkeypatch.setattr(pause, "TOOLS", f"{tmp_path}:{SYSTEM_PATH}")
    return tmp_path


def install(path: Path, script: str) -> None:
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def start(home: Path) -> Path:
    """Returns the directory of the process in /proc, once it sleeps."""
    pause.start(home, _ENTER, [])
    process = pause.find_process(home)
    assert process
    directory = Path(f"/proc/{process.pid}")
    wait_until(lambda: (directory / "cmdline").read_bytes().split(b"\0")[1:] == [b"infinity", b""])
    return directory


def ignores_children(directory: Path) -> bool:
    status = dict(line.split(":", 1) for line in (directory / "status").read_text().splitlines())
    return bool(int(status["SigIgn"], 16) & 1 << signal.SIGCHLD - 1)


def test_process_is_named_pause_and_lets_the_kernel_reap_orphans(home):
    directory = start(home)
    assert (directory / "comm").read_text() == "pause\n"
    assert ignores_children(directory)


def test_sleep_that_goes_by_the_name_of_its_file_runs_by_that_name(home, tools):
    install(tools / "sleep", f'[ "${{0##*/}}" = sleep ] && exec {shutil.which("sleep")} "$@"')
    assert (start(home) / "comm").read_text() == "sleep\n"


def test_process_runs_with_an_env_that_cannot_ignore_signals(home, tools):
    install(tools / "env", "exit 1")
    assert (start(home) / "comm").read_text() == "pause\n"
