"""A running copy, in forks of one snapshot: it equals its source, stays at rest, and reacts to events."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from minik8s.api.documents import condition_status, is_ready, name_of, node_of
from minik8s.api.nodes.simulation import LOST, SIMULATED
from minik8s.cluster.faults.clock_skip import ClusterClock
from minik8s.testing.cluster import Cluster, KubectlError
from minik8s.testing.fault_injection import FaultInjection
from minik8s.testing.snapshots import ClusterSnapshot
from tests.helpers.waiting import wait_until
from tests.tools.cluster_copy import generated_dump as dump
from tests.tools.cluster_copy.generated_dump import Document

pytestmark = pytest.mark.long


def source_objects() -> list[Document]:
    a, b, c = (dump.node(f"node-{zone}", zone=f"zone-{zone}") for zone in "abc")
    sick = dump.node("node-sick", ready="False")
    sick["spec"]["taints"] = [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]
    demanding = {
        "schedulerName": "gang-scheduler",
        "runtimeClassName": "sandbox",
        "priorityClassName": "important",
        "readinessGates": [{"conditionType": "example.com/registered"}],
        "securityContext": {"sysctls": [{"name": "net.core.somaxconn", "value": "1024"}]},
    }
    crashing = dump.deployment("crashing", [b])
    crashing[2] = dump.pod("crashing-1", b, crashing[1], ready=False)
    mirror = dump.pod("etcd", a, namespace="kube-system")
    mirror["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "8d1f"}
    mirror["spec"] = {"nodeName": "node-a", "containers": [{"name": "app", "image": "etcd:3"}]}
    waiting = dump.pod("waiting", None)
    waiting["spec"]["schedulerName"] = "gang-scheduler"
    job_template = dump.template("migrate")
    job_template["spec"]["restartPolicy"] = "Never"
    done = {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True", "lastTransitionTime": dump.CREATED}]}
    job_spec = {"selector": {"matchLabels": {"app": "migrate"}}, "template": job_template, "ttlSecondsAfterFinished": 9}
    cron_spec = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": job_template}}}
    rules = [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["*"]}]
    webhook = {"name": "all.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": rules}
    webhook["clientConfig"] = {"service": {"namespace": "default", "name": "policy", "port": 80}}
    return [
        *(a, b, c, sick, mirror, waiting, *crashing),
        *dump.daemonset("logs", [a, b, c]),
        *dump.deployment("web", [a, b], **demanding),
        *dump.deployment("policy", [c]),
        *dump.statefulset("db", [a, b]),
        *(dump.service("policy"), dump.service("web"), dump.budget("web", 2)),
        dump.document("Job", "migrate", spec=job_spec, status=done),
        dump.document("CronJob", "report", apiVersion="batch/v1beta1", spec=cron_spec),
        dump.document(
            "ValidatingWebhookConfiguration",
            "policy",
            "",
            apiVersion="admissionregistration.k8s.io/v1",
            webhooks=[webhook],
        ),
    ]


class Fork:
    """A fork of the copy, whose time the test moves."""

    def __init__(self, cluster: FaultInjection) -> None:
        self.kubectl, self.api = cluster.kubectl, cluster._api
        self.clock = ClusterClock(cluster.record, cluster.directory)

    def objects(self, plural: str) -> dict[str, Document]:
        return {name_of(each): each for each in self.api.get(f"/api/v1/{plural}")["items"]}

    def pods_of(self, app: str) -> list[Document]:
        return list(self.objects(f"pods?labelSelector=app={app}").values())

    def revision(self) -> str:
        return self.api.get("/api/v1/namespaces")["metadata"]["resourceVersion"]

    def skip_until(self, is_reached: Callable[[], object]) -> None:
        wait_until(lambda: is_reached() or self.clock.skip(10))


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterSnapshot[FaultInjection]]:
    file: Path = tmp_path_factory.mktemp("copy") / "dump.json"
    file.write_text(dump.as_dump(source_objects()))
    with Cluster.copy_of(file) as cluster, cluster.snapshot() as saved:
        assert cluster.differences == []
        yield saved


@pytest.fixture
def fork(snapshot: ClusterSnapshot[FaultInjection]) -> Iterator[Fork]:
    with snapshot.fork() as cluster:
        yield Fork(cluster)


def test_copy_equals_its_source_and_nothing_is_written_while_time_passes(fork: Fork) -> None:
    def state(each: Document) -> tuple[object, ...]:
        return each["metadata"]["uid"], each["metadata"]["creationTimestamp"], node_of(each), is_ready(each)

    before = fork.revision()
    for _ in range(10):
        fork.clock.skip(60)
    copied = fork.objects("pods") | fork.objects("nodes")
    expected = {name_of(each): state(each) for each in source_objects() if each["kind"] in ("Pod", "Node")}
    assert {name: state(each) for name, each in copied.items()} == expected
    assert fork.revision() == before


def test_drain_replaces_pods_but_leaves_mirror_pods_and_waits_for_a_zone(fork: Fork) -> None:
    fork.kubectl("cordon", "node-a")
    fork.kubectl("delete", "pod", "web-5d8f7-0", "db-0", "--wait=false")
    fork.skip_until(lambda: [node_of(pod) != "node-a" and is_ready(pod) for pod in fork.pods_of("web")] == [True] * 2)
    fork.kubectl("drain", "node-a", "--ignore-daemonsets")
    assert {name for name, pod in fork.objects("pods").items() if node_of(pod) == "node-a"} == {"etcd", "logs-0"}
    fork.skip_until(lambda: condition_status(fork.objects("pods")["db-0"], "PodScheduled") == "False")

    labels = {dump.ZONE: "zone-a"}
    metadata = {"name": "node-new", "labels": labels, "annotations": {SIMULATED: "true"}}
    fork.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Node", "metadata": metadata}))
    fork.skip_until(lambda: is_ready(fork.objects("pods")["db-0"]))
    nodes = fork.objects("nodes")
    assert not nodes["node-a"]["status"].get("volumesAttached")
    assert [len(nodes[name]["status"]["volumesAttached"]) for name in ("node-new", "node-b")] == [1, 1]


def test_replacement_of_a_crashing_pod_does_not_become_ready(fork: Fork) -> None:
    fork.kubectl("delete", "pod", "crashing-1", "--wait=false")

    def has_started() -> bool:
        return [condition_status(pod, "ContainersReady") for pod in fork.pods_of("crashing")] == ["True"]

    fork.skip_until(has_started)
    assert not is_ready(fork.pods_of("crashing")[0])


def test_pods_of_a_lost_node_are_unready_until_it_returns(fork: Fork) -> None:
    def readiness() -> dict[str, bool]:
        return {name: is_ready(pod) for name, pod in fork.objects("pods").items() if node_of(pod) == "node-b"}

    before = readiness()
    fork.kubectl("annotate", "node", "node-b", f"{LOST}=true")
    fork.skip_until(lambda: not any(readiness().values()))
    assert [name for name, node in fork.objects("nodes").items() if is_ready(node)] == ["node-a", "node-c"]
    fork.kubectl("annotate", "node", "node-b", f"{LOST}-")
    wait_until(lambda: readiness() == before and is_ready(fork.objects("nodes")["node-b"]))


def test_copied_pod_says_that_it_has_no_log_and_no_program(fork: Fork) -> None:
    for arguments in (("logs", "db-0"), ("exec", "db-0", "--", "id")):
        with pytest.raises(KubectlError, match="is copied from another cluster"):
            fork.kubectl(*arguments)


def test_webhook_fails_once_its_pod_is_gone(fork: Fork) -> None:
    fork.kubectl("create", "configmap", "accepted")
    fork.kubectl("delete", "pod", "policy-5d8f7-0", "--wait=false")
    with pytest.raises(KubectlError, match=r'failed calling webhook "all\.example\.com"'):
        fork.kubectl("create", "configmap", "refused")
