"""The wait for a rollout, with an API that has one Deployment and one pod."""

import pytest

from minik8s.api.documents import Document
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.outdated_workloads import OutdatedWorkload
from minik8s.cluster.workload_restart import WorkloadRestart

WORKLOAD = OutdatedWorkload("Deployment", "default", "web", "shop:dev", is_always_pulled=False)


class OnePodApi:
    def __init__(self, available: int, container: Document) -> None:
        self.template: Document = {"metadata": {}}
        self.status = {"replicas": 1, "updatedReplicas": 1, "availableReplicas": available}
        self.container = container

    def patch(self, path: str, changes: Document) -> None:
        self.template = changes["spec"]["template"]

    def get(self, path: str) -> Document:
        if "/pods" in path:
            metadata = {"name": "web-1", **self.template["metadata"]}
            return {"items": [{"metadata": metadata, "status": {"containerStatuses": [self.container]}}]}
        metadata = {"name": "web", "namespace": "default"}
        return {"kind": "Deployment", "metadata": metadata, "spec": {"template": self.template}, "status": self.status}


@pytest.mark.parametrize(
    ("available", "container", "message"),
    [
        (0, {"state": {"waiting": {"reason": "ImagePullBackOff"}}}, "web-1 of deployment/web is in ImagePullBackOff"),
        (0, {"state": {"running": {}}, "restartCount": 2}, "web-1 of deployment/web is in CrashLoopBackOff"),
        (1, {"state": {"terminated": {"exitCode": 1}}}, "a new container of deployment/web has exited"),
    ],
)
def test_new_pod_that_fails_ends_the_wait_with_its_reason(available, container, message):
    restart = WorkloadRestart(OnePodApi(available, container))
    restart.begin(WORKLOAD)
    with pytest.raises(ClusterError, match=message):
        restart.wait(WORKLOAD)
