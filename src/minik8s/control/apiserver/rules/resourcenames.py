"""Validation of resource names in requests, limits and quotas, such as `cpu` and `example.com/gpu`.

A name without a domain must be a standard resource. One with a domain is an extended resource.
"""

from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import invalid, not_supported
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes

HUGE_PAGES = "hugepages-"
COMPUTE = ("cpu", "memory")
_FOR_CONTAINERS = (*COMPUTE, "ephemeral-storage")
_OBJECT_COUNTS = frozenset(
    {
        "configmaps",
        "persistentvolumeclaims",
        "pods",
        "replicationcontrollers",
        "resourcequotas",
        "secrets",
        "services",
        "services.loadbalancers",
        "services.nodeports",
    }
)
_FOR_QUOTAS = _OBJECT_COUNTS | {
    *_FOR_CONTAINERS,
    *(f"limits.{name}" for name in _FOR_CONTAINERS),
    *(f"requests.{name}" for name in _FOR_CONTAINERS),
    "requests.storage",
}
_REQUESTS = "requests."


def validate_resource_name(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of a resource, whatever it is used for."""
    if errors := label_key_errors(name):
        return errors_to_invalid_causes(path, name, errors)
    is_standard = name == "storage" or is_quota_resource(name)
    if "/" not in name and not is_standard:
        return [invalid(path, name, "must be a standard resource type or fully qualified")]
    return []


def validate_quota_resource_name(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of a resource in a ResourceQuota."""
    causes = validate_resource_name(name, path)
    if "/" not in name and not is_quota_resource(name):
        causes.append(invalid(path, name, "must be a standard resource for quota"))
    return causes


def validate_container_resource_name(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of a resource of a container."""
    if name in _FOR_CONTAINERS:
        return []
    causes = validate_resource_name(name, path)
    if "/" not in name and not name.startswith(HUGE_PAGES):
        causes.append(invalid(path, name, "must be a standard resource for containers"))
    elif not is_native(name) and not is_extended(name):
        causes.append(invalid(path, name, "doesn't follow extended resource name standard"))
    return causes


def validate_pod_level_resource_name(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of a resource of a whole pod."""
    if causes := validate_resource_name(name, path):
        return causes
    if name not in COMPUTE and not name.startswith(HUGE_PAGES):
        return [not_supported(path, name, sorted([*COMPUTE, HUGE_PAGES]))]
    return []


def validate_quantity(name: str, amount: str, path: str) -> list[Cause]:
    """Returns errors for the quantity of a resource."""
    causes = [invalid(path, amount, "must be greater than or equal to 0")] if amount.startswith("-") else []
    if (name in _OBJECT_COUNTS or is_extended(name)) and parse(amount) % 1:
        causes.append(invalid(path, amount, "must be an integer"))
    return causes


def is_quota_resource(name: str) -> bool:
    """Whether a name without a domain is valid in a ResourceQuota."""
    return name in _FOR_QUOTAS or name.removeprefix(_REQUESTS).startswith(HUGE_PAGES)


def is_native(name: str) -> bool:
    """Whether a resource is defined by Kubernetes."""
    return "/" not in name or "kubernetes.io/" in name


def is_extended(name: str) -> bool:
    """Whether a resource is an extended resource. Its name must stay valid with the prefix that quotas give it."""
    return not is_native(name) and not name.startswith(_REQUESTS) and not label_key_errors(_REQUESTS + name)


def is_overcommit_allowed(name: str) -> bool:
    """Whether a resource may be overcommitted."""
    return is_native(name) and not name.startswith(HUGE_PAGES)
