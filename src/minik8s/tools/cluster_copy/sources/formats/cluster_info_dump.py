"""The output of `kubectl cluster-info dump`: lists with logs between them, or the folder of `--output-directory`."""

import re

from minik8s.tools.cluster_copy.sources.copied_kinds import RESOURCES_BY_PLURAL
from minik8s.tools.cluster_copy.sources.formats.dump_format import ALL_NAMESPACES, DumpFormat, FileRole
from minik8s.tools.cluster_copy.sources.formats.kubectl_get import KUBECTL_GET

_NODES = re.compile(r"(?:^|/)nodes\.(?:json|yaml)$")
_LIST = re.compile(
    r"([^/]+)/(replication-controllers|services|daemonsets|deployments|replicasets|pods)\.(?:json|yaml)$"
)


def _role_of(path: str) -> FileRole | None:
    if _NODES.search(path):
        return FileRole(resource=RESOURCES_BY_PLURAL["nodes"], complete_in=ALL_NAMESPACES)
    if match := _LIST.search(path):
        return FileRole(resource=RESOURCES_BY_PLURAL[match[2].replace("-", "")], complete_in=match[1])
    return KUBECTL_GET.role_of(path)  # You can add the kinds that the command leaves out.


CLUSTER_INFO_DUMP = DumpFormat(
    "cluster-info-dump",
    "cluster-info dump",
    _role_of,
    path_pattern=re.compile(r"/replication-controllers\.(json|yaml)$"),
    text_pattern=re.compile(r'kind"?: *"?ReplicationControllerList'),
    namespaces_note=(
        "The dump has workloads in {count}. If it was made without --all-namespaces, it lacks the other workloads, "
        "and the nodes of the copy have more room than the real ones."
    ),
)
