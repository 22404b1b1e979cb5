"""Generates the dump of a healthy cluster, as `kubectl get -A -o json` would print it, for tests and benchmarks.

    python tests/tools/cluster_copy/generated_dump.py NODES PODS > dump.json

The nodes are in three zones. Each has the pods of two DaemonSets. The other pods belong to Deployments and to
StatefulSets with zonal volumes, each with a Service and a budget.
"""

import json
import sys
import uuid
from collections.abc import Iterator
from itertools import count, cycle
from typing import Any

Document = dict[str, Any]

CREATED = "2026-03-01T08:00:00Z"
ZONE, HOSTNAME = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
_SIZES = (3, 2, 5, 3, 12, 2, 3, 8, 20, 2)
_WORKLOADS_PER_NAMESPACE = 20
_GROUPS = {"PodDisruptionBudget": "policy", "StorageClass": "storage.k8s.io", "Job": "batch"} | dict.fromkeys(
    ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "ControllerRevision"), "apps"
)


def generate(nodes: int, pods: int) -> list[Document]:
    """Return the objects of a cluster with these numbers of nodes and pods. Each node has at least two pods."""
    machines = [node(f"node-{number}", zone=f"zone-{'abc'[number % 3]}") for number in range(nodes)]
    objects = [*machines, _storage_class()]
    for name in ("network", "logs"):
        objects += daemonset(name, machines)
    left, places = pods - 2 * nodes, cycle(machines)
    for number in count():
        if left <= 0:
            break
        size = min(_SIZES[number % len(_SIZES)], left)
        left -= size
        name, namespace = f"app-{number}", f"team-{number // _WORKLOADS_PER_NAMESPACE}"
        make = statefulset if number % len(_SIZES) == 3 else deployment
        objects += make(name, [next(places) for _ in range(size)], namespace)
        objects += service(name, namespace), budget(name, size, namespace)
    namespaces = sorted({each["metadata"].get("namespace", "default") for each in objects})
    return [*(document("Namespace", name, "", status={"phase": "Active"}) for name in namespaces), *objects]


def as_dump(objects: list[Document]) -> str:
    """Return the text of a dump with these objects."""
    return json.dumps({"apiVersion": "v1", "items": objects, "kind": "List"}, indent=4)


def document(
    kind: str, name: str, namespace: str = "default", *, owner: Document | None = None, **parts: Any
) -> Document:
    """Return an object with a UID and a creation time. `parts` are further fields; `metadata` is merged."""
    uid = str(uuid.uuid5(uuid.NAMESPACE_DNS, f"{kind}/{namespace}/{name}"))
    metadata: Document = {"name": name, "uid": uid, "creationTimestamp": CREATED, "resourceVersion": "4711"}
    metadata |= {"namespace": namespace} if namespace else {}
    if owner:
        reference = {field: owner[field] for field in ("apiVersion", "kind")} | {"controller": True}
        metadata["ownerReferences"] = [reference | {field: owner["metadata"][field] for field in ("name", "uid")}]
    api_version = f"{_GROUPS[kind]}/v1" if kind in _GROUPS else "v1"
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata | parts.pop("metadata", {})} | parts


