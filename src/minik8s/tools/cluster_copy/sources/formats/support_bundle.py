"""A support bundle of troubleshoot.sh. Its folder cluster-resources has a file for each kind and namespace."""

import re

from minik8s.tools.cluster_copy.sources.copied_kinds import RESOURCES_BY_PLURAL
from minik8s.tools.cluster_copy.sources.formats.dump_format import ALL_NAMESPACES, DumpFormat, FileRole

_CUSTOM_OBJECTS = re.compile(r"(?:^|/)cluster-resources/custom-resources/.+(?<!-errors)\.(?:json|yaml)$")
_LIST = re.compile(r"(?:^|/)cluster-resources/(?P<name>[\w-]+?)(?P<errors>-errors)?(?:/(?P<namespace>[^/]+))?\.json$")
# The names that differ from the plural of the resource by more than hyphens.
_PLURALS = {
    "ingress": "ingresses",
    "network-policy": "networkpolicies",
    "pvcs": "persistentvolumeclaims",
    "pvs": "persistentvolumes",
    "resource-quota": "resourcequotas",
}


def _role_of(path: str) -> FileRole | None:
    if path.endswith("cluster-info/cluster_version.json"):
        return FileRole("version")
    if _CUSTOM_OBJECTS.search(path):
        return FileRole()
    match = _LIST.search(path)
    if not match:
        return None
    resource = RESOURCES_BY_PLURAL.get(_PLURALS.get(match["name"]) or match["name"].replace("-", "").lower())
    if resource is None:
        return None
    if match["errors"]:
        return FileRole("errors", resource)
    return FileRole(resource=resource, complete_in=match["namespace"] or ALL_NAMESPACES)


SUPPORT_BUNDLE = DumpFormat(
    "support-bundle",
    "support bundle",
    _role_of,
    path_pattern=re.compile(r"(^|/)cluster-resources/(nodes|namespaces|pods/[^/]+)\.json$"),
)
