"""What users make of each kind. A new kind needs a sample here, and a place in a theme.

A sample draws a whole object. Users create such a draw, or change an object by taking one of its fields.
"""

from collections.abc import Callable, Sequence
from random import Random
from typing import Any, NamedTuple

from minik8s.api import apps_v1, batch_v1, core_v1, networking_v1, policy_v1, resource_v1
from minik8s.api.admissionregistration_v1 import VALIDATINGWEBHOOKCONFIGURATIONS
from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.apiregistration_v1 import APISERVICES
from minik8s.api.autoscaling_v2 import HORIZONTALPODAUTOSCALERS
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.kind import Kind
from minik8s.api.scheduling_v1 import PRIORITYCLASSES
from minik8s.api.storage_v1 import STORAGECLASSES
from minik8s.client.unstructured import PartialObject
from minik8s.control.csi.snapshot_kinds import VOLUMESNAPSHOTCLASSES, VOLUMESNAPSHOTCONTENTS, VOLUMESNAPSHOTS
from tests.sim.cluster.driver import DRIVER
from tests.sim.cluster.history import CUSTOM_METRICS, EXTERNAL_METRICS
from tests.sim.cluster.objects import DEVICES, HOLD, HOSTNAME, NEIGHBOUR, OUT_OF_SERVICE, REQUIRED, Document

WIDGETS = Kind(PartialObject, "example.com", "v1", "widgets", name="Widget")
_MEASURES = ("weight", "height", "depth")  # Each definition of widgets has some of these fields.
_WEBHOOK = {"url": "https://webhook.invalid/"}
_CONVERSION = {"strategy": "Webhook", "webhook": {"clientConfig": _WEBHOOK, "conversionReviewVersions": ["v1"]}}


class Sample(NamedTuple):
    """A kind as users treat it. They also meddle with its objects that components have made."""

    kind: Kind[Any]
    names: Sequence[str] = ()  # that users create
    draw: Callable[[Random, str], Document] = lambda rng, name: {}
    fields: Sequence[str] = ()  # that users change
    actions: Sequence[str] = ()  # that users do besides those for all kinds
    share: float = 0.95  # of the names that exist from the start


def _some(rng: Random, share: float, **fields: Any) -> Document:
    return fields if rng.random() < share else {}


def _template(rng: Random, app: str, *, cpus: Sequence[int] = (0, 1), **spec: Any) -> Document:
    """Draw the metadata and the spec of a pod. The tag of the image stands for the whole draw."""
    toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": rng.choice((3, 6))}
    spec |= _some(rng, 0.7, tolerations=[toleration])
    metadata = {"labels": {"app": app}} | _some(rng, 0.3, finalizers=[HOLD])
    metadata["annotations"] = _behaviour(**_some(rng, 0.4, ready_after_seconds=2))
    container = {"name": "c", "resources": {"requests": {"cpu": str(rng.choice(cpus))}}}
    container |= _some(rng, 0.55, lifecycle={"preStop": {"sleep": {"seconds": 2}}})
    container["image"] = f"app:{rng.getrandbits(32):x}"
    if "volumes" in spec:
        container["volumeMounts"] = [
            {"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in spec["volumes"]
        ]
    return {"metadata": metadata, "spec": {"containers": [container], **spec}}


def _behaviour(container: str = "c", **settings: object) -> dict[str, str]:
    """Return the annotations that tell the engine `fake` what a container does."""
    return {f"{container}.fake.minik8s.io/{name.replace('_', '-')}": str(value) for name, value in settings.items()}


def _workload(rng: Random, name: str, template: Document, **spec: Any) -> Document:
    spec["minReadySeconds"] = rng.choice((0, 0, 0, 3))
    return {"spec": {"selector": {"matchLabels": {"app": name}}, "template": template, **spec}}


def _deployment(rng: Random, name: str) -> Document:
    """Draw a Deployment. Some templates fit no node, so that their rollout gets stuck halfway."""
    surge, unavailable = rng.choice(((1, 0), (1, 0), (0, 1), (1, 1)))
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}
    spec = {
        "replicas": rng.choice((0, 1, 2, 2, 2, 3, 3)),
        "strategy": rng.choice((rolling, rolling, rolling, *[{"type": "Recreate"}] * 2)),
        "revisionHistoryLimit": rng.choice((0, 1)),
        "paused": rng.random() < 0.1,
    }
    spec |= _some(rng, 0.6, progressDeadlineSeconds=4)
    return _workload(rng, name, _template(rng, name, **_some(rng, 0.15, nodeSelector={"pool": "none"})), **spec)


