"""In generated histories, a pod reads exactly what was written to its path on its node. No event excuses a difference.

The oracle is one set of files for each node, and the node of each volume's first pod.
"""

import json
import os
import random
import signal
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

import pytest

from tests.e2e.harness import Cluster
from tests.helpers.factories import pod_document
from tests.helpers.thorough import IS_THOROUGH
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")]

NODES = ("node-0", "node-1")
PATHS = {"a": "/mnt/data", "twin": "/mnt/data", "inner": "/mnt/data/inner", "apart": "/mnt/other"}
STEPS = 30


class History:
    """A cluster with its oracle."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self.rng = random.Random(seed)
        self.files: dict[str, set[PurePosixPath]] = {node: set() for node in NODES}
        self.ties: dict[str, str] = {}
        self.pods = 0

    def create(self, kind: str, name: str, spec: dict) -> None:
        document = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.cluster.kubectl("create", "-f", "-", stdin=json.dumps(document))

    def create_volume(self, name: str) -> None:
        size = {"storage": "1Gi"}
        common = {"accessModes": ["ReadWriteOnce"], "storageClassName": name}
        self.create("PersistentVolume", name, common | {"capacity": size, "hostPath": {"path": PATHS[name]}})
        self.create("PersistentVolumeClaim", name, common | {"resources": {"requests": size}})

    def start_pod(self, volume: str, *, is_claimed: bool, node: str = "") -> str:
        """Creates a pod that lists the files at a volume's path, and adds one with its own name."""
        self.pods += 1
        name = f"pod-{self.pods}"
        script = f"cd /v; find . -type f; touch {name}"
        container = {
            "image": "any",
            "command": ["sh", "-ec", script],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}],
        }
        source = (
            {"persistentVolumeClaim": {"claimName": volume}} if is_claimed else {"hostPath": {"path": PATHS[volume]}}
        )
        spec = {"restartPolicy": "Never", "volumes": [{"name": "v", **source}]}
        spec |= {"nodeSelector": {"kubernetes.io/hostname": node}} if node else {}
        self.create("Pod", name, pod_document(container=container, spec=spec)["spec"])
        if is_claimed and node:
            self.ties.setdefault(volume, node)
        return name

    def check_pod(self, name: str, volume: str, node: str) -> None:
        wait_until(lambda: self.cluster.get("pod", name)["status"]["phase"] == "Succeeded", f"the end of {name}")
        assert self.cluster.get("pod", name)["spec"]["nodeName"] == node
        path = PurePosixPath(PATHS[volume])
        seen = {path / line for line in self.cluster.kubectl("logs", name).split()}
        assert seen == {file for file in self.files[node] if file.is_relative_to(path)}
        self.files[node].add(path / name)
        self.cluster.kubectl("delete", "pod", name)

    def run_pod(self, volume: str) -> None:
        is_claimed = self.rng.random() < 0.7
        node = self.rng.choice(["", "", *NODES])
        name = self.start_pod(volume, is_claimed=is_claimed, node=node)
        self.check_pod(name, volume, node or (self.ties.setdefault(volume, NODES[0]) if is_claimed else NODES[0]))

    def drain(self, volume: str) -> None:
        drained, other = self.rng.sample(NODES, 2)
        self.cluster.kubectl("drain", drained, "--force")
        name = self.start_pod(volume, is_claimed=True)
        node = self.ties.setdefault(volume, other)
        wait_until(lambda: self.cluster.get("pod", name)["status"].get("conditions"), "the scheduler's decision")
        self.cluster.kubectl("uncordon", drained)
        self.check_pod(name, volume, node)

    def create_again(self, volume: str) -> None:
        self.cluster.kubectl("delete", f"pvc/{volume}", f"pv/{volume}")
        self.ties.pop(volume, None)
        self.create_volume(volume)

    def pause_kubelet(self, volume: str) -> None:
        paused, other = self.rng.sample(NODES, 2)
        other_volume = self.rng.choice(sorted(PATHS.keys() - {volume}))
        kubelet = self.cluster.processes()[f"kubelet-{paused}"]
        os.kill(kubelet.pid, signal.SIGSTOP)
        try:
            late = self.start_pod(volume, is_claimed=True, node=paused)
            self.check_pod(self.start_pod(other_volume, is_claimed=True, node=other), other_volume, other)
        finally:
            os.kill(kubelet.pid, signal.SIGCONT)
        self.check_pod(late, volume, paused)

    def restore(self) -> None:
        backup = str(self.cluster.data_directory / f"backup-{self.pods}")
        self.cluster.minik8s("backup", backup, "--volumes")
        self.cluster.down("--delete")
        self.cluster.minik8s("restore", backup, "--kubeconfig", str(self.cluster.kubeconfig), "--wait=240")


@pytest.fixture
def two_nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    home: Path = tmp_path_factory.mktemp("history")
    cluster = Cluster(home)
    try:
        cluster.up("--stores=1", "--apiservers=1", "--nodes=2")
        yield cluster
    finally:
        print(cluster.kubectl("get", "events", check=False))
        cluster.down("--delete")


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", range(3))
def test_pod_reads_what_was_written_to_its_path_on_its_node(two_nodes: Cluster, seed: int) -> None:
    history = History(two_nodes, seed)
    for volume in PATHS:
        history.create_volume(volume)
    steps = [history.run_pod, history.run_pod, history.drain, history.create_again, history.pause_kubelet]
    restored_at = history.rng.randrange(3, STEPS - 3)
    for number in range(STEPS):
        history.rng.choice(steps)(history.rng.choice(sorted(PATHS)))
        if number == restored_at:
            history.restore()
