"""What users make of each kind. A new kind needs a sample here, and a place in a theme.

A sample draws a whole object. Users create such a draw, or change an object by taking one of its fields.
"""

import zlib
from collections.abc import Callable, Sequence
from random import Random
from typing import Any, NamedTuple

from minik8s.api import apps_v1, batch_v1, core_v1, networking_v1, policy_v1
from minik8s.api.admissionregistration_v1 import VALIDATINGWEBHOOKCONFIGURATIONS
from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.kind import Kind
from minik8s.api.storage_v1 import STORAGECLASSES
from minik8s.client.unstructured import PartialObject
from minik8s.control.storage.snapshot_kinds import VOLUMESNAPSHOTCLASSES, VOLUMESNAPSHOTS
from tests.sim.cluster.driver import DRIVER
from tests.sim.cluster.objects import HOLD, OUT_OF_SERVICE, Document

WIDGETS = Kind(PartialObject, "example.com", "v1", "widgets", name="Widget")
_WEBHOOK = {"url": "https://webhook.invalid/"}


class Sample(NamedTuple):
    """A kind as users treat it. They also meddle with its objects that components have made."""

    kind: Kind[Any]
    names: Sequence[str] = ()  # that users create
    draw: Callable[[Random, str], Document] = lambda rng, name: {}
    fields: Sequence[str] = ()  # that users change
    actions: Sequence[str] = ()  # that users do besides those for all kinds


def _some(rng: Random, share: float, **fields: Any) -> Document:
    return fields if rng.random() < share else {}


def _template(rng: Random, app: str, *, cpus: Sequence[int] = (0, 1), **spec: Any) -> Document:
    """Draw the metadata and the spec of a pod. The tag of the image stands for the whole draw."""
    toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": rng.choice((3, 6))}
    spec |= _some(rng, 0.7, tolerations=[toleration])
    cpu = rng.choice(cpus)
    metadata = {"labels": {"app": app}} | _some(rng, 0.25, finalizers=[HOLD])
    image = f"app:{zlib.crc32(repr((metadata, spec, cpu)).encode()):x}"
    container = {"name": "c", "image": image, "resources": {"requests": {"cpu": str(cpu)}}}
    if "volumes" in spec:
        container["volumeMounts"] = [
            {"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in spec["volumes"]
        ]
    return {"metadata": metadata, "spec": {"containers": [container], **spec}}


def _workload(rng: Random, name: str, template: Document, **spec: Any) -> Document:
    return {"spec": {"selector": {"matchLabels": {"app": name}}, "template": template, **spec}}


def _deployment(rng: Random, name: str) -> Document:
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": rng.choice((0, 1))}}
    strategy = rng.choice((rolling, rolling, {"type": "Recreate"}))
    spec = {"replicas": rng.choice((0, 1, 2, 2, 3)), "strategy": strategy, "revisionHistoryLimit": rng.choice((0, 2))}
    return _workload(rng, name, _template(rng, name), **spec)


def _replicaset(rng: Random, name: str) -> Document:
    return _workload(rng, name, _template(rng, name), replicas=rng.randint(0, 3))


def _daemonset(rng: Random, name: str) -> Document:
    surge = rng.choice((0, 1))
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}}
    template = _template(rng, name, cpus=[0], **_some(rng, 0.3, nodeSelector={"pool": "a"}))
    return _workload(rng, name, template, updateStrategy=strategy, revisionHistoryLimit=1)


def _statefulset(rng: Random, name: str) -> Document:
    template = _template(rng, name, cpus=[0])
    template["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    return _workload(
        rng,
        name,
        template,
        replicas=rng.choice((0, 1, 1, 2, 2)),
        podManagementPolicy=rng.choice(("OrderedReady", "Parallel")),
        volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": _claim_spec(rng.choice(("disks", "late")))}],
        persistentVolumeClaimRetentionPolicy={
            "whenScaled": rng.choice(("Retain", "Delete")),
            "whenDeleted": rng.choice(("Retain", "Delete")),
        },
    )


def _job(rng: Random, name: str) -> Document:
    template = _template(rng, name, cpus=[0], restartPolicy="Never")
    behaviour = {"exit-after-seconds": rng.choice((1, 3, 6)), "exit-code": rng.choice((0, 0, 0, 1))}
    template["metadata"]["annotations"] = {f"fake.minik8s.io/{key}": str(value) for key, value in behaviour.items()}
    spec = {
        "template": template,
        "completions": rng.randint(1, 3),
        "parallelism": rng.randint(1, 2),
        "completionMode": rng.choice(("NonIndexed", "Indexed")),
        "backoffLimit": rng.randint(0, 1),
        "suspend": rng.random() < 0.25,
    }
    return {"spec": spec | _some(rng, 0.3, ttlSecondsAfterFinished=2)}


def _cronjob(rng: Random, name: str) -> Document:
    policy = rng.choice(("Allow", "Forbid", "Replace"))
    spec = {"schedule": "* * * * *", "concurrencyPolicy": policy, "successfulJobsHistoryLimit": rng.randint(0, 1)}
    return {"spec": spec | {"jobTemplate": _job(rng, name), "suspend": rng.random() < 0.2}}


