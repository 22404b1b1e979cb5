"""The scripts of the README set up everything that they need in a fresh clone."""

import os
import subprocess
from pathlib import Path

import pytest

from tests import readme
from tests.e2e.harness import strays

pytestmark = pytest.mark.installation


def test_readme_scripts_run_a_grpc_watch_across_a_failover_in_a_fresh_clone(repository: Path, home: Path) -> None:
    clone = home / "minik8s"
    subprocess.run(["git", "clone", "-q", repository, clone], check=True)
    environment = os.environ | {"XDG_DATA_HOME": str(home / "data"), "KUBECONFIG": str(home / "kubeconfig")}
    environment.pop("MINIK8S_VENV", None)
    script = "\n".join(f"{line} || exit" if line[-1] != "&" else line for line in readme.commands("Kill a leader"))
    try:
        done = subprocess.run(["bash", "-c", script], cwd=clone, env=environment, capture_output=True, text=True)
    finally:
        subprocess.run([clone / "scripts/down", "--delete"], env=environment, capture_output=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not (clone / ".venv/bin/pytest").exists(), "these scripts need no tools for development"
    assert not strays(home)
