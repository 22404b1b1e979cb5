"""Changes pods for the engine `fake`, which runs no programs: removes probes, hooks and driver volumes. Pure.

Containers count as healthy without checks. Annotations set how long after its start each container becomes ready, and
that the pod starts without ConfigMaps and Secrets that a program would have created, as Jobs of Helm charts do.
"""

import re
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.core_v1 import PODS, Container, EmptyDirVolumeSource, Pod, PodSpec, Probe, Volume
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectMeta

READY_AFTER = "fake.minik8s.io/ready-after-seconds"  # the runtime rejects values that are not numbers
MISSING = "fake.minik8s.io/missing"
MISSING_BY_SETTING = "ignore, by a setting of the nodes"
COMPLETION = "fake.minik8s.io/completion"
DAY_S = 86400
_SHARED_PARTS_MAX = 4096
ROOT_CA = "kube-root-ca.crt"
"""The ConfigMap that a controller creates in every namespace."""
_OWN_KINDS = frozenset(
    {"configMap", "downwardAPI", "emptyDir", "ephemeral", "hostPath", "image", "persistentVolumeClaim", "projected"}
) | {"secret"}
_REFERENCES = frozenset({"configMap", "secret", "configMapRef", "secretRef", "configMapKeyRef", "secretKeyRef"})


class _UnmanagedMetadata(ObjectMeta):
    """The metadata of a pod without managedFields, which would take more memory than all other fields together."""

    managedFields: None = msgspec.field(default=None, name="-managedFields")  # No key has this name.


class _UnmanagedPod(Pod):
    """A pod without managedFields, which shares the parts that pods of one template have in common."""

    metadata: _UnmanagedMetadata | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        _share(self.metadata, "labels", "ownerReferences")
        _share(self.spec, "tolerations")
        _share(self.status, "conditions")
        for volume in (self.spec and self.spec.volumes) or ():
            _share(volume, "projected")


_shared_parts: dict[tuple[str, bytes], Any] = {}


def _share(owner: Any, *fields: str) -> None:
    """Replaces the values of these fields by equal ones that other pods have."""
    if len(_shared_parts) > _SHARED_PARTS_MAX:
        _shared_parts.clear()
    for name in fields:
        if value := getattr(owner, name, None):
            setattr(owner, name, _shared_parts.setdefault((name, msgspec.json.encode(value)), value))


SIMULATED_PODS: Kind[Any] = PODS.read_as(_UnmanagedPod)
"""The pods that the kubelet of a simulated node watches."""


def simulated_pod(pod: Pod, *, missing: str = "", completion: str = "") -> Pod:
    """Returns the pod without everything that needs a running program. Its annotations override the settings."""
    assert pod.metadata is not None and pod.spec is not None
    annotations = ({MISSING: MISSING_BY_SETTING} if missing == "ignore" else {}) | (pod.metadata.annotations or {})
    if completion == "never" and all(owner.kind != "Job" for owner in pod.metadata.ownerReferences or ()):
        annotations = {COMPLETION: completion} | annotations
    if COMPLETION in annotations:  # It does not apply to init containers: the containers wait for them to complete.
        annotations = {f"{init.name}.{COMPLETION}": "at-once" for init in pod.spec.initContainers or ()} | annotations
    pod = replace(pod, metadata=replace(pod.metadata, annotations=annotations))

    def still(container: Container) -> Container:
        delay = annotations.get(f"{container.name}.{READY_AFTER}", annotations.get(READY_AFTER, ""))
        # A probe without a handler succeeds, after its initial delay.
        is_delayed = re.fullmatch("[0-9]{1,9}", delay)
        readiness = Probe(initialDelaySeconds=int(delay), periodSeconds=DAY_S) if is_delayed else None
        return replace(
            container,
            startupProbe=None,
            livenessProbe=None,
            readinessProbe=readiness,
            lifecycle=None,
            # The runtime has nothing to pull, so an image is as good as new.
            imagePullPolicy="IfNotPresent" if container.imagePullPolicy == "Always" else container.imagePullPolicy,
        )

    spec = replace(
        pod.spec,
        volumes=[_without_driver(each) for each in pod.spec.volumes or ()],
        dnsPolicy="Default",  # No program resolves names.
        containers=[still(each) for each in pod.spec.containers],
        initContainers=[still(each) for each in pod.spec.initContainers or ()],
    )
    return replace(pod, spec=_lenient(spec) if starts_without_missing(pod) else spec)


def _without_driver(volume: Volume) -> Volume:
    """Returns an emptyDir in place of a volume that a driver, another machine or every cluster provides."""
    kinds = (name for name in volume.__struct_fields__ if name != "name" and getattr(volume, name) is not None)
    if _OWN_KINDS.issuperset(kinds) and not _is_automatic(volume):
        return volume
    return Volume(name=volume.name, emptyDir=EmptyDirVolumeSource())


def _is_automatic(volume: Volume) -> bool:
    """Returns whether a volume has only what the API server adds to pods: a token, the cluster's CA, the namespace."""
    sources = (volume.projected and volume.projected.sources) or ()
    return any(source.serviceAccountToken for source in sources) and all(
        source.serviceAccountToken or source.downwardAPI or (source.configMap and source.configMap.name == ROOT_CA)
        for source in sources
    )


def starts_without_missing(pod: Pod) -> bool:
    """Returns whether a pod starts without ConfigMaps and Secrets that do not exist."""
    assert pod.metadata is not None
    return (pod.metadata.annotations or {}).get(MISSING) in ("ignore", MISSING_BY_SETTING)


def what_ignores_missing(pod: Pod) -> str:
    """Returns the setting or annotation that makes a pod start without them, for its events."""
    assert pod.metadata is not None
    is_set = (pod.metadata.annotations or {}).get(MISSING) == MISSING_BY_SETTING
    return "the setting nodes.missing=ignore" if is_set else f"the annotation {MISSING}"


def _lenient(spec: PodSpec) -> PodSpec:
    """Returns the spec with all its ConfigMaps and Secrets optional."""

    def optional(value: Any) -> Any:
        if isinstance(value, list):
            return [optional(each) for each in value]
        if not isinstance(value, dict):
            return value
        return {
            name: optional(each) | {"optional": True} if name in _REFERENCES and each else optional(each)
            for name, each in value.items()
        }

    return msgspec.convert(optional(msgspec.to_builtins(spec)), PodSpec)
