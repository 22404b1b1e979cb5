"""Extended resources that DeviceClasses provide: a container requests `example.com/gpu: 1`, and needs no ResourceClaim.

The scheduler creates one claim for the pod, and records in `status.extendedResourceClaimStatus` which of its requests
belong to which container. Used by the scheduler, quotas and the kubelet. Pure.
"""

from collections.abc import Iterable

from minik8s.api.compute_resources.resource_lists import is_extended_resource
from minik8s.api.core_v1 import Pod
from minik8s.api.resource_v1 import DeviceClass

IMPLICIT = "deviceclass.resource.kubernetes.io/"
"""With the name of a DeviceClass after it: the resource that each class provides, beside its `extendedResourceName`."""
CLAIM_ANNOTATION = "resource.kubernetes.io/extended-resource-claim"
"""Is "true" for the ResourceClaim that the scheduler has created for the extended resources of a pod."""


def device_class_can_provide(resource: str) -> bool:
    """Whether a DeviceClass can provide a resource with this name."""
    return "/" in resource and (resource.startswith(IMPLICIT) or is_extended_resource(resource))


def pod_requests_device_resource(pod: Pod) -> bool:
    """Whether a container of the pod requests a resource that a DeviceClass can provide."""
    return any(
        device_class_can_provide(resource)
        for container in (*pod.spec.containers, *(pod.spec.initContainers or ()))
        for resource in (container.resources and container.resources.requests) or ()
    )


def classes_by_resource(classes: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """Returns the class of each resource. Of several with one `extendedResourceName`, the newest provides it."""
    by_resource: dict[str, DeviceClass] = {}
    for device_class in sorted(classes, key=_device_class_sort_key):
        by_resource[f"{IMPLICIT}{device_class.metadata.name}"] = device_class
        if device_class.spec.extendedResourceName:
            by_resource.setdefault(device_class.spec.extendedResourceName, device_class)
    return by_resource


def resources_from_pod_claim(pod: Pod, container: str | None = None) -> set[str]:
    """Returns the resources that a container gets from the pod's claim; for None, those of all containers."""
    status = pod.status and pod.status.extendedResourceClaimStatus
    mappings = status.requestMappings if status else ()
    return {mapping.resourceName for mapping in mappings if container in (None, mapping.containerName)}


def container_claim_request_names(pod: Pod, container: str) -> list[str]:
    """Returns the requests of the pod's claim whose devices a container gets."""
    status = pod.status and pod.status.extendedResourceClaimStatus
    mappings = status.requestMappings if status else ()
    return [mapping.requestName for mapping in mappings if mapping.containerName == container]


def _device_class_sort_key(device_class: DeviceClass) -> tuple[float, str]:
    meta = device_class.metadata
    return -meta.creationTimestamp.timestamp() if meta.creationTimestamp else 0.0, meta.name
