"""The wait for a rollout, and its start, with APIs that have one workload."""

from contextlib import nullcontext

import msgspec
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
        (1, {"state": {"waiting": {}}, "lastState": {"terminated": {}}}, "deployment/web has exited"),
    ],
)
def test_new_pod_that_fails_ends_the_wait_with_its_reason(available, container, message):
    restart = WorkloadRestart(OnePodApi(available, container))
    restart.begin(WORKLOAD)
    with pytest.raises(ClusterError, match=message):
        restart.wait(WORKLOAD)


def test_only_new_pods_end_the_wait_and_so_do_their_init_containers():
    class OldAndNewPodApi(OnePodApi):
        has_listed = False

        def get(self, path: str) -> Document:
            if "/pods" not in path:
                return super().get(path)
            assert not self.has_listed, "the failure was overlooked"
            self.has_listed = True
            old = {"metadata": {"name": "old"}, "status": {"containerStatuses": [self.container]}}
            metadata = {"name": "new", **self.template["metadata"]}
            return {"items": [old, {"metadata": metadata, "status": {"initContainerStatuses": [self.container]}}]}

    restart = WorkloadRestart(OldAndNewPodApi(0, {"state": {"running": {}}, "restartCount": 2}))
    restart.begin(WORKLOAD)
    with pytest.raises(ClusterError, match="the new pod new of"):
        restart.wait(WORKLOAD)


@pytest.mark.parametrize(("policy", "has_failed"), [("Always", True), (None, False)])
def test_new_sidecar_that_exits_fails_the_rollout_and_an_init_container_does_not(policy, has_failed):
    class InitContainerApi(OnePodApi):
        def get(self, path: str) -> Document:
            if "/pods" not in path:
                return super().get(path)
            spec = {"initContainers": [{"name": "i", "restartPolicy": policy}]}
            return {"items": [{**self.template, "spec": spec, "status": {"initContainerStatuses": [self.container]}}]}

    restart = WorkloadRestart(InitContainerApi(1, {"name": "i", "state": {"terminated": {"exitCode": 0}}}))
    restart.begin(WORKLOAD)
    with pytest.raises(ClusterError, match="has exited") if has_failed else nullcontext():
        restart.wait(WORKLOAD)


class StatefulSetApi:
    """Has StatefulSets with these specs, by name, and the pods db-0 to db-3, of which only db-2 is ready."""

    def __init__(self, **specs: Document) -> None:
        self.specs = specs
        self.patched: list[str] = []
        self.deleted_uids: list[str] = []

    def get(self, path: str) -> Document:
        if "/pods" in path:
            return {"items": [self._pod(ordinal) for ordinal in range(4)]}
        spec = {"template": {"metadata": {}}, **self.specs[path.rpartition("/")[2]]}
        return {"metadata": {"namespace": "default"}, "spec": spec}

    def patch(self, path: str, changes: Document) -> None:
        self.patched.append(path.rpartition("/")[2])

    def send(self, method: str, path: str, options: Document, timeout_s: float) -> tuple[int, Document]:
        self.deleted_uids.append(options["preconditions"]["uid"])
        return 409, {}

    def _pod(self, ordinal: int) -> Document:
        metadata = {"name": f"db-{ordinal}", "namespace": "default", "uid": f"uid-{ordinal}"}
        return {"metadata": metadata, "status": {"conditions": [{"type": "Ready", "status": str(ordinal == 2)}]}}


STATEFULSET = OutdatedWorkload("StatefulSet", "default", "db", "shop:dev", False, pods=("db-0", "db-1", "db-2"))


@pytest.mark.parametrize(("partition", "uids"), [(0, ["uid-0", "uid-1"]), (1, ["uid-1"])])
def test_outdated_pods_that_would_block_the_rollout_of_a_statefulset_are_deleted(partition, uids):
    api = StatefulSetApi(db={"updateStrategy": {"rollingUpdate": {"partition": partition}}})
    WorkloadRestart(api).begin(STATEFULSET)
    assert (api.patched, api.deleted_uids) == (["db"], uids)


def test_workload_that_cannot_be_rolled_out_is_left_alone_and_does_not_stop_the_others():
    api = StatefulSetApi(manual={"updateStrategy": {"type": "OnDelete"}}, db={})
    manual = msgspec.structs.replace(STATEFULSET, name="manual")
    errors = WorkloadRestart(api).begin_all([manual, STATEFULSET])
    assert (api.patched, list(errors)) == (["db"], [manual])
    assert "has the updateStrategy OnDelete" in str(errors[manual])


def test_partition_of_a_statefulset_counts_from_its_first_ordinal():
    api = StatefulSetApi(db={"ordinals": {"start": 1}, "updateStrategy": {"rollingUpdate": {"partition": 1}}})
    WorkloadRestart(api).begin(msgspec.structs.replace(STATEFULSET, pods=("db-1", "db-3")))
    assert api.deleted_uids == ["uid-3"]


def test_paused_deployment_is_not_changed():
    api = StatefulSetApi(web={"paused": True})
    with pytest.raises(ClusterError, match="deployment/web is paused"):
        WorkloadRestart(api).begin(WORKLOAD)
    assert api.patched == []
