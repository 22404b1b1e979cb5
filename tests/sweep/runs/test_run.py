"""When a run has settled: scripts that are idle for a while, and those that always fail."""

import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from minik8s.sweep.observation.changes import ChangedObjects, ChangeLog, StoreChange
from minik8s.sweep.runs.run import Run, RunEnvironment, RunTimeouts
from minik8s.sweep.setup.program import Programs, SweptProgram


class NoRequests:
    watching = frozenset(("controller",))

    def new(self) -> list[Any]:
        return []


def settle(
    script: str,
    directory: Path,
    timeouts: RunTimeouts,
    on_poll: Callable[[ChangeLog], None] = lambda log: None,
    controller: str = "",
) -> Programs:
    """Wait until a run with this Python script, and perhaps a controller, has settled without the expected objects."""
    log = ChangeLog()
    lines = [("script", script), *([("controller", controller)] if controller else [])]
    programs = Programs(
        [SweptProgram([sys.executable, "-S", "-c", line], {}, directory / user, user) for user, line in lines]
    )
    requests: Any = NoRequests()
    no_cluster: Any = None

    def passed_s() -> float:
        on_poll(log)
        return 0.1

    environment = RunEnvironment(
        no_cluster, programs, requests, requests, passed_s, make_request=lambda: None, cancelled=threading.Event()
    )
    programs.start()
    try:
        run = Run(environment, ChangedObjects(log, {}), timeouts, frozenset())
        run._scripts = None if controller else frozenset((0,))
        assert not run._settle(lambda: False)
        return programs
    finally:
        programs.stop()


def test_a_script_that_always_fails_is_not_waited_for(tmp_path: Path) -> None:
    programs = settle("raise SystemExit(3)", tmp_path, RunTimeouts(recover_s=0.5))
    assert 3 < len(programs.exit_codes) < 8


def test_a_script_may_take_long_if_it_is_not_idle_for_long(tmp_path: Path) -> None:
    """The time between two of its changes is shorter than the limit, and the whole time is longer."""
    end, polls = tmp_path / "end", 0
    script = f"import os, time\nwhile not os.path.exists({str(end)!r}): time.sleep(0.01)"

    def on_poll(log: ChangeLog) -> None:
        nonlocal polls
        polls += 1
        if polls % 5 == 0:
            log.changes.append(StoreChange("pods/default/a", b"{}", is_new=False, revision=polls, at_s=0.0))
        if polls == 50:
            end.touch()

    programs = settle(script, tmp_path, RunTimeouts(recover_s=0.5, script_s=2.0), on_poll)
    assert end.exists()
    assert not programs.exit_codes


def test_a_controller_beside_a_script_need_not_end(tmp_path: Path) -> None:
    """It has open watches, and the script has ended."""
    end = tmp_path / "end"
    script = f"import time; time.sleep(0.5); open({str(end)!r}, 'w')"
    timeouts = RunTimeouts(recover_s=0.5, script_s=3600.0)
    settle(script, tmp_path, timeouts, controller="import time; time.sleep(3600)")
    assert end.exists()
