"""Clusters that are forked from a snapshot, as tests use them."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.process.file_locks import is_locked
from minik8s.testing import Cluster
from minik8s.testing.cluster_handle import ClusterHandle
from tests.e2e.harness import strays
from tests.helpers.waiting import wait_until

KILLED = """
import os
from minik8s.testing import Cluster

def test_with_a_fork():
    with Cluster(stores=1, apiservers=1, nodes=0, engine="fake") as cluster:
        with cluster.snapshot() as snapshot, snapshot.fork() as fork:
            print("the fork runs in", fork.directory, flush=True)
            os.kill(os.getpid(), 9)
"""


def _pods(cluster: ClusterHandle) -> dict[str, tuple[str, str, str]]:
    """The uid, IP and start time of each pod."""
    items = json.loads(cluster.kubectl("get", "pods", "--output=json"))["items"]
    return {
        pod["metadata"]["name"]: (pod["metadata"]["uid"], pod["status"]["podIP"], pod["status"]["startTime"])
        for pod in items
    }


@pytest.mark.long
def test_forks_begin_with_the_same_state_and_share_nothing() -> None:
    with Cluster(stores=1, apiservers=1, nodes=1, engine="fake") as cluster:
        cluster.kubectl("create", "deployment", "web", "--image=any", "--replicas=2")
        cluster.wait("deployment/web", "Available")
        pods = _pods(cluster)
        with cluster.snapshot() as snapshot:
            cluster.kubectl("delete", "deployment/web")
            with snapshot.fork() as one, snapshot.fork() as other:
                assert _pods(one) == _pods(other) == pods
                assert is_locked(one.directory / LOCK_FILE), "other machines must see that the fork runs"
                # The controllers, the scheduler and the node of a fork continue to work.
                one.kubectl("scale", "deployment/web", "--replicas=4")
                one.wait("deployment/web", "jsonpath={.status.readyReplicas}=4")
                assert _pods(one).items() > pods.items()
                with other.api_fault("error", resources="configmaps", user_agent="minik8s-kubectl") as fault:
                    one.kubectl("create", "configmap", "a")
                    with pytest.raises(Exception, match="Internal error occurred"):
                        other.kubectl("create", "configmap", "a")
                assert len(fault.hits) == 1
                assert _pods(other) == pods
                with pytest.raises(ClusterError, match="share one process"), one.killed("store-0"):
                    pass


WORK = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: work}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
WITH_WORK = """
apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  containers: [{name: c, image: any, volumeMounts: [{name: work, mountPath: /work}]}]
  volumes: [{name: work, persistentVolumeClaim: {claimName: work}}]
"""


@pytest.mark.long
def test_a_snapshot_can_be_forked_after_its_process_was_killed() -> None:
    with Cluster(stores=1, apiservers=1, nodes=0, engine="fake") as cluster:
        cluster.kubectl("create", "configmap", "a")
        with cluster.snapshot() as snapshot:
            with snapshot.fork() as fork:
                state = read_state(fork.directory.parent)
            assert state
            (process,) = (task.process for task in state.tasks if task.process)
            process.kill(signal.SIGKILL)
            with snapshot.fork() as fork:
                assert fork.kubectl("get", "configmap/a", "--output=name") == "configmap/a\n"


@pytest.mark.long
def test_pods_of_a_fork_use_volumes_that_were_provisioned_before() -> None:
    with Cluster(stores=1, apiservers=1, nodes=1, engine="fake") as cluster:
        cluster.kubectl("apply", "-f", "-", stdin=WORK + "---" + WITH_WORK.replace("NAME", "first"))
        cluster.wait("pod/first", "Ready")
        with cluster.snapshot() as snapshot:
            cluster.kubectl("delete", "pod/first", "pvc/work")
            with snapshot.fork() as fork:
                fork.kubectl("apply", "-f", "-", stdin=WITH_WORK.replace("NAME", "second"))
                fork.wait("pod/second", "Ready")


@pytest.mark.long
def test_killed_pytest_leaves_no_processes_or_files_of_forked_clusters() -> None:
    with tempfile.TemporaryDirectory(prefix="m8s-") as name:  # Unix sockets need short paths.
        place, home = Path(name), Path(name, f"minik8s-test-{os.getuid()}")
        (place / "test_it.py").write_text(KILLED)
        line = [sys.executable, "-m", "pytest", "-s", "-p", "no:cacheprovider", "test_it.py"]
        environment = os.environ | {"TMPDIR": name}
        run = subprocess.run(line, cwd=place, env=environment, capture_output=True, text=True, timeout=300)
        assert "the fork runs in" in run.stdout, run.stdout + run.stderr
        wait_until(lambda: not [*home.glob("[!.]*")] and not strays(place), lambda: f"the end of {strays(place)}")
