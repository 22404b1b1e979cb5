"""In a cluster of two nodes, a claim's data has one owner, and `minik8s why` says when it is not in the claim."""

import json
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.conformance.containerd.views import busybox_layer
from tests.e2e.harness import MINIK8S, Cluster, run
from tests.helpers.waiting import wait_until
from tests.node.runtime.images.tars import directory, image, oci_archive, tar

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0 or not shutil.which("busybox"), reason="needs root and busybox for an image"),
]

IMAGE = "test.local/a:1"
_STAY = "trap exit TERM; sleep 999 & wait"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    home = tmp_path_factory.mktemp("own")
    layers = [busybox_layer(), tar(directory("data", 0o777))]
    archive = oci_archive(home / "image.tar", *image(layers, Env=["PATH=/bin"], Volumes={"/data": {}}), IMAGE)
    cluster = Cluster(home)
    mount = f"--mount={tmp_path_factory.getbasetemp()}"
    try:
        cluster.up("--stores=1", "--apiservers=1", "--schedulers=1", "--controllers=1", "--nodes=2", mount)
        cluster.minik8s("image load", str(archive))
        yield cluster
    finally:
        cluster.down("--delete")


def create(cluster: Cluster, kind: str, name: str, spec: dict[str, Any]) -> None:
    document = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    cluster.kubectl("create", "-f", "-", stdin=json.dumps(document))


def create_claim(cluster: Cluster, name: str, path: Path) -> None:
    size = {"storage": "1Gi"}
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": name}
    create(cluster, "PersistentVolume", name, common | {"capacity": size, "hostPath": {"path": str(path)}})
    create(cluster, "PersistentVolumeClaim", name, common | {"resources": {"requests": size}})


def create_user(cluster: Cluster, name: str, node: str, claim: str, script: str, at: str = "/data") -> None:
    container = {"name": "c", "image": IMAGE, "command": ["/box/sh", "-c", f"{script}; {_STAY}"]}
    containers = [container | {"volumeMounts": [{"name": "v", "mountPath": at}]}]
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]
    spec = {"nodeSelector": {"kubernetes.io/hostname": node}, "containers": containers, "volumes": volumes}
    create(cluster, "Pod", name, spec)


def warnings_of(cluster: Cluster, pod: str, reason: str) -> list[str]:
    events = cluster.get("events", f"--field-selector=involvedObject.name={pod},reason={reason}")["items"]
    return [event["message"] for event in events]


def why(cluster: Cluster, target: str) -> str:
    line = [MINIK8S, "why", "--kubeconfig", str(cluster.kubeconfig), target]
    return run(line, check=False, environment=cluster.environment).stdout


def test_replacement_waits_for_the_deleted_pod_of_a_frozen_kubelet_but_not_for_a_living_one(cluster, tmp_path):
    create_claim(cluster, "rows", tmp_path)
    create_user(cluster, "old", "node-1", "rows", "touch /data/old")
    wait_until((tmp_path / "old").exists)
    kubelet = cluster.processes()["kubelet-node-1"]
    os.kill(kubelet.pid, signal.SIGSTOP)
    try:
        create_user(cluster, "living", "node-0", "rows", "touch /data/living")
        wait_until((tmp_path / "living").exists)

        cluster.kubectl("delete", "pod", "old", "--force")
        create_user(cluster, "new", "node-0", "rows", "touch /data/new")
        wait_until(lambda: warnings_of(cluster, "new", "FailedMount") or (tmp_path / "new").exists())
        assert not (tmp_path / "new").exists()
        assert "the pod default/old on the node node-1" in why(cluster, "pod/new")
    finally:
        os.kill(kubelet.pid, signal.SIGCONT)
    wait_until((tmp_path / "new").exists)
    assert "default/old on the node node-1" in warnings_of(cluster, "living", "VolumeSharedByNodes")[0]


def test_why_names_the_volume_of_the_image_that_a_pod_writes_to_beside_its_claim(cluster, tmp_path):
    create_claim(cluster, "beside", tmp_path)
    create_user(cluster, "db", "node-0", "beside", "echo 1 >/data/rows", at="/pgdata")
    cluster.kubectl("wait", "pod/db", "--for=condition=Ready", "--timeout=120s")
    wait_until(lambda: warnings_of(cluster, "db", "DataBesideClaim"))
    for target in ("pod/db", "pvc/beside"):
        assert "writes to /data" in why(cluster, target)