def node(name: str, *, zone: str = "zone-a", ready: str = "True") -> Document:
    """Return a Node. `ready` is the status of its condition."""
    labels = {HOSTNAME: name, ZONE: zone, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
    size = {"cpu": "16", "memory": "64Gi", "ephemeral-storage": "100Gi", "pods": "110"}
    conditions = [_condition(each, "False") for each in ("MemoryPressure", "DiskPressure", "PIDPressure")]
    images = [{"names": [f"registry.example/image-{number}:1"], "sizeBytes": 10**8} for number in range(30)]
    status = {
        "capacity": size,
        "allocatable": dict(size),
        "conditions": [*conditions, _condition("Ready", ready)],
        "addresses": [{"type": "InternalIP", "address": "192.0.2.1"}],
        "nodeInfo": {"kubeletVersion": "v1.33.4", "operatingSystem": "linux", "architecture": "amd64"},
        "images": images,
    }
    return document("Node", name, "", metadata={"labels": labels}, spec={"podCIDR": "10.244.0.0/24"}, status=status)


def template(name: str) -> Document:
    """Return the template of a typical pod, with the label `app`."""
    container = {
        "name": "app",
        "image": f"registry.example/{name}:1.0",
        "ports": [{"name": "http", "containerPort": 8080, "protocol": "TCP"}],
        "env": [{"name": f"SETTING_{number}", "value": f"value-{number}"} for number in range(8)],
        "envFrom": [{"secretRef": {"name": name}}],
        "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "512Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": "http"}},
        "livenessProbe": {"httpGet": {"path": "/live", "port": "http"}},
        "securityContext": {"runAsNonRoot": True, "allowPrivilegeEscalation": False},
        "volumeMounts": [{"name": "settings", "mountPath": "/etc/app"}],
    }
    spec = {"containers": [container], "volumes": [{"name": "settings", "configMap": {"name": name}}]}
    return {"metadata": {"labels": {"app": name}}, "spec": spec | {"serviceAccountName": name}}


def pod(
    name: str, machine: Document | None, of: Document | None = None, *, namespace: str = "default", ready: bool = True
) -> Document:
    """Return a running pod of the workload `of`, or a Pending one without a `machine`."""
    made = json.loads(json.dumps(of["spec"]["template"] if of else template(name)))
    namespace = of["metadata"]["namespace"] if of else namespace
    status: Document = {"phase": "Pending"}
    made["spec"].setdefault("tolerations", []).extend(
        {"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": "NoExecute"}
        | ({} if of and of["kind"] == "DaemonSet" else {"tolerationSeconds": 300})
        for key in ("not-ready", "unreachable")
    )
    if machine:
        made["spec"]["nodeName"] = machine["metadata"]["name"]
        state = {"running": {"startedAt": CREATED}} if ready else {"waiting": {"reason": "CrashLoopBackOff"}}
        image = made["spec"]["containers"][0]["image"]
        container = {"name": "app", "image": image, "imageID": image, "ready": ready, "restartCount": 0, "state": state}
        conditions = [_condition(each, "True") for each in ("Initialized", "PodScheduled")]
        conditions += [_condition(each, str(ready)) for each in ("Ready", "ContainersReady")]
        status = {"phase": "Running", "podIP": "10.244.0.9", "hostIP": "192.0.2.1", "startTime": CREATED}
        status |= {"conditions": conditions, "containerStatuses": [container], "qosClass": "Burstable"}
    return document("Pod", name, namespace, owner=of, metadata=made["metadata"], spec=made["spec"], status=status)


def deployment(name: str, machines: list[Document], namespace: str = "default", **pod_spec: Any) -> list[Document]:
    """Return a Deployment, its ReplicaSet, and a pod on each of these nodes."""
    size, revision = len(machines), {"annotations": {"deployment.kubernetes.io/revision": "1"}}
    spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "ScheduleAnyway"}
    pod_spec.setdefault("topologySpreadConstraints", [spread | {"labelSelector": {"matchLabels": {"app": name}}}])
    status = {"replicas": size, "readyReplicas": size, "availableReplicas": size, "terminatingReplicas": 0}
    owner = _workload("Deployment", name, namespace, name, pod_spec, status | {"updatedReplicas": size})
    owner["status"]["conditions"] = [
        _condition("Available", "True") | {"reason": "MinimumReplicasAvailable"},
        _condition("Progressing", "True") | {"reason": "NewReplicaSetAvailable"},
    ]
    replicaset = _workload("ReplicaSet", f"{name}-5d8f7", namespace, name, pod_spec, status, owner)
    replicaset["status"]["fullyLabeledReplicas"] = size
    for each in (owner, replicaset):
        each["spec"]["replicas"] = size
        each["metadata"] |= json.loads(json.dumps(revision))
    for labels in (replicaset["spec"]["selector"]["matchLabels"], replicaset["spec"]["template"]["metadata"]["labels"]):
        labels["pod-template-hash"] = "5d8f7"
    replicaset["metadata"]["labels"] = dict(replicaset["spec"]["selector"]["matchLabels"])
    return [owner, replicaset, *(pod(f"{name}-5d8f7-{i}", each, replicaset) for i, each in enumerate(machines))]


def daemonset(name: str, machines: list[Document], **pod_spec: Any) -> list[Document]:
    """Return a DaemonSet in kube-system, and its pods on these nodes. Like most dumps, it has no revision."""
    counts = ("currentNumberScheduled", "desiredNumberScheduled", "updatedNumberScheduled", "numberReady")
    status = dict.fromkeys((*counts, "numberAvailable"), len(machines))
    owner = _workload("DaemonSet", name, "kube-system", name, pod_spec, status)
    pods = [pod(f"{name}-{number}", each, owner) for number, each in enumerate(machines)]
    for each in pods:
        each["metadata"]["labels"]["controller-revision-hash"] = "7c9b4"
    return [owner, *pods]


