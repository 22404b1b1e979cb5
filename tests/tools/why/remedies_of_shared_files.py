"""The remedies for data that pods share by mistake, or keep beside their claim, for real pods on two nodes.

tests/e2e/test_volume_advice.py provides the cluster and the images, and the actions of the steps `do`.
"""

from tests.tools.why.broken_manifests import APART
from tests.tools.why.manifests import ADVICE, WEB, alternatives, claim, deployment, manifest, situation, workload
from tests.tools.why.real_programs import IMAGE, SCRATCH, command, env, mounts, once, volumes
from tests.tools.why.remedies_of_volumes import CLAIM_TEMPLATE
from tests.tools.why.remedies_of_workloads import RECREATE

DATABASE_IMAGE = "database:1"  # It declares the VOLUME /data.
STAYS = command("exec sleep 999")
OF_CLAIM = "{name: v, persistentVolumeClaim: {claimName: %s}}"
REPLACE_PODS = ("rollout restart deployment/web", "until deployment/web")


def static_claim(name: str, path: str, mode: str = "ReadWriteOnce") -> tuple[str, str]:
    """A claim, and its volume in /mnt, which all nodes have from the machine."""
    source = f"hostPath: {{path: /mnt/NS/{path}, type: DirectoryOrCreate}}"
    spec = f"spec: {{storageClassName: NS-{name}, capacity: {{storage: 1Gi}}, accessModes: [{mode}], {source}}}"
    return manifest("PersistentVolume", f"NS-{name}", spec), claim(name, f", storageClassName: NS-{name}", mode)


def user(name: str, claim_name: str, node: str) -> str:
    """A Deployment on one node that has a claim at /v."""
    pod = volumes(OF_CLAIM % claim_name) + f", nodeSelector: {{kubernetes.io/hostname: {node}}}"
    return deployment(name, container=STAYS + mounts(v="/v"), pod=pod)


def on_both_nodes(claim_name: str) -> str:
    return deployment(replicas=2, container=STAYS + mounts(v="/v"), pod=volumes(OF_CLAIM % claim_name) + APART)


def database(directory: str = "/data", **paths: str) -> str:
    """A Deployment that adds a line to the file `rows` in a directory at each start."""
    container = command("echo row >>$DATA/rows; exec sleep 999").replace(IMAGE, DATABASE_IMAGE)
    container += env(DATA=directory) + mounts(**paths)
    return deployment(container=container, pod=volumes(OF_CLAIM % "data", SCRATCH))


def copy(source: str, target: str) -> tuple[str, str]:
    """The steps that copy a directory of node-0 with a pod."""
    pod = volumes("{name: v, hostPath: {path: /mnt/NS, type: DirectoryOrCreate}}") + ", nodeName: node-0"
    return once(f"cp -r /v/{source} /v/{target}", mounts(v="/v"), pod), "until pod/web"


def rows_outlast_pod(directory: str) -> tuple[str, ...]:
    has_two_rows = f"until kubectl exec deployment/web -- sh -c 'test $(wc -l <{directory}/rows) -ge 2'"
    return "until deployment/web", *REPLACE_PODS, has_two_rows


# fmt: off
OF_SHARED_FILES = (
    *alternatives("beside-claim", WEB, "writes to /data", ADVICE, [claim("data"), database(v="/v", w="/w")],
                  ["mount the claim at exactly", database(v="/data", w="/w"), *rows_outlast_pod("/data")],
                  ["correct the setting", database("/v", v="/v", w="/w"), *rows_outlast_pod("/v")],
                  ["mount an emptyDir there", database(v="/v", w="/data")]),
    *alternatives("two-nodes", WEB, "(VolumeSharedByNodes)", ADVICE,
                  [*static_claim("data", "a"), on_both_nodes("data")],
                  ["its own claim with a StatefulSet", "delete deployment web --wait=false",
                   workload("StatefulSet", "web", ", replicas: 2" + CLAIM_TEMPLATE, APART, STAYS + mounts(data="/v")),
                   "do ask_about statefulset/web"],
                  ["one replica and the strategy Recreate",
                   "scale deployment web --replicas=1", RECREATE, *REPLACE_PODS],
                  ["a claim with ReadWriteMany",
                   *static_claim("shared", "b", "ReadWriteMany"), "again " + on_both_nodes("shared")]),
    situation("same-path", WEB, "(HostPathShared)", ADVICE,
              *static_claim("first", "a"), user("other", "first", "node-0"), "until deployment/other",
              "exec deployment/other -- touch /v/old", *static_claim("data", "a"), user("web", "data", "node-0"),
              "follow: delete it with its claim and its pods", *copy("a", "b"),
              "delete deployment web --wait=false", "delete pvc data --wait=false", "until not kubectl get pvc data",
              "again " + static_claim("data", "b")[0], static_claim("data", "b")[1], user("web", "data", "node-0"),
              "until kubectl exec deployment/web --pod-running-timeout=1s -- test -e /v/old",
              "exec deployment/web -- touch /v/own", "exec deployment/other -- test ! -e /v/own"),
)

BEHIND_HOLDER = situation(
    # It restarts the cluster, and so has it for itself.
    "holder", WEB, "waits for its volume", ADVICE,
    *static_claim("data", "a"), user("old", "data", "node-1"), "until deployment/old", "do freeze_kubelet node-1",
    "delete deployment old --cascade=foreground --wait=false", "until not kubectl get deployment old",
    user("web", "data", "node-0"), "follow: `minik8s down` and `minik8s up` also stop it", "do restart_cluster",
)
# fmt: on
