"""Stock kubectl creates each kind of workload, waits for it and rolls it, on real pods."""

import shlex

import pytest

from tests.e2e.harness import ROOT, Cluster
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.every_store]

CRON = """
apiVersion: batch/v1
kind: CronJob
metadata: {name: yearly}
spec:
  schedule: "@yearly"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: c, image: any, command: [sh, -c, "echo happy new year"]}]
"""

INDEXED = """
apiVersion: batch/v1
kind: Job
metadata: {name: three}
spec:
  completions: 3
  parallelism: 3
  completionMode: Indexed
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      initContainers: [{name: sidecar, image: any, restartPolicy: Always, command: [sleep, "1000"]}]
      containers: [{name: c, image: any, command: [sh, -c, "echo $JOB_COMPLETION_INDEX on $HOSTNAME"]}]
"""


STATIC = """
apiVersion: v1
kind: Pod
metadata: {name: static}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: c, image: any, command: [sh, -c, "echo here; exec sleep 1000"]}]
"""


def test_indexed_job_and_job_created_from_a_cronjob_complete(cluster: Cluster, namespace: str) -> None:
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=CRON + "---" + INDEXED)
    cluster.kubectl("create", "job", "now", "--from=cronjob/yearly", "-n", namespace)
    cluster.kubectl("wait", "job/now", "job/three", "-n", namespace, "--for=condition=complete", "--timeout=60s")
    assert cluster.kubectl("logs", "job/now", "-n", namespace) == "happy new year\n"
    lines = cluster.kubectl("logs", "-l", "job-name=three", "-c", "c", "-n", namespace).splitlines()
    assert sorted(lines) == ["0 on three-0", "1 on three-1", "2 on three-2"]
    assert "3/3" in cluster.kubectl("get", "job", "three", "-n", namespace)
    wait_until(lambda: "Job completed" in cluster.kubectl("describe", "job", "three", "-n", namespace), "the event")
    cluster.kubectl("delete", "job", "three", "-n", namespace, "--timeout=60s")


def test_documented_job_commands_work(cluster: Cluster) -> None:
    section = (ROOT / "docs/pods.md").read_text().split("## Jobs and CronJobs", 1)[1]
    lines = section.split("```")[1].strip().splitlines()
    shown = [cluster.kubectl(*shlex.split(line, comments=True)[1:]) for line in lines]
    assert shown[2] == "hello\n"


PATIENT = """
apiVersion: batch/v1
kind: Job
metadata: {name: patient}
spec:
  podReplacementPolicy: Failed
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers: [{name: c, image: any, command: [sleep, "1000"]}]
"""


def test_deleted_pod_of_a_job_fails_and_is_removed(cluster: Cluster, namespace: str) -> None:
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=PATIENT)
    cluster.kubectl("wait", "job/patient", "-n", namespace, "--for=jsonpath={.status.ready}=1", "--timeout=60s")
    cluster.kubectl("delete", "pod", "-l", "job-name=patient", "-n", namespace, "--timeout=60s")
    cluster.kubectl("wait", "job/patient", "-n", namespace, "--for=jsonpath={.status.failed}=1", "--timeout=60s")


def test_cronjob_creates_jobs_on_schedule(cluster: Cluster, namespace: str) -> None:
    often = CRON.replace("@yearly", "@every 1s").replace("yearly", "often")
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=often)
    wait_until(lambda: "lastSuccessfulTime" in cluster.get("cronjob", "often", "-n", namespace)["status"], "a success")
    wait_until(
        lambda: "Created job often-" in cluster.kubectl("describe", "cronjob", "often", "-n", namespace), "an event"
    )


def images(cluster: Cluster, namespace: str) -> set[str]:
    pods = cluster.get("pods", "-n", namespace)["items"]
    return {pod["spec"]["containers"][0]["image"] for pod in pods if "deletionTimestamp" not in pod["metadata"]}


