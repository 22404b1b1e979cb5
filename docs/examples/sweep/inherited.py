"""Inherited object: an operator that knows from a watch which Websites have a ConfigMap.

The broken version takes the ConfigMap of a deleted Website for that of its namesake. The fixed version compares UIDs.
"""

import sys
import threading

from websites import Object, create_once, follow, follow_owned, run

_KEY = "name" if sys.argv[1] == "broken" else "uid"
owners: set[tuple[str, str]] = set()


def remember(page: Object) -> None:
    metadata = page["metadata"]
    for owner in metadata.get("ownerReferences", []):
        (owners.discard if metadata.get("isDeleted") else owners.add)((metadata["namespace"], owner[_KEY]))


def reconcile(website: Object) -> None:
    metadata = website["metadata"]
    if not metadata.get("isDeleted") and (metadata["namespace"], metadata[_KEY]) not in owners:
        create_once(website, "configmaps", f"{metadata['name']}-page")


if __name__ == "__main__":
    threading.Thread(target=follow, args=("configmaps", remember), daemon=True).start()
    if sys.argv[1] == "fixed":
        follow_owned("configmaps", reconcile)
    run(reconcile, reconcile)