def _pod(rng: Random, name: str) -> Document:
    """Draw a pod without an owner, which may be bound from the start, and runs until it is stopped."""
    spec = _some(rng, 0.5, nodeName=rng.choice(("n0", "n0", "n1"))) | {"restartPolicy": rng.choice(("Always", "Never"))}
    spec |= _some(rng, 0.2, priorityClassName="system-cluster-critical") if "nodeName" not in spec else {}
    pod = _template(rng, rng.choice(("web", "solo", "solo")), cpus=(1, 3, 3), **spec)
    pod["metadata"]["annotations"] = {"fake.minik8s.io/completion": "never"}
    return pod


def _pod_with_claims(rng: Random, name: str) -> Document:
    claims = rng.choice((["c0"], ["c0", "c1"], *[[f"c{name[-1]}"]] * 6))
    volumes = [{"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims]
    return _template(rng, "solo", cpus=[1], volumes=volumes, **_some(rng, 0.4, nodeName=f"n{name[-1]}"))


def _node(rng: Random, name: str) -> Document:
    taint = {"key": "maintenance", "effect": "NoExecute"} | _some(rng, 0.5, timeAdded="2023-01-01T00:00:00Z")
    off = {"key": OUT_OF_SERVICE, "effect": "NoExecute"}
    taints = rng.choice(([], [taint], [taint], [taint], [{"key": "reserved", "effect": "NoSchedule"}], [off]))
    labels = {"kubernetes.io/hostname": name, "pool": rng.choice("ab")}
    return {"metadata": {"labels": labels}, "spec": {"taints": taints, "unschedulable": rng.random() < 0.4}}


def _service(rng: Random, name: str) -> Document:
    spec = {
        "type": rng.choice(("ClusterIP", "NodePort")),
        "selector": {"app": rng.choice(("web", "solo", "solo"))},
        "ports": [{"port": 80}],
        "ipFamilyPolicy": rng.choice(("SingleStack", "PreferDualStack")),
    }
    if spec["type"] == "NodePort":
        spec["ports"] = [{"port": 80} | _some(rng, 0.7, nodePort=30000)]
    return {"spec": spec | _some(rng, 0.3, clusterIP="10.97.0.2")}


def _budget(rng: Random, name: str) -> Document:
    return {"spec": {"selector": {"matchLabels": {"app": "web"}}, "minAvailable": rng.randint(1, 2)}}


def _claim_spec(class_name: str) -> Document:
    return {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": class_name,
        "resources": {"requests": {"storage": "1Gi"}},
    }


def _claim_of_any_class(rng: Random, name: str) -> Document:
    return {"spec": _claim_spec(rng.choice(("", "", "", "", "disks", "late")))}


def _claim_with_source(rng: Random, name: str) -> Document:
    snapshot = {"apiGroup": VOLUMESNAPSHOTS.group, "kind": "VolumeSnapshot", "name": "s0"}
    source = rng.choice((snapshot, {"kind": "PersistentVolumeClaim", "name": "c0"}))
    return {"spec": _claim_spec("disks") | _some(rng, 0.0 if name == "c0" else 0.7, dataSource=source)}


def _volume(rng: Random, name: str) -> Document:
    """Draw a volume that an administrator has made. Two can name the same disk, as after a restore."""
    source = {"driver": DRIVER, "volumeHandle": rng.choice(("disk-a", "disk-a", "disk-a", "disk-b"))}
    spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "csi": source}
    return {"spec": spec | {"claimRef": None, "persistentVolumeReclaimPolicy": "Retain"}}


def _snapshot(rng: Random, name: str) -> Document:
    return {"spec": {"volumeSnapshotClassName": "snapshots", "source": {"persistentVolumeClaimName": "c0"}}}


def _secret(rng: Random, name: str) -> Document:
    if name != "token":
        return {"data": {"key": rng.choice(("YQ==", "Yg=="))}}
    annotations = {"kubernetes.io/service-account.name": "robot"}
    return {"metadata": {"annotations": annotations}, "type": "kubernetes.io/service-account-token"}


def _admission_webhook(rng: Random, name: str) -> Document:
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["*"]}
    webhook = {"name": "check.example.com", "clientConfig": _WEBHOOK, "rules": [rule], "sideEffects": "None"}
    return {
        "webhooks": [webhook | {"admissionReviewVersions": ["v1"], "failurePolicy": rng.choice(("Fail", "Ignore"))}]
    }