DAEMON = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: c, image: "any:1", command: [sleep, "1000"]}]
"""


def test_daemonset_runs_on_every_node_rolls_out_and_rolls_back(cluster: Cluster, namespace: str) -> None:
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=DAEMON)
    cluster.kubectl("rollout", "status", "ds/agent", "-n", namespace, "--timeout=60s")
    assert sorted(pod["spec"]["nodeName"] for pod in cluster.get("pods", "-n", namespace)["items"]) == [
        "node-0",
        "node-1",
    ]
    cluster.kubectl("set", "image", "ds/agent", "c=any:2", "-n", namespace)
    cluster.kubectl("rollout", "status", "ds/agent", "-n", namespace, "--timeout=60s")
    assert images(cluster, namespace) == {"any:2"}
    cluster.kubectl("rollout", "undo", "ds/agent", "-n", namespace)
    cluster.kubectl("rollout", "status", "ds/agent", "-n", namespace, "--timeout=60s")
    assert images(cluster, namespace) == {"any:1"}
    history = cluster.kubectl("rollout", "history", "ds/agent", "-n", namespace)
    assert [row.split()[0] for row in history.splitlines()[2:] if row.strip()] == ["2", "3"]
    assert "any:2" in cluster.kubectl("rollout", "history", "ds/agent", "--revision=2", "-n", namespace)


STATEFUL = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: c, image: "any:1", command: [sh, -c, "echo I am $HOSTNAME; sleep 1000"]}]
"""


def test_statefulset_has_stable_pod_names_rolls_out_rolls_back_and_scales(cluster: Cluster, namespace: str) -> None:
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=STATEFUL)
    cluster.kubectl("rollout", "status", "sts/db", "-n", namespace, "--timeout=60s")
    wait_until(lambda: cluster.kubectl("logs", "db-1", "-n", namespace) == "I am db-1\n", "what it says")
    cluster.kubectl("set", "image", "sts/db", "c=any:2", "-n", namespace)
    cluster.kubectl("rollout", "status", "sts/db", "-n", namespace, "--timeout=60s")
    assert images(cluster, namespace) == {"any:2"}
    cluster.kubectl("rollout", "undo", "sts/db", "-n", namespace)
    cluster.kubectl("rollout", "status", "sts/db", "-n", namespace, "--timeout=60s")
    assert images(cluster, namespace) == {"any:1"}
    history = cluster.kubectl("rollout", "history", "sts/db", "-n", namespace)
    assert [row.split()[0] for row in history.splitlines()[2:] if row.strip()] == ["2", "3"]
    cluster.kubectl("scale", "sts/db", "-n", namespace, "--replicas=1")
    cluster.kubectl("wait", "pod/db-1", "-n", namespace, "--for=delete", "--timeout=60s")
    assert "1/1" in cluster.kubectl("get", "sts", "db", "-n", namespace)


OLD = """
apiVersion: v1
kind: ReplicationController
metadata: {name: old}
spec:
  replicas: 2
  selector: {app: old}
  template:
    metadata: {labels: {app: old}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: c, image: "any:1", command: [sleep, "1000"], ports: [{containerPort: 80}]}]
"""


def test_kubelet_runs_static_pod_manifests(cluster: Cluster) -> None:
    manifest = cluster.directory / "kubelet-node-0/manifests/static.yaml"
    manifest.write_text(STATIC)
    wait_until(lambda: not cluster.kubectl_run("get", "pod", "static-node-0", check=False).returncode, "its mirror")
    cluster.kubectl("wait", "pod/static-node-0", "--for=condition=Ready", "--timeout=60s")
    wait_until(lambda: cluster.kubectl("logs", "static-node-0") == "here\n", "what it says")
    manifest.unlink()
    cluster.kubectl("wait", "pod/static-node-0", "--for=delete", "--timeout=60s")


def test_a_replication_controller_runs_and_its_service_shows_its_pods(cluster: Cluster, namespace: str) -> None:
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=OLD)
    cluster.kubectl("expose", "rc/old", "-n", namespace, "--port=80")
    ready = "--for=jsonpath={.status.readyReplicas}=2"
    cluster.kubectl("wait", "rc/old", "-n", namespace, ready, "--timeout=60s")
    addresses = {pod["status"]["podIP"] for pod in cluster.get("pods", "-n", namespace)["items"]}

    def shown() -> str:
        return cluster.kubectl("describe", "service", "old", "-n", namespace)

    wait_until(lambda: all(f"{address}:80" in shown() for address in addresses), shown)
