"""The remedies for nodes and attached disks, for a realistic simulation that begins without nodes."""

import json

from tests.helpers.factories import node_document
from tests.tools.why.broken_manifests import APART, DATA, WEBHOOK
from tests.tools.why.manifests import (
    ADVICE,
    CONDITIONAL,
    WEB,
    alternatives,
    claim,
    deployment,
    manifest,
    service,
    single_pod,
    situation,
    workload,
)
from tests.tools.why.remedies_of_volumes import OWN_CLAIMS
from tests.tools.why.remedies_of_workloads import spread

ON_OWN_NODES = ", nodeSelector: {owner: NS}"
ON_SEVERAL_NODES = ON_OWN_NODES + APART.replace("web", "db")
MANY_WRITERS = (claim("shared", mode="ReadWriteMany"), DATA.replace("claimName: data", "claimName: shared"))
LOSE_NODE = (
    "annotate node NS-a fake.minik8s.io/lost=true",
    "until kubectl wait node/NS-a --for=condition=Ready=Unknown --timeout=0s",
)
TWO_CPUS = '{"spec":{"containers":[{"name":"c","resources":{"requests":{"cpu":"2"}}}]}}'
DRAIN = "drain NS-a --ignore-daemonsets"


def simulated_node(letter: str, cpu: str = "4") -> str:
    """A node with the label of its situation. All nodes are in one zone, so that they can share disks."""
    name = f"NS-{letter}"
    labels = {"owner": "NS", "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": "local-a"}
    metadata = {"labels": labels, "annotations": {"fake.minik8s.io/simulated": "true"}}
    return json.dumps(node_document(name, metadata=metadata) | {"status": {"capacity": {"cpu": cpu}}})


def requests(cpu: str) -> str:
    return f", resources: {{requests: {{cpu: '{cpu}'}}}}"


def on(letter: str) -> str:
    return f", nodeSelector: {{kubernetes.io/hostname: NS-{letter}}}"


ONE_NODE = (simulated_node("a"), "until node/NS-a")
TWO_NODES = (*ONE_NODE, simulated_node("b"), "until node/NS-b")
ATTACHED = (*TWO_NODES, claim("data"), deployment(pod=DATA + on("a")), "until deployment/web")

# fmt: off
OF_FIRST_NODES = (
    # Their pods may run on any node, so they come first, one after the other.
    situation("no-nodes", WEB, "the cluster has no nodes", ADVICE,
              deployment(), "follow: Add a node", simulated_node("a", cpu="1")),
    situation("crowded", WEB, "left for the pod's request", CONDITIONAL,
              deployment(replicas=2, container=", resources: {requests: {cpu: 900m}}")),
)

OF_MACHINES = (
    situation("uncordon", "node/NS-a", "is cordoned", CONDITIONAL, *ONE_NODE, "cordon NS-a"),
    situation("another-node", WEB, "only fits on nodes that are out of service", CONDITIONAL,
              *ONE_NODE, "cordon NS-a", deployment(pod=ON_OWN_NODES), "follow: add a node", simulated_node("b")),
    situation("drain-single-pod", "node/NS-a", "it needs --force", ADVICE,
              *ONE_NODE, single_pod("web", on("a")), "until pod/web", "cordon NS-a",
              "follow: Use this flag", f"{DRAIN} --force", "uncordon NS-a"),
    situation("drain-scratch", "node/NS-a", "it needs --delete-emptydir-data", ADVICE,
              *ONE_NODE, deployment(pod=on("a") + ", volumes: [{name: data, emptyDir: {}}]"), "until deployment/web",
              "cordon NS-a", "follow: Use this flag", f"{DRAIN} --delete-emptydir-data", "uncordon NS-a"),
    situation("spread-cordoned", WEB, "also count nodes that are out of service", CONDITIONAL,
              *TWO_NODES, "cordon NS-b", deployment(replicas=2, pod=ON_OWN_NODES + spread())),
    situation("room-to-resize", "pod/web", "is not resized (Deferred)", ADVICE,
              *ONE_NODE, single_pod("other", on("a"), requests("3")), single_pod("web", on("a"), requests("10m")),
              "until pod/other", "until pod/web", f"patch pod web --subresource=resize -p '{TWO_CPUS}'",
              "follow: make room on its node", "delete pod other --wait=false",
              "until 2 in kubectl get pod web -o jsonpath={.status.containerStatuses[0].resources.requests.cpu}"),
    situation("lost-pod", "pod/web", "its node NS-a is not ready", CONDITIONAL,
              *ONE_NODE, single_pod("web", on("a")), "until pod/web", *LOSE_NODE,
              "delete pod web --grace-period=30 --wait=false"),
    situation("webhook-lockout", WEB, "locks out its own pods", CONDITIONAL,
              service(port="port: 443"),
              manifest("admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration", "NS",
                       WEBHOOK.replace("absent", "web").replace("check.", "own.")),
              *ONE_NODE, deployment(pod=on("a"))),
    # Disks
    *alternatives("two-users", "deployment/second", "(Multi-Attach): the pod web-", ADVICE,
                  [*ATTACHED, deployment("second", pod=DATA + on("b"))],
                  ["Run both pods on one node", deployment("second", pod=DATA + on("a"))],
                  ["give each a claim of its own",
                   claim("own"), deployment("second", pod=DATA.replace("Name: data", "Name: own") + on("b"))],
                  ["use a ReadWriteMany volume", MANY_WRITERS[0], deployment(pod=MANY_WRITERS[1] + on("a")),
                   deployment("second", pod=MANY_WRITERS[1] + on("b")), "until deployment/web"]),
    *alternatives("two-replicas", "statefulset/db", "of the same StatefulSet uses it there", ADVICE,
                  [*TWO_NODES, claim("data"),
                   workload("StatefulSet", "db", ", replicas: 2", pod=DATA + ON_SEVERAL_NODES)],
                  ["Give each pod a claim of its own",
                   "again " + OWN_CLAIMS.replace("containers:", "nodeSelector: {owner: NS}, containers:")],
                  ["use a ReadWriteMany volume", MANY_WRITERS[0],
                   "again " + workload("StatefulSet", "db", ", replicas: 2",
                                       pod=MANY_WRITERS[1] + ON_SEVERAL_NODES)]),
    situation("disk-rollout", WEB, "the strategy RollingUpdate keeps that until the new one is ready", CONDITIONAL,
              *ATTACHED, deployment(pod=DATA + on("b"))),
    situation("disk-of-lost-node", WEB, "so it does not release the volume", CONDITIONAL,
              *ATTACHED, *LOSE_NODE, deployment(pod=DATA + on("b"))),
)
# fmt: on