def _replicaset(rng: Random, name: str) -> Document:
    return _workload(rng, name, _template(rng, name), replicas=rng.randint(0, 2))


def _small_replicaset(rng: Random, name: str) -> Document:
    return _workload(rng, name, _template(rng, name, cpus=[0]), replicas=1)


def _autoscaler(rng: Random, name: str, *, external_share: float = 0.2) -> Document:
    """Draw an autoscaler for the ReplicaSet of its name. Its metric's name ends with the replicas that it asks for."""
    target = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name}
    source = {"metric": {"name": f"load-{rng.randint(1, 2)}"}, "target": {"type": "AverageValue", "averageValue": "1"}}
    metric = {"type": "Object", "object": source | {"describedObject": target}}
    if rng.random() < external_share:
        metric = {"type": "External", "external": source}
    behavior = {"scaleDown": {"stabilizationWindowSeconds": 0}}
    return {"spec": {"scaleTargetRef": target, "maxReplicas": 2, "metrics": [metric], "behavior": behavior}}


def _small_autoscaler(rng: Random, name: str) -> Document:
    return {"spec": _autoscaler(rng, name, external_share=0.9)["spec"] | {"maxReplicas": 1}}


def _daemonset(rng: Random, name: str) -> Document:
    surge = rng.choice((0, 1))
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}}
    strategy = rolling if rng.random() < 0.85 else {"type": "OnDelete"}
    template = _template(rng, name, cpus=[0], **_some(rng, 0.2, nodeSelector={"pool": "a"}))
    return _workload(rng, name, template, updateStrategy=strategy, revisionHistoryLimit=1)


