"""Schedulers and controllers that stand by take over from those that hang."""

import signal
import tempfile
from pathlib import Path

import pytest

from tests.e2e.harness import MINIK8S, Cluster, run

pytestmark = pytest.mark.long


def test_standby_scheduler_and_controllers_roll_out_a_deployment_when_leaders_hang() -> None:
    with tempfile.TemporaryDirectory(prefix="m8s-") as directory:  # a short path: unix sockets live below it
        cluster = Cluster(Path(directory))
        kubectl = [MINIK8S, "kubectl", "--kubeconfig", str(cluster.kubeconfig)]
        hanging = []
        try:
            cluster.up("--engine", "fake", "--nodes", "1", "--stores", "1")
            hanging = [cluster.processes()[name] for name in ("scheduler", "controllers")]
            for process in hanging:
                process.kill(signal.SIGSTOP)
            run([*kubectl, "create", "deployment", "web", "--image=any"])
            run([*kubectl, "rollout", "status", "deployment/web", "--timeout=60s"])
        finally:
            for process in hanging:
                process.kill(signal.SIGCONT)
            print(cluster.logs())
            cluster.minik8s("down", "--delete", check=False)
