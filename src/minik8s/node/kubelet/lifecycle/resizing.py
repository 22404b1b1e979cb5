"""In-place resizing of a running pod's containers, in steps that can each take a while. Pure.

    requested in the spec ──grant──▶ granted by the node ──UpdateContainerResources or restart──▶ actual resources

pods/resizer.py takes the first step, pod_actions.py the second. The kubelet works with the pod as it was granted, and
with no other.
"""

from collections.abc import Mapping
from typing import Any, Literal

import msgspec
from msgspec.structs import replace

from minik8s.api.core_v1 import Container, Pod, ResourceRequirements
from minik8s.api.meta_v1 import document_of
from minik8s.api.syntax import quantity
from minik8s.node.kubelet.spec.resources import GUARANTEED, declared_requests_or_limits, qos_class

PENDING = "PodResizePending"
IN_PROGRESS = "PodResizeInProgress"
DEFERRED = "Deferred"
ERROR = "Error"

_WHOLE_POD = ""  # in a grant, in place of the name of a container

Grant = Mapping[str, ResourceRequirements | None]
"""The resources granted to each container, by name; "" is the pod as a whole."""


class ActuatedResources(msgspec.Struct, frozen=True):
    """The resources that a running container actually has."""

    resources: ResourceRequirements | None
    amounts: Mapping[str, tuple[int, int]]  # (request, limit) by resource; the limit may be that of its pod


class ResizeProgress(msgspec.Struct, frozen=True):
    """A condition of a pod that is being resized: pending or in progress."""

    type: str
    generation: int  # of the pod, when the resize was requested
    reason: str = ""
    message: str = ""


class DeferredResize(msgspec.Struct, frozen=True):
    """A pod with the resources that it requests and the node lacks."""

    pod: Pod
    since_s: float

    @property
    def sort_key(self) -> tuple[int, bool, float]:
        """The sort key of the order in which the node grants deferred resizes."""
        return (-(self.pod.spec.priority or 0), qos_class(self.pod) != GUARANTEED, self.since_s)


def requested_resources(pod: Pod) -> dict[str, ResourceRequirements | None]:
    """Returns the resources that a pod requests."""
    containers = (*(pod.spec.initContainers or ()), *pod.spec.containers)
    return {_WHOLE_POD: pod.spec.resources} | {container.name: container.resources for container in containers}


def granted_resources_from_status(pod: Pod) -> dict[str, ResourceRequirements | None]:
    """Returns what a pod was granted before this kubelet started: all it requests, unless its status says otherwise."""
    grant = requested_resources(pod)
    if pod.status is None:
        return grant
    is_resizing = any(condition.type in (PENDING, IN_PROGRESS) for condition in pod.status.conditions or ())
    has_unobserved_change = 0 < (pod.status.observedGeneration or 0) < (pod.metadata.generation or 0)
    if not (is_resizing or has_unobserved_change):
        return grant
    for status in (*(pod.status.initContainerStatuses or []), *(pod.status.containerStatuses or [])):
        if status.name in grant and status.resources:
            grant[status.name] = replace(status.resources, requests=status.allocatedResources)
    if (whole := pod.spec.resources) and pod.status.resources:
        requests = _actual_amounts(whole.requests, pod.status.allocatedResources)
        limits = _actual_amounts(whole.limits, pod.status.resources.limits)
        grant[_WHOLE_POD] = replace(whole, requests=requests, limits=limits)
    return grant


def _actual_amounts[T](requested: dict[str, T] | None, totals: dict[str, T] | None) -> dict[str, T] | None:
    """Returns the totals of a pod's status, without those that only its containers have asked for."""
    return requested and {name: amount for name, amount in (totals or {}).items() if name in requested}


def with_granted_resources(pod: Pod, grant: Grant) -> Pod:
    """Returns the pod with the granted resources; the same object if they are what it requests."""
    if requested_resources(pod) == grant:
        return pod

    def granted(container: Container) -> Container:
        return replace(container, resources=grant.get(container.name, container.resources))

    spec = replace(
        pod.spec,
        resources=grant.get(_WHOLE_POD, pod.spec.resources),
        containers=[granted(container) for container in pod.spec.containers],
        initContainers=pod.spec.initContainers and [granted(init) for init in pod.spec.initContainers],
    )
    return replace(pod, spec=spec)


def fully_actuated_resources(pod: Pod, container: Container) -> ActuatedResources:
    """Returns the resources of a container that has all that was granted."""
    amounts = {}
    requests = declared_requests_or_limits(container, "requests")
    limits = declared_requests_or_limits(container, "limits")
    pod_limits = declared_requests_or_limits(pod.spec, "limits")
    for name, parse in (("cpu", quantity.milli_value), ("memory", quantity.integer_value)):
        request = parse(requests.get(name, "0"))
        limit = parse(limits.get(name, "0")) or parse(pod_limits.get(name, "0"))
        amounts[name] = (request, limit)
    return ActuatedResources(container.resources, amounts)


def required_resize_action(
    container: Container, has: ActuatedResources, granted: ActuatedResources
) -> Literal["", "update", "restart"]:
    """Returns how a running container gets the granted resources."""
    changed = {name for name, amounts in granted.amounts.items() if has.amounts.get(name) != amounts}
    policies = {policy.resourceName: policy.restartPolicy for policy in container.resizePolicy or ()}
    if any(policies.get(name) == "RestartContainer" for name in changed):
        return "restart"
    return "update" if changed else ""


def container_status_resources(granted: ResourceRequirements | None, has: ActuatedResources | None) -> dict[str, Any]:
    """Returns `resources` of a container's status: as granted, but with the actual cpu and memory of a running
    container.
    """
    resources = document_of(granted) if granted else {}
    if has and has.resources:
        for kind in ("requests", "limits"):
            if kind in resources:
                actual = getattr(has.resources, kind) or {}
                resources[kind] |= {name: actual[name] for name in ("cpu", "memory") if name in actual}
    return resources