def statefulset(name: str, machines: list[Document], namespace: str = "default") -> list[Document]:
    """Return a StatefulSet, and for each of these nodes a pod, its claim, and a volume in the node's zone."""
    size, revision = len(machines), f"{name}-6f7d8"
    status = dict.fromkeys(
        ("replicas", "readyReplicas", "availableReplicas", "currentReplicas", "updatedReplicas"), size
    )
    status_ = status | {"currentRevision": revision, "updateRevision": revision, "collisionCount": 0}
    owner = _workload("StatefulSet", name, namespace, name, {}, status_)
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "10Gi"}},
        "storageClassName": "ssd",
    }
    owner["spec"] |= {"replicas": size, "serviceName": name}
    owner["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
    owner["spec"]["template"]["spec"]["containers"][0]["volumeMounts"].append({"name": "data", "mountPath": "/data"})
    objects = [owner]
    for number, machine in enumerate(machines):
        member, claim_name = pod(f"{name}-{number}", machine, owner), f"data-{name}-{number}"
        member["metadata"]["labels"]["controller-revision-hash"] = revision
        member["spec"]["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": claim_name}})
        objects += member, *_bound_claim(claim_name, namespace, claim, machine["metadata"]["labels"][ZONE])
    return objects


def service(name: str, namespace: str = "default") -> Document:
    """Return the Service for the pods of a workload."""
    ports = [{"name": "http", "port": 80, "targetPort": "http"}]
    return document(
        "Service", name, namespace, spec={"clusterIP": "10.96.0.7", "selector": {"app": name}, "ports": ports}
    )


def budget(name: str, size: int, namespace: str = "default") -> Document:
    """Return a budget that allows one eviction among the pods of a workload."""
    status = {"currentHealthy": size, "desiredHealthy": size - 1, "expectedPods": size, "disruptionsAllowed": 1}
    allowed = _condition("DisruptionAllowed", "True") | {"reason": "SufficientPods", "message": ""}
    status_ = status | {"observedGeneration": 1, "conditions": [allowed | {"observedGeneration": 1}]}
    spec = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": name}}}
    return document("PodDisruptionBudget", name, namespace, metadata={"generation": 1}, spec=spec, status=status_)


def _workload(
    kind: str, name: str, namespace: str, app: str, pod_spec: Document, status: Document, owner: Document | None = None
) -> Document:
    made = template(app)
    made["spec"] |= json.loads(json.dumps(pod_spec))
    spec, metadata = {"selector": {"matchLabels": {"app": app}}, "template": made}, {"generation": 1}
    return document(
        kind, name, namespace, owner=owner, metadata=metadata, spec=spec, status=status | {"observedGeneration": 1}
    )


def _bound_claim(name: str, namespace: str, spec: Document, zone: str) -> Iterator[Document]:
    shared = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "10Gi"}}
    volume_name = f"pvc-{namespace}-{name}"
    metadata = {
        "annotations": {"pv.kubernetes.io/bind-completed": "yes"},
        "finalizers": ["kubernetes.io/pvc-protection"],
    }
    parts = {"metadata": metadata, "spec": spec | {"volumeName": volume_name}, "status": shared | {"phase": "Bound"}}
    claim = document("PersistentVolumeClaim", name, namespace, **parts)
    there = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
    volume = shared | {
        "storageClassName": "ssd",
        "claimRef": {field: claim["metadata"][field] for field in ("name", "namespace", "uid")},
        "csi": {"driver": "disks.example.com", "volumeHandle": volume_name},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [there]}},
    }
    protected = {"finalizers": ["kubernetes.io/pv-protection"]}
    yield claim
    yield document("PersistentVolume", volume_name, "", metadata=protected, spec=volume, status={"phase": "Bound"})


def _storage_class() -> Document:
    return document(
        "StorageClass", "ssd", "", provisioner="disks.example.com", volumeBindingMode="WaitForFirstConsumer"
    )


def _condition(type_: str, status: str) -> Document:
    return {"type": type_, "status": status, "lastTransitionTime": CREATED}


if __name__ == "__main__":
    print(as_dump(generate(int(sys.argv[1]), int(sys.argv[2]))))
