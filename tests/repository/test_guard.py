"""Nothing outlives a test run, however that ends."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.processes.process_identity import find_process
from tests.e2e.harness import MINIK8S, strays
from tests.helpers.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
# A test run that has started something in a session of its own, as clusters are, and is about to do something else.
RUN = """
import os, subprocess, sys, time
from tests.helpers import guard
del os.environ[guard.MARK]
watch = guard.start(sys.argv[1], 0.1)
left = subprocess.Popen(["sleep", "600"], start_new_session=True)
print(left.pid, flush=True)
if sys.argv[2] == "end":
    watch.communicate()
else:
    for _ in range(6000):  # Python handles a signal that comes just before a sleep only after it.
        time.sleep(0.1)
"""


@pytest.fixture
def place() -> Iterator[Path]:
    """A short path, for unix sockets live below it."""
    made = Path(tempfile.mkdtemp(prefix="m8s-"))
    yield made
    shutil.rmtree(made, ignore_errors=True)


@pytest.mark.long
@pytest.mark.parametrize("how", ["end", "SIGINT", "SIGKILL"])
def test_processes_left_by_a_test_run_are_killed(how: str) -> None:
    line = [sys.executable, "-c", RUN, f"test-{os.getpid()}-{how}", how]
    with subprocess.Popen(line, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as run:
        assert run.stdout is not None
        left = int(run.stdout.readline())
        if how != "end":
            assert find_process(left), "it runs until the run ends"
            run.send_signal(signal.Signals[how])
    wait_until(lambda: find_process(left) is None, "the end of what was left")


@pytest.mark.long
def test_cluster_is_stopped_and_deleted_when_the_test_run_is_killed(place: Path) -> None:
    small = ["--stores=1", "--apiservers=1", "--nodes=1", f"--kubeconfig={place}/kubeconfig", f"--data-dir={place}"]
    code = f"""
import os, subprocess
from tests.helpers import guard
del os.environ[guard.MARK]
guard.start("test-{os.getpid()}-cluster", 0.1)
subprocess.run({[MINIK8S, "up", "--name", "left", *small]!r}, check=True)
os.kill(os.getpid(), 9)
"""
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, stdout=subprocess.DEVNULL, check=False)
    wait_until(lambda: not strays(place) and not place.exists(), "the end of the cluster")
