"""`kubectl top` and `kubectl autoscale`, as a tutorial types them, on a cluster that looks twice a second."""

from pathlib import Path

import pytest

from tests.e2e.harness import Cluster
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("kubectl_or_skip")]

_DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: c
        image: any
        command: [sh, -c, "while [ -e /load/busy ]; do sleep 0.02; done; exec sleep 600"]
        resources: {requests: {cpu: 10m}}
        volumeMounts: [{name: load, mountPath: /load}]
      volumes: [{name: load, hostPath: {path: /load}}]
"""
_PATIENCE = '{"spec": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 1}}}}'


def test_hpa_scales_a_deployment_up_under_load_and_down_afterwards(directory: Path) -> None:
    cluster, busy = Cluster(directory), directory / "load/busy"
    busy.parent.mkdir()
    busy.touch()
    settings = ("metrics.metric-resolution=500ms", "controllers.horizontal-pod-autoscaler-sync-period=500ms")
    flags = [part for setting in settings for part in ("--extra-config", setting)]
    try:
        cluster.up("--stores", "1", "--apiservers", "1", "--nodes", "1", "--mount", f"{busy.parent}:/load:ro", *flags)
        cluster.kubectl("apply", "-f", "-", stdin=_DEPLOYMENT)
        cluster.kubectl("autoscale", "deployment", "web", "--min=1", "--max=2", "--cpu-percent=50")
        cluster.kubectl("patch", "hpa", "web", "--type=merge", "-p", _PATIENCE)

        def wait_for_size(replicas: int) -> None:
            size = f"--for=jsonpath={{.spec.replicas}}={replicas}"
            cluster.kubectl("wait", "deployment/web", size, "--timeout=60s")

        wait_for_size(2)
        assert "node-0" in cluster.kubectl("top", "nodes")
        wait_until(
            lambda: cluster.kubectl("top", "pods", "--containers", "--no-headers").count(" c ") == 2, "both in `top`"
        )
        wait_until(lambda: "SuccessfulRescale" in cluster.kubectl("describe", "hpa", "web"), "the event")
        busy.unlink()
        wait_for_size(1)
    finally:
        print(cluster.logs())
        cluster.minik8s("down", "--delete", check=False)
