"""An ordinary user types the commands of docs/by-hand.md into one shell, and gets the output that the page shows."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import tutorials
from tests.e2e.harness import AS_NOBODY, NOBODY, ROOT, interpreter_of_anyone

# The page has fixed ports, and a failed step leaves processes behind.
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
WITH_LOOPBACK = ["bash", "-c", 'ip link set lo up && "$@"; exit $?', "-"]
LIST_PROCESSES = "echo left: $(cat /proc/[0-9]*/comm 2> /dev/null | sort -u | grep -vxE 'bash|cat|sort|grep|timeout')"


@pytest.mark.long
def test_components_that_are_started_by_hand_run_a_pod_that_answers(directory: Path) -> None:
    if os.getuid() or not all(map(shutil.which, ("openssl", "curl"))) or not (interpreter := interpreter_of_anyone()):
        pytest.skip("needs root, openssl, curl, and a Python that every user can run")
    command, environment = interpreter
    (directory / "minik8s").write_text(f'#!/bin/sh\nexec {shlex.join(command[len(AS_NOBODY) :])} "$@"\n')
    (directory / "minik8s").chmod(0o755)
    os.chown(directory, NOBODY, NOBODY)
    steps = tutorials.steps_of(ROOT / "docs/by-hand.md")
    script = "".join(block for _, block, _ in steps) + LIST_PROCESSES
    done = subprocess.run(
        [*ISOLATED, *WITH_LOOPBACK, *AS_NOBODY, "timeout", "200", "bash", "-ec", script],
        cwd=directory,
        env=environment | {"HOME": str(directory), "PATH": f"{directory}:/usr/bin:/bin:/usr/sbin:/sbin"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    logs = "".join(f"\n{log.name}:\n{log.read_text()}" for log in directory.glob("by-hand/logs/*.log"))
    print(done.stdout, logs)
    assert done.returncode == 0
    shown = "".join(output for _, _, output in steps).splitlines()
    assert tutorials.missing_lines(shown, done.stdout) == []
    assert done.stdout.endswith("left:\n") and "Traceback" not in logs
