"""The folder that `oc adm must-gather` or `oc adm inspect` of OpenShift writes.

A namespace has a list for each of the usual kinds. Other objects have a file each, and pods are there in both ways.
"""

import re

from minik8s.tools.cluster_copy.sources.copied_kinds import RESOURCES_BY_PLURAL
from minik8s.tools.cluster_copy.sources.formats.dump_format import ALL_NAMESPACES, DumpFormat, FileRole

_OBJECTS = re.compile(r"(?:^|/)(?:namespaces|cluster-scoped-resources|web_hooks)/.+\.yaml$")
_NEVER_READ = re.compile(r"/(?:core/(?:secrets|events)|(?:oauth|apiserver)\.openshift\.io/[^/]+)(?:/[^/]+|\.yaml)$")
_LIST = re.compile(r"(?:^|/)namespaces/([^/]+)/(core|apps|batch|policy|autoscaling|[^/]+\.k8s\.io)/(\w+)\.yaml$")
_ALL_OF_A_KIND = re.compile(r"(?:^|/)(?:cluster-scoped-resources/core/(?:nodes|persistentvolumes)\b|web_hooks/)")


def _role_of(path: str) -> FileRole | None:
    if not _OBJECTS.search(path) or _NEVER_READ.search(path):
        return None
    if match := _LIST.search(path):
        return FileRole(resource=RESOURCES_BY_PLURAL.get(match[3]), complete_in=match[1])
    return FileRole(complete_in=ALL_NAMESPACES if _ALL_OF_A_KIND.search(path) else None)


MUST_GATHER = DumpFormat(
    "must-gather",
    "must-gather",
    _role_of,
    path_pattern=re.compile(r"(^|/)(cluster-scoped-resources/core/nodes\b.*|namespaces/[^/]+/core/pods)\.yaml$"),
    namespaces_note=(
        "The must-gather has workloads in {count}. Unless the namespaces of applications were added to it, it lacks "
        "their workloads, and the nodes of the copy have more room than the real ones."
    ),
)