def _statefulset(rng: Random, name: str) -> Document:
    """Draw a StatefulSet. That with the name `db` has claims."""
    template = _template(rng, name, cpus=[0])
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"partition": rng.choice((0, 0, 0, 1))}}
    spec = {
        "replicas": rng.choice((0, 1, 1, 2, 2) if name == "db" else (1, 2, 2, 3, 3)),
        "podManagementPolicy": rng.choice(("OrderedReady", "OrderedReady", "Parallel")),
        "updateStrategy": rolling if rng.random() < 0.85 else {"type": "OnDelete"},
        "revisionHistoryLimit": rng.choice((0, 1)),
    }
    if name == "db":
        template["metadata"] |= _some(rng, 0.4, finalizers=[HOLD])
        template["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
        claim = {"metadata": {"name": "data"}, "spec": _claim_spec(rng.choice(("disks", "late")))}
        policy = {when: rng.choice(("Retain", "Delete")) for when in ("whenScaled", "whenDeleted")}
        spec |= {"volumeClaimTemplates": [claim], "persistentVolumeClaimRetentionPolicy": policy}
    return _workload(rng, name, template, **spec)


def _job(rng: Random, name: str) -> Document:
    template = _template(rng, name, cpus=[0], restartPolicy="Never")
    ending = _behaviour(exit_after_seconds=rng.choice((1, 1, 3, 8, 100, 100)), exit_code=rng.choice((0, 0, 1)))
    template["metadata"]["annotations"] |= ending
    spec = {
        "template": template,
        "completions": rng.randint(1, 3),
        "parallelism": rng.randint(1, 2),
        "completionMode": rng.choice(("NonIndexed", "Indexed")),
        "backoffLimit": rng.randint(0, 2),
        "podReplacementPolicy": rng.choice(("TerminatingOrFailed", "Failed")),
        "suspend": rng.random() < 0.2,
    }
    if spec["completionMode"] == "Indexed" and rng.random() < 0.3:
        spec |= {"backoffLimitPerIndex": rng.randint(0, 1), "backoffLimit": 99}
    spec |= _some(rng, 0.2, activeDeadlineSeconds=6)
    return {"spec": spec | _some(rng, 0.5, ttlSecondsAfterFinished=rng.choice((0, 2, 2, 9999)))}


def _cronjob(rng: Random, name: str) -> Document:
    """Draw a CronJob. Its Jobs are small, and those that are suspended outlast a minute at no cost."""
    template = _job(rng, name)
    template["spec"] |= {"completions": 1, "suspend": rng.random() < 0.4}
    policy = rng.choice(("Allow", "Forbid", "Forbid", "Replace", "Replace"))
    spec = {"schedule": "* * * * *", "concurrencyPolicy": policy, "successfulJobsHistoryLimit": rng.randint(0, 1)}
    return {"spec": spec | {"jobTemplate": template, "suspend": rng.random() < 0.1}}


def _pod(rng: Random, name: str) -> Document:
    """Draw a pod without an owner, which may be bound from the start. Most run until they are stopped."""
    spec = {"restartPolicy": rng.choice(("Always", "Never", "Never", "OnFailure"))}
    spec |= _some(rng, 0.75, nodeName=rng.choice(("n0", "n0", "n1")))
    spec |= _some(rng, 0.2, priorityClassName="system-cluster-critical") if "nodeName" not in spec else {}
    spec |= _some(rng, 0.2, initContainers=[{"name": "init", "image": "init"}])
    pod = _template(rng, "solo", cpus=(1, 3, 3, 3), **spec)
    ending = _behaviour(exit_after_seconds=2, exit_code=rng.choice((0, 1)), times=1)
    pod["metadata"]["annotations"] |= _behaviour(completion="never") | _behaviour("init", exit_after_seconds=1)
    pod["metadata"]["annotations"] |= ending if rng.random() < 0.25 else {}
    return pod


def _backend(rng: Random, name: str) -> Document:
    pod = _template(rng, rng.choice(("web", "solo", "solo")), cpus=[0], restartPolicy="Never")
    ending = _behaviour(exit_after_seconds=4) if rng.random() < 0.15 else _behaviour(completion="never")
    pod["metadata"]["annotations"] |= ending
    return pod


def _choosy_pod(rng: Random, name: str) -> Document:
    """Draw a pod with some demands on its node and its neighbours."""
    app = rng.choice("ab")
    term = {"labelSelector": {"matchLabels": {"app": rng.choice("ab")}}, "topologyKey": HOSTNAME}
    spread = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": HOSTNAME, "maxSkew": 1}
    demands = (
        {"affinity": {"podAntiAffinity": {REQUIRED: [term]}}},
        {"affinity": {"podAntiAffinity": {REQUIRED: [term]}}},
        {"affinity": {"podAffinity": {REQUIRED: [term]}}},
        {"topologySpreadConstraints": [spread | {"whenUnsatisfiable": "DoNotSchedule"}]},
        {"nodeSelector": {"pool": "a"}},
        {"schedulingGates": [{"name": "example.com/gate"}]},
        {"nodeName": "n0"},
        *[{}] * 3,
    )
    spec = rng.choice(demands) | _some(rng, 0.35, priorityClassName=rng.choice(("high", "higher")))
    pod = _template(rng, app, cpus=(1, 2, 2, 3, 3), restartPolicy="Never", **spec)
    pod["spec"]["containers"][0] |= _some(rng, 0.3, ports=[{"containerPort": 80, "hostPort": 8080}])
    ending = _behaviour(exit_after_seconds=4) if rng.random() < 0.2 else _behaviour(completion="never")
    pod["metadata"]["annotations"] |= ending
    return pod


def _claim_volumes(claims: Sequence[str]) -> list[Document]:
    return [{"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims]


def _pod_with_claims(rng: Random, name: str) -> Document:
    """Draw a pod on any node, so that its volume moves with its successors."""
    volumes = _claim_volumes(rng.choice((["c0"], ["c0", "c1"], *[[f"c{name[-1]}"]] * 6)))
    return _template(rng, "solo", cpus=[1], volumes=volumes, **_some(rng, 0.7, nodeName=rng.choice(("n0", "n1"))))


def _pod_with_reservations(rng: Random, name: str) -> Document:
    """Draw a pod for which the scheduler reserves local volumes or a device."""
    if name.startswith("p"):
        return _template(rng, "solo", volumes=_claim_volumes(rng.choice((["c0", "c1"], *[[f"c{name[-1]}"]] * 3))))
    source = rng.choice(({"resourceClaimName": "shared"}, *[{"resourceClaimTemplateName": "device"}] * 2))
    pod = _template(rng, "solo", resourceClaims=[{"name": "device"} | source], restartPolicy="Never")
    ending = _behaviour(exit_after_seconds=3) if rng.random() < 0.3 else _behaviour(completion="never")
    pod["metadata"]["annotations"] |= ending
    return pod


def _node(rng: Random, name: str) -> Document:
    taint = {"key": "maintenance", "effect": "NoExecute"} | _some(rng, 0.5, timeAdded="2023-01-01T00:00:00Z")
    off = {"key": OUT_OF_SERVICE, "effect": "NoExecute"}
    taints = rng.choice((*[[]] * 6, *[[taint]] * 3, [{"key": "reserved", "effect": "NoSchedule"}], [off]))
    labels = {HOSTNAME: name, "pool": rng.choice("aab")}
    return {"metadata": {"labels": labels}, "spec": {"taints": taints, "unschedulable": rng.random() < 0.25}}


def _service(rng: Random, name: str) -> Document:
    spec = {
        "type": rng.choice(("ClusterIP", "NodePort")),
        "selector": {"app": rng.choice(("web", "solo", "solo"))},
        "ports": [{"port": 80, "targetPort": rng.choice((80, 8080))}],
        "ipFamilyPolicy": rng.choice(("SingleStack", "PreferDualStack")),
        "publishNotReadyAddresses": rng.random() < 0.15,
    }
    if spec["type"] == "NodePort":
        spec["ports"][0] |= _some(rng, 0.7, nodePort=30000)
    return {"metadata": _some(rng, 0.4, finalizers=[HOLD]), "spec": spec | _some(rng, 0.2, clusterIP="10.97.0.2")}


def _endpoints(rng: Random, name: str) -> Document:
    addresses = [{"ip": f"192.0.2.{number}"} for number in rng.sample((1, 2, 3), rng.randint(1, 2))]
    return {"subsets": [{"addresses": addresses, "ports": [{"port": rng.choice((80, 8080))}]}]}


def _budget(rng: Random, name: str) -> Document:
    limit = rng.choice(({"minAvailable": 1}, {"minAvailable": 2}, {"maxUnavailable": 1}))
    return {"spec": {"selector": {"matchLabels": {"app": "web"}}} | limit}


def _quota(rng: Random, name: str) -> Document:
    return {"spec": {"hard": {"configmaps": rng.choice("1233")} if name == "q" else {"pods": rng.choice("699")}}}


def _wide_quota(rng: Random, name: str) -> Document:
    further = _some(rng, 0.7, **{"count/widgets.example.com": "9"}) | _some(rng, 0.3, secrets="9")
    return {"spec": {"hard": {"configmaps": rng.choice("2339")} | further}}


def _local_volume(rng: Random, name: str) -> Document:
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [rng.choice(("n0", "n0", "n1"))]}]}
    spec = {"capacity": {"storage": rng.choice(("1Gi", "2Gi"))}, "accessModes": ["ReadWriteOnce"], "claimRef": None}
    spec |= {"local": {"path": "/mnt"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    return {"spec": spec | {"storageClassName": "local"}}


def _local_claim(rng: Random, name: str) -> Document:
    return {"spec": _claim_spec("local") | {"resources": {"requests": {"storage": rng.choice(("1Gi", "1Gi", "2Gi"))}}}}


def _device_claim(rng: Random, name: str) -> Document:
    return {"spec": {"devices": {"requests": [{"name": "device", "exactly": {"deviceClassName": "device"}}]}}}


def _device_slice(rng: Random, name: str) -> Document:
    pool = {"name": "pool", "generation": 1, "resourceSliceCount": 1}
    devices = [{"name": device} for device in DEVICES]
    return {"spec": {"driver": "devices.example.com", "allNodes": True, "pool": pool, "devices": devices}}


def _claim_spec(class_name: str) -> Document:
    return {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": class_name,
        "resources": {"requests": {"storage": "1Gi"}},
    }


def _claim_of_any_class(rng: Random, name: str) -> Document:
    classes = ("disks", "disks", "disks", "late") if name == "c2" else (*[""] * 5, "disks")
    return {"spec": _claim_spec(rng.choice(classes))}


def _claim_with_source(rng: Random, name: str) -> Document:
    """Draw a claim. That with the name `clone` or `restored` is a copy, and as large as its source can grow."""
    sources = {
        "clone": {"kind": "PersistentVolumeClaim", "name": "c1"},
        "restored": {"apiGroup": VOLUMESNAPSHOTS.group, "kind": "VolumeSnapshot", "name": "s0"},
    }
    size = "2Gi" if name in sources else rng.choice(("1Gi", "1Gi", "2Gi"))
    spec = _claim_spec("disks") | {"resources": {"requests": {"storage": size}}}
    return {"spec": spec | {"dataSource": sources.get(name)}}


def _policies(rng: Random, name: str) -> Document:
    policy = rng.choice(("Retain", "Delete"))
    return {"spec": {"persistentVolumeReclaimPolicy": policy, "deletionPolicy": policy}}


def _volume(rng: Random, name: str) -> Document:
    """Draw a volume that an administrator has made. Two can name the same disk, as after a restore."""
    source = {"driver": DRIVER, "volumeHandle": rng.choice(("disk-a", "disk-a", "disk-b"))}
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
    check = {"name": "check.example.com", "clientConfig": _WEBHOOK, "rules": [rule], "sideEffects": "None"}
    return {"webhooks": [check | {"admissionReviewVersions": ["v1"], "failurePolicy": rng.choice(("Fail", "Ignore"))}]}


def webhook(name: str, operations: Sequence[str], resource: str, policy: str) -> Document:
    """Return a webhook that allows everything. Its name is also its path."""
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource], "operations": operations}
    document = {"name": f"{name}.example.com", "clientConfig": {"url": _WEBHOOK["url"] + name}, "sideEffects": "None"}
    return document | {
        "rules": [rule | {"scope": "Namespaced"}],
        "admissionReviewVersions": ["v1"],
        "failurePolicy": policy,
    }


