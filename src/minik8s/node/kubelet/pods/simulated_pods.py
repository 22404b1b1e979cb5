"""Changes pods for the engine `fake`, which runs no programs: replaces probes, hooks and driver volumes. Pure.

Probes succeed at their first check. Annotations set how long after its start each container becomes ready, and
that the pod starts without ConfigMaps and Secrets that a program would have created, as Jobs of Helm charts do.
"""

import re
from collections.abc import Mapping
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.core_v1 import (
    Container,
    EmptyDirVolumeSource,
    ExecAction,
    Lifecycle,
    LifecycleHandler,
    Pod,
    PodSpec,
    Probe,
    Volume,
)
from minik8s.api.nodes.simulation import READY_IN_SOURCE

# Annotations of pods. With the prefix `CONTAINER.`, some apply to a single container.
READY_AFTER = "fake.minik8s.io/ready-after-seconds"  # the runtime rejects values that are not numbers
MISSING = "fake.minik8s.io/missing"
MISSING_BY_SETTING = "ignore, by a setting of the nodes"  # the value of MISSING if the pod does not have its own
COMPLETION = "fake.minik8s.io/completion"
POST_START_ERROR = "fake.minik8s.io/post-start-error"  # the runtime lets the command of the hook fail
DAY_S = 86400  # the period of probes, which need to succeed only once
ROOT_CA = "kube-root-ca.crt"
"""The ConfigMap that a controller creates in every namespace."""
_KINDS_WITHOUT_DRIVER = frozenset(
    {"configMap", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected", "secret"}
)
_REFERENCES = frozenset(
    {"configMap", "secret", "configMapRef", "secretRef", "configMapKeyRef", "secretKeyRef", "clusterTrustBundle"}
)


def simulated_pod(pod: Pod, *, missing: str = "", completion: str = "", is_short: bool = False) -> Pod:
    """Returns the pod without everything that needs a running program. Its annotations override the settings.

    `is_short`: also without the steps that only take time and requests: probes, pulls and tokens.
    """
    annotations = _annotations_with_settings(pod, missing, completion)
    pod = replace(pod, metadata=replace(pod.metadata, annotations=annotations))
    simulate = partial(_simulated_container, annotations=annotations, is_short=is_short)
    spec = replace(
        pod.spec,
        volumes=[_empty_dir_if_needs_driver(volume) for volume in pod.spec.volumes or ()],
        dnsPolicy="Default",  # No program resolves names.
        containers=[simulate(container) for container in pod.spec.containers],
        initContainers=[simulate(init) for init in pod.spec.initContainers or ()],
    )
    pod = replace(pod, spec=_with_optional_references(spec) if ignores_missing_references(pod) else spec)
    return without_api_access_volumes(pod) if is_short else pod


def _annotations_with_settings(pod: Pod, missing: str, completion: str) -> dict[str, str]:
    """Returns the pod's annotations, with the node's settings as their defaults."""
    annotations = dict(pod.metadata.annotations or {})
    if missing == "ignore":
        annotations = {MISSING: MISSING_BY_SETTING} | annotations
    if completion == "never" and all(owner.kind != "Job" for owner in pod.metadata.ownerReferences or ()):
        annotations = {COMPLETION: completion} | annotations
    if COMPLETION in annotations:  # It does not apply to init containers: the containers wait for them to complete.
        annotations = {f"{init.name}.{COMPLETION}": "at-once" for init in pod.spec.initContainers or ()} | annotations
    return annotations


def without_machine_requirements(pod: Pod) -> Pod:
    """Returns the pod without what only the machines, images and controllers of a copied cluster could provide."""
    spec = replace(
        pod.spec,
        os=None,
        runtimeClassName=None,
        volumes=[_without_pod_certificates(volume) for volume in pod.spec.volumes or ()],
        securityContext=None,
        readinessGates=[gate for gate in pod.spec.readinessGates or () if gate.conditionType == READY_IN_SOURCE],
        containers=[replace(container, securityContext=None) for container in pod.spec.containers],
        initContainers=[replace(init, securityContext=None) for init in pod.spec.initContainers or ()],
    )
    return replace(pod, spec=spec)


def _without_pod_certificates(volume: Volume) -> Volume:
    if volume.projected is None:
        return volume
    sources = [source for source in volume.projected.sources or () if not source.podCertificate]
    return replace(volume, projected=replace(volume.projected, sources=sources))


def container_annotation(annotations: Mapping[str, str], container: str, name: str) -> str:
    """Returns the value of an annotation for one container: its own, or that for all of the pod; "" without one."""
    return annotations.get(f"{container}.{name}", annotations.get(name, ""))


def _simulated_container(container: Container, annotations: Mapping[str, str], *, is_short: bool) -> Container:
    annotation = partial(container_annotation, annotations, container.name)
    # A probe without a handler succeeds, after its initial delay.
    instant_probe = None if is_short else Probe(periodSeconds=DAY_S)
    readiness = instant_probe if container.readinessProbe else None
    delay = annotation(READY_AFTER)
    if re.fullmatch("[0-9]{1,9}", delay):
        readiness = Probe(initialDelaySeconds=int(delay), periodSeconds=DAY_S)
    lifecycle = None
    if annotation(POST_START_ERROR):
        lifecycle = Lifecycle(postStart=LifecycleHandler(exec=ExecAction(command=["post-start"])))
    policy = container.imagePullPolicy
    return replace(
        container,
        startupProbe=instant_probe if container.startupProbe else None,
        livenessProbe=None,
        readinessProbe=readiness,
        lifecycle=lifecycle,
        imagePullPolicy="IfNotPresent" if is_short and policy == "Always" else policy,
    )


def _empty_dir_if_needs_driver(volume: Volume) -> Volume:
    """Returns an emptyDir in place of a volume that a driver or a machine provides."""
    kinds = (name for name in volume.__struct_fields__ if name != "name" and getattr(volume, name) is not None)
    return volume if _KINDS_WITHOUT_DRIVER.issuperset(kinds) else _as_empty_dir(volume)


def without_api_access_volumes(pod: Pod) -> Pod:
    """Returns the pod with an emptyDir in place of each volume that `is_api_access_volume`."""
    volumes = [_as_empty_dir(volume) if is_api_access_volume(volume) else volume for volume in pod.spec.volumes or ()]
    return replace(pod, spec=replace(pod.spec, volumes=volumes))


def _as_empty_dir(volume: Volume) -> Volume:
    return Volume(name=volume.name, emptyDir=EmptyDirVolumeSource())


def is_api_access_volume(volume: Volume) -> bool:
    """Returns whether a volume has only what the API server adds to pods: a token, the cluster's CA, the namespace."""
    sources = (volume.projected and volume.projected.sources) or ()
    return any(source.serviceAccountToken for source in sources) and all(
        source.serviceAccountToken or source.downwardAPI or (source.configMap and source.configMap.name == ROOT_CA)
        for source in sources
    )


def ignores_missing_references(pod: Pod) -> bool:
    """Returns whether a pod starts without ConfigMaps and Secrets that do not exist."""
    return (pod.metadata.annotations or {}).get(MISSING) in ("ignore", MISSING_BY_SETTING)


def describe_ignore_missing_setting(pod: Pod) -> str:
    """Returns the setting or annotation that makes a pod start without them, for its events."""
    is_by_setting = (pod.metadata.annotations or {}).get(MISSING) == MISSING_BY_SETTING
    return "the setting nodes.missing=ignore" if is_by_setting else f"the annotation {MISSING}"


def _with_optional_references(spec: PodSpec) -> PodSpec:
    """Returns the spec with all its ConfigMaps, Secrets and ClusterTrustBundles optional, and without certificates."""
    spec = replace(spec, volumes=[_without_pod_certificates(volume) for volume in spec.volumes or ()])
    return msgspec.convert(_mark_references_optional(msgspec.to_builtins(spec)), PodSpec)


def _mark_references_optional(value: Any) -> Any:
    if isinstance(value, list):
        return [_mark_references_optional(item) for item in value]
    if not isinstance(value, dict):
        return value
    marked = {}
    for name, item in value.items():
        marked[name] = _mark_references_optional(item)
        if name in _REFERENCES and item:
            marked[name]["optional"] = True
    return marked
