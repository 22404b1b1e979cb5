"""A user's home and pytest process."""

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

SMALL = [f"-ominik8s_{setting}" for setting in ("engine=fake", "stores=1", "apiservers=1", "nodes=1")]


def home_with(directory: Path, server: str) -> dict[str, str]:
    """Writes the user's kubeconfig, and returns the environment that leads to it."""
    kubeconfig = {
        "current-context": "prod",
        "contexts": [{"name": "prod", "context": {"cluster": "prod", "user": "me"}}],
        "clusters": [{"name": "prod", "cluster": {"server": server}}],
        "users": [{"name": "me", "user": {"token": "t"}}],
    }
    (directory / ".kube").mkdir()
    (directory / ".kube/config").write_text(json.dumps(kubeconfig))
    return {"HOME": str(directory)}


def run_pytest(directory: Path, source: str, *arguments: str, settings: Sequence[str] = SMALL, **variables: str) -> str:
    """Runs a file of tests in a home of its own, with only the plugins that `arguments` name. Returns the output."""
    (directory / "test_user.py").write_text(source)
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("KUBE", "ETCDCTL_")) and not name.lower().endswith("_proxy")
    }
    environment |= {"HOME": str(directory)} | variables
    line = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "minik8s.testing.plugin", *settings]
    done = subprocess.run(
        [*line, *arguments], cwd=directory, env=environment, capture_output=True, text=True, timeout=300
    )
    print(done.stdout, done.stderr)
    return done.stdout + done.stderr
