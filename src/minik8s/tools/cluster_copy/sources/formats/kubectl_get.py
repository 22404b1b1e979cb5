"""The output of `kubectl get KINDS -A -o yaml` or `-o json`, in one file or in several.

The output does not say which kinds were asked for. So only kinds with at least one object are known to be listed.
"""

import re

from minik8s.tools.cluster_copy.sources.formats.dump_format import ALL_NAMESPACES, DumpFormat, FileRole

_NEVER_READ = re.compile(r"(secrets?|events?)\.\w+|(.*[\W_])?logs?(\.txt|\.out)?")


def _role_of(path: str) -> FileRole | None:
    name = path.rpartition("/")[2].lower()
    if _NEVER_READ.fullmatch(name):
        return None
    if name.endswith((".json", ".yaml", ".yml")):
        return FileRole(complete_in=ALL_NAMESPACES)
    if name.endswith((".txt", ".out")) or "." not in name:
        return FileRole("possibly objects", complete_in=ALL_NAMESPACES)
    return None


KUBECTL_GET = DumpFormat("kubectl-get", "dump", _role_of)