def _definition(rng: Random, name: str) -> Document:
    """Draw a definition of widgets, or one of two that ask for the same kind."""
    plural, stored = name.partition(".")[0], rng.choice(("v1", "v2"))
    properties = {field: {"type": "integer"} for field in rng.choice((["size"], ["size", "weight"]))}
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": properties}}}
    versions = [
        {"name": version, "served": True, "storage": version == stored, "schema": {"openAPIV3Schema": schema}}
        for version in ("v1", "v2")
    ]
    webhook = {"strategy": "Webhook", "webhook": {"clientConfig": _WEBHOOK, "conversionReviewVersions": ["v1"]}}
    names = {"plural": plural, "singular": plural[:-1], "kind": "Widget" if plural == "widgets" else "Gadget"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return {"spec": spec | {"conversion": rng.choice((webhook, webhook, {"strategy": "None"}))}}


def _storage_class(rng: Random, name: str) -> Document:
    return {"provisioner": DRIVER, "volumeBindingMode": "WaitForFirstConsumer" if name == "late" else "Immediate"}


_SIZE_AND_TEMPLATE = ("spec.replicas", "spec.replicas", "spec.template")
_RETENTION = "spec.persistentVolumeClaimRetentionPolicy"
_POD_ACTIONS = ("evict", "release")

DEPLOYMENT = Sample(apps_v1.DEPLOYMENTS, ["web"], _deployment, (*_SIZE_AND_TEMPLATE, "spec.template", "spec.strategy"))
REPLICASET = Sample(apps_v1.REPLICASETS, ["solo"], _replicaset, ["spec.replicas"], ["release"])
DAEMONSET = Sample(apps_v1.DAEMONSETS, ["agent"], _daemonset, ["spec.template", "spec.updateStrategy"])
STATEFULSET = Sample(apps_v1.STATEFULSETS, ["db"], _statefulset, (*_SIZE_AND_TEMPLATE, _RETENTION, _RETENTION))
JOB = Sample(batch_v1.JOBS, ["j0", "j1"], _job, ["spec.suspend", "spec.parallelism"])
CRONJOB = Sample(batch_v1.CRONJOBS, ["tick"], _cronjob, ["spec.suspend", "spec.concurrencyPolicy"])
OWNED_POD = Sample(core_v1.PODS, actions=_POD_ACTIONS)
POD = Sample(core_v1.PODS, ["p0", "p1", "p2"], _pod, actions=_POD_ACTIONS)
POD_WITH_CLAIMS = Sample(core_v1.PODS, ["p0", "p1"], _pod_with_claims)
NODE = Sample(core_v1.NODES, (), _node, [*["spec.taints"] * 4, "spec.unschedulable", "metadata.labels"])
SERVICE = Sample(core_v1.SERVICES, ["s0", "s1"], _service, ["spec.selector", "spec.type", "spec.ipFamilyPolicy"])
SLICE = Sample(ENDPOINTSLICES)
SERVICE_RANGE = Sample(networking_v1.SERVICECIDRS, ["more"], lambda rng, name: {"spec": {"cidrs": ["10.97.0.0/29"]}})
BUDGET = Sample(policy_v1.PODDISRUPTIONBUDGETS, ["web"], _budget, ["spec.minAvailable"])
OWNED_CLAIM = Sample(core_v1.PERSISTENTVOLUMECLAIMS)
CLAIM = Sample(core_v1.PERSISTENTVOLUMECLAIMS, ["c0", "c1"], _claim_of_any_class)
CLAIM_WITH_SOURCE = Sample(core_v1.PERSISTENTVOLUMECLAIMS, ["c0", "c1"], _claim_with_source)
VOLUME = Sample(
    core_v1.PERSISTENTVOLUMES, ["v0", "v1"], _volume, ["spec.claimRef", "spec.persistentVolumeReclaimPolicy"]
)
SNAPSHOT = Sample(VOLUMESNAPSHOTS, ["s0", "s1"], _snapshot)
NAMESPACE = Sample(core_v1.NAMESPACES, ["shop"])
CONFIGMAP = Sample(
    core_v1.CONFIGMAPS, ["m0", "m1", "m2"], lambda rng, name: {"data": {"key": rng.choice("ab")}}, ["data"]
)
SECRET = Sample(core_v1.SECRETS, ["token", "k0"], _secret)
PLAIN_SECRET = Sample(core_v1.SECRETS, ["k0", "k1"], _secret, ["data"])
ACCOUNT = Sample(core_v1.SERVICEACCOUNTS, ["robot"])
QUOTA = Sample(core_v1.RESOURCEQUOTAS, ["q"], lambda rng, name: {"spec": {"hard": {"configmaps": rng.choice("12")}}})
WEBHOOK = Sample(VALIDATINGWEBHOOKCONFIGURATIONS, ["check"], _admission_webhook, ["webhooks"])
DEFINITION = Sample(
    CUSTOMRESOURCEDEFINITIONS, ["widgets.example.com"], _definition, ["spec.versions", "spec.conversion"]
)
RIVAL_DEFINITION = Sample(CUSTOMRESOURCEDEFINITIONS, ["gadgets.example.com", "gizmos.example.com"], _definition)
WIDGET = Sample(
    WIDGETS, ["w0", "w1"], lambda rng, name: {"spec": {"size": rng.randrange(9), "weight": rng.randrange(9)}}, ["spec"]
)

# These are created before a run, and left alone.
STORAGE_CLASS = Sample(STORAGECLASSES, ["disks", "late"], _storage_class)
SNAPSHOT_CLASS = Sample(
    VOLUMESNAPSHOTCLASSES, ["snapshots"], lambda rng, name: {"driver": DRIVER, "deletionPolicy": "Delete"}
)
