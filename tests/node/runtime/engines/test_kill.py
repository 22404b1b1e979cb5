"""Which processes of a container are killed."""

import os
import signal

import pytest

from minik8s.node.runtime.engines import kill


def test_kill_spares_only_the_parent_process_outside_the_container(monkeypatch: pytest.MonkeyPatch) -> None:
    # nsenter (2) waits for a command (3), which has created a PID namespace of its own for its child (4).
    depths, parents, killed = {os.getpid(): 1, 2: 1, 3: 2, 4: 3, 5: 1}, {2: 1, 3: 2, 4: 3, 5: 1}, []
    monkeypatch.setattr(kill, "_namespace_depth", depths.__getitem__)
    monkeypatch.setattr(kill, "_parent_pid_or_zero", parents.__getitem__)
    monkeypatch.setattr(kill, "_send_signal", lambda pid, number: killed.append((pid, number)))
    kill.kill_processes([2, 3, 4, 5])
    assert killed == [(3, signal.SIGKILL), (4, signal.SIGKILL), (5, signal.SIGKILL)]
