"""Tries an engine as a user would: starts a small cluster in a temporary directory, and runs a pod to its end."""

import shutil
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

from minik8s.kit.process.python import PYTHON

_TIMEOUT_S = 60
_IMAGE = "localhost/doctor:1"  # No other machine is asked for it.
_SMALLEST = ("--stores=1", "--apiservers=1", "--nodes=1")
_WHY_WAITING = "jsonpath={.status.phase} {.status.containerStatuses[0].state}"


class _StepFailed(Exception):
    """A command of the trial has failed."""


def try_engine(engine: str) -> str:
    """Returns what failed; "" if a pod has run. No cluster, file or kubeconfig of the user changes."""
    with tempfile.TemporaryDirectory(prefix="minik8s-", ignore_cleanup_errors=True) as name:
        directory = Path(name)
        cluster = ("--name=doctor", f"--data-dir={directory}")
        try:
            _run_pod(engine, directory, cluster)
        except _StepFailed as failure:
            return str(failure)
        finally:
            with suppress(_StepFailed):  # A start that fails leaves no cluster.
                _minik8s("down", *cluster, "--delete")
    return ""


def _run_pod(engine: str, directory: Path, cluster: tuple[str, ...]) -> None:
    kubeconfig = f"--kubeconfig={directory / 'kubeconfig'}"
    program = shutil.which("true") or "/bin/true"
    _minik8s("up", *cluster, kubeconfig, f"--engine={engine}", *_SMALLEST)
    if engine == "oci":
        archive = str(directory / "image.tar")
        _minik8s("image", "build", _IMAGE, program, "--output", archive)
        _minik8s("image", "load", archive, *cluster)
    kubectl = ("kubectl", kubeconfig)
    _minik8s(*kubectl, "run", "doctor", f"--image={_IMAGE}", "--restart=Never", "--command", "--", program)
    try:
        _minik8s(*kubectl, "wait", "pod/doctor", "--for=jsonpath={.status.phase}=Succeeded", f"--timeout={_TIMEOUT_S}s")
    except _StepFailed:
        state = _minik8s(*kubectl, "get", "pod/doctor", "-o", _WHY_WAITING)
        raise _StepFailed(f"a pod did not succeed within {_TIMEOUT_S} s: {state}") from None


def _minik8s(*arguments: str) -> str:
    """Runs a command of minik8s, and returns its output."""
    line = [*PYTHON, "-m", "minik8s.cli.entry", *arguments]
    try:
        done = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=5 * _TIMEOUT_S)
    except subprocess.TimeoutExpired as error:
        raise _StepFailed(f"minik8s {arguments[0]} did not end within {error.timeout:g} s") from None
    if done.returncode:
        last_line = (done.stderr or done.stdout).strip().rpartition("\n")[2]
        raise _StepFailed(f"minik8s {arguments[0]}: {last_line}")
    return done.stdout