def _api_service(rng: Random, name: str) -> Document:
    version, _, group = name.partition(".")
    spec = {"group": group, "version": version, "groupPriorityMinimum": 100, "versionPriority": 100}
    return {"spec": spec | {"service": {"namespace": "default", "name": "apis"}, "insecureSkipTLSVerify": True}}


def _definition(rng: Random, name: str) -> Document:
    """Draw a definition of widgets, or one of two that ask for the same kind."""
    plural, stored = name.partition(".")[0], rng.choice(("v1", "v2"))
    numbers = {field: {"type": "integer"} for field in ("size", *rng.sample(_MEASURES, rng.randint(0, 2)))}
    parts = {
        "spec": {"type": "object", "properties": numbers | {"shape": {"type": "string"}}},
        "status": {"type": "object", "properties": {"message": {"type": "string"}}},
    }
    scale = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
    served = {
        "served": True,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": parts}},
        "selectableFields": [{"jsonPath": ".spec.shape"}],
        "subresources": {"status": {}, "scale": scale},
    }
    versions = [{"name": version, "storage": version == stored, **served} for version in ("v1", "v2")]
    names = {"plural": plural, "singular": plural[:-1], "kind": "Widget" if plural == "widgets" else "Gadget"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return {"spec": spec | {"conversion": rng.choice((_CONVERSION, _CONVERSION, {"strategy": "None"}))}}


def _converted_definition(rng: Random, name: str) -> Document:
    spec = _definition(rng, name)["spec"]
    versions = [version | {"storage": version["name"] == "v1"} for version in spec["versions"]]
    return {"spec": spec | {"versions": versions, "conversion": _CONVERSION}}


def _widget(rng: Random, name: str) -> Document:
    spec = {field: rng.randint(1, 9) for field in ("size", *_MEASURES)} | {"shape": rng.choice(("round", "square"))}
    return {"spec": spec, "status": {"message": rng.choice("abc")}}


def _storage_class(rng: Random, name: str) -> Document:
    provisioner = "kubernetes.io/no-provisioner" if name == "local" else DRIVER
    mode = "Immediate" if name == "disks" else "WaitForFirstConsumer"
    return {"provisioner": provisioner, "volumeBindingMode": mode, "allowVolumeExpansion": True}


_SIZE_AND_TEMPLATE = ("spec.replicas", "spec.replicas", "spec.template", "spec.template")
_RETENTION = "spec.persistentVolumeClaimRetentionPolicy"
_POD_ACTIONS = ("evict", "release", "delete slowly", "remove owners")

DEPLOYMENT = Sample(
    apps_v1.DEPLOYMENTS,
    ["web"],
    _deployment,
    (*_SIZE_AND_TEMPLATE, "spec.template", "spec.template", "spec.strategy", "spec.paused"),
)
REPLICASET = Sample(apps_v1.REPLICASETS, ["solo"], _replicaset, ["spec.replicas"], ["release", "remove owners"])
DAEMONSET = Sample(apps_v1.DAEMONSETS, ["agent"], _daemonset, [*["spec.template"] * 3, "spec.updateStrategy"])
STATEFULSET = Sample(apps_v1.STATEFULSETS, ["ring"], _statefulset, (*_SIZE_AND_TEMPLATE, "spec.updateStrategy"))
STATEFULSET_WITH_CLAIMS = Sample(
    apps_v1.STATEFULSETS, ["db"], _statefulset, (*_SIZE_AND_TEMPLATE[:3], _RETENTION, _RETENTION, _RETENTION)
)
JOB = Sample(
    batch_v1.JOBS, ["j0", "j1"], _job, [*["spec.suspend"] * 2, "spec.parallelism", "spec.ttlSecondsAfterFinished"]
)
CRONJOB = Sample(batch_v1.CRONJOBS, ["tick", "tock"], _cronjob, ["spec.suspend", "spec.concurrencyPolicy"])
OWNED_POD = Sample(core_v1.PODS, actions=_POD_ACTIONS)
JOB_POD = Sample(core_v1.PODS, actions=(*_POD_ACTIONS, "release", "release"))
GUARDED_POD = Sample(core_v1.PODS, actions=(*_POD_ACTIONS, "drain"))
POD = Sample(
    core_v1.PODS,
    ["p0", "p1", "p2", "p3"],
    _pod,
    actions=("evict", "delete slowly", "replace", *["apply"] * 3),
    share=0.6,
)
BACKEND = Sample(core_v1.PODS, ["p0", "p1", "p2"], _backend, ["metadata.labels"], ["delete", "replace"])
CHOOSY_POD = Sample(
    core_v1.PODS,
    [f"p{number}" for number in range(8)],
    _choosy_pod,
    ["metadata.labels", "spec.schedulingGates"],
    ["apply", "apply", "delete", "force", "create again"],
    share=0.7,
)
POD_WITH_CLAIMS = Sample(core_v1.PODS, ["p0", "p1", "p2"], _pod_with_claims, actions=["create again"] * 3)
POD_WITH_RESERVATIONS = Sample(
    core_v1.PODS, ["p0", "p1", "p2", "g0", "g1", "g2"], _pod_with_reservations, actions=["create again"], share=0.8
)
NODE = Sample(core_v1.NODES, (), _node, [*["spec.taints"] * 4, "spec.unschedulable"], ["give up"] * 4)
PLAIN_NODE = Sample(core_v1.NODES, (), _node, ["spec.taints"], ["delete", "force"])
LABELLED_NODE = Sample(
    core_v1.NODES, (), _node, ["spec.taints", "spec.unschedulable", *["metadata.labels"] * 2], ["force"]
)
SERVICE = Sample(
    core_v1.SERVICES,
    ["s0", "s1"],
    _service,
    ["spec.selector", "spec.ports", "spec.type", "spec.ipFamilyPolicy"],
    ["delete slowly", "delete slowly"],
)
EXTERNAL_SERVICE = Sample(core_v1.SERVICES, ["outside"], lambda rng, name: {"spec": {"ports": [{"port": 80}]}})
EXTERNAL_ENDPOINTS = Sample(core_v1.ENDPOINTS, ["outside"], _endpoints, ["subsets"])
SLICE = Sample(ENDPOINTSLICES)
SERVICE_RANGE = Sample(networking_v1.SERVICECIDRS, ["more"], lambda rng, name: {"spec": {"cidrs": ["10.97.0.0/29"]}})
BUDGET = Sample(policy_v1.PODDISRUPTIONBUDGETS, ["web"], _budget, ["spec"])
OWNED_CLAIM = Sample(core_v1.PERSISTENTVOLUMECLAIMS)
CLAIM = Sample(core_v1.PERSISTENTVOLUMECLAIMS, ["c0", "c1", "c2"], _claim_of_any_class)
CLAIM_WITH_SOURCE = Sample(
    core_v1.PERSISTENTVOLUMECLAIMS,
    ["c0", "c1", "clone", "restored"],
    _claim_with_source,
    ["spec.resources"],
    ["create again"],
)
PROVISIONED_VOLUME = Sample(core_v1.PERSISTENTVOLUMES, (), _policies, ["spec.persistentVolumeReclaimPolicy"])
SNAPSHOT_CONTENT = Sample(VOLUMESNAPSHOTCONTENTS, (), _policies, ["spec.deletionPolicy"], ["delete"])
VOLUME = Sample(
    core_v1.PERSISTENTVOLUMES, ["v0", "v1", "v2"], _volume, ["spec.claimRef"], ["replace", "force", "force"]
)
LOCAL_VOLUME = Sample(core_v1.PERSISTENTVOLUMES, ["v0", "v1", "v2"], _local_volume, ["spec.claimRef"], share=0.8)
LOCAL_CLAIM = Sample(core_v1.PERSISTENTVOLUMECLAIMS, ["c0", "c1", "c2"], _local_claim)
DEVICE_CLAIM = Sample(resource_v1.RESOURCECLAIMS, ["shared"], _device_claim)
SNAPSHOT = Sample(VOLUMESNAPSHOTS, ["s0", "s1"], _snapshot, actions=["create again"])
NAMESPACE = Sample(core_v1.NAMESPACES, ["shop"])
CONFIGMAP = Sample(
    core_v1.CONFIGMAPS, ["m0", "m1", "m2"], lambda rng, name: {"data": {"key": rng.choice("ab")}}, ["data"]
)
SECRET = Sample(core_v1.SECRETS, ["token", "k0"], _secret)
PLAIN_SECRET = Sample(core_v1.SECRETS, ["k0", "k1"], _secret, ["data"])
OWNING_CONFIGMAP = CONFIGMAP._replace(fields=(), actions=("add owner", "create again"))
OWNING_SECRET = PLAIN_SECRET._replace(fields=(), actions=("add owner", "create again"))
ACCOUNT = Sample(core_v1.SERVICEACCOUNTS, ["robot"])
QUOTA = Sample(core_v1.RESOURCEQUOTAS, ["q"], _quota, ["spec"])
POD_QUOTA = Sample(core_v1.RESOURCEQUOTAS, ["pods"], _quota)
WIDE_QUOTA = Sample(core_v1.RESOURCEQUOTAS, ["q"], _wide_quota, ["spec"])
AUTOSCALER = Sample(HORIZONTALPODAUTOSCALERS, ["solo"], _autoscaler, ["spec.metrics"])
WEBHOOK = Sample(VALIDATINGWEBHOOKCONFIGURATIONS, ["check"], _admission_webhook, ["webhooks"])
DEFINITION = Sample(
    CUSTOMRESOURCEDEFINITIONS, ["widgets.example.com"], _definition, ["spec.versions", "spec.conversion"]
)
RIVAL_DEFINITION = Sample(CUSTOMRESOURCEDEFINITIONS, ["gadgets.example.com", "gizmos.example.com"], _definition)
WIDGET = Sample(WIDGETS, ["w0", "w1"], _widget, ["spec"])
OWNED_WIDGET = WIDGET._replace(fields=(), actions=("add owner", "create again"))

# The neighbour creates these.
_CROWD = [f"crowd-{number}" for number in range(6)]
CROWD = (Sample(apps_v1.REPLICASETS, _CROWD, _small_replicaset), Sample(AUTOSCALER.kind, _CROWD, _small_autoscaler))

# These are created before a run, and left alone.
NAMESPACE_OF_NEIGHBOUR = Sample(core_v1.NAMESPACES, [NEIGHBOUR])
CONVERTED_DEFINITION = Sample(CUSTOMRESOURCEDEFINITIONS, DEFINITION.names, _converted_definition)
POD_WEBHOOK = Sample(
    WEBHOOK.kind, ["pods"], lambda rng, name: {"webhooks": [webhook(name, ["CREATE", "DELETE"], "pods", "Fail")]}
)
BACKEND_OF_APIS = Sample(
    core_v1.SERVICES,
    ["apis"],
    lambda rng, name: {"spec": {"type": "ExternalName", "externalName": "apis.invalid", "ports": [{"port": 443}]}},
)
METRICS_API = Sample(APISERVICES, [f"v1beta2.{CUSTOM_METRICS}", f"v1beta1.{EXTERNAL_METRICS}"], _api_service)
STORAGE_CLASS = Sample(STORAGECLASSES, ["disks", "late", "local"], _storage_class)
PRIORITY_CLASS = Sample(PRIORITYCLASSES, ["high", "higher"], lambda rng, name: {"value": len(name)})
DEVICE_CLASS = Sample(resource_v1.DEVICECLASSES, ["device"], lambda rng, name: {"spec": {}})
DEVICE_SLICE = Sample(resource_v1.RESOURCESLICES, ["devices"], _device_slice)
DEVICE_TEMPLATE = Sample(
    resource_v1.RESOURCECLAIMTEMPLATES, ["device"], lambda rng, name: {"spec": _device_claim(rng, name)}
)
SNAPSHOT_CLASS = Sample(
    VOLUMESNAPSHOTCLASSES, ["snapshots"], lambda rng, name: {"driver": DRIVER, "deletionPolicy": "Delete"}
)
