"""Knows the Leases that the programs of a sweep have created, from the changes in the store."""

import json
from collections.abc import Callable, Iterable

from minik8s.sweep.observation.changes import ChangeLog, StoreChange


class ProgramLeases:
    """The Leases that were created since a watch of the store began."""

    def __init__(self, watch: ChangeLog, delete: Callable[[str], None]) -> None:
        """`delete` deletes the object with a path of the API."""
        self._watch, self._delete = watch, delete

    def holders(self) -> set[str]:
        """Return the identities of the leaders."""
        leases = map(json.loads, _created(self._watch.changes).values())
        return {lease.get("spec", {}).get("holderIdentity") or "" for lease in leases}

    def delete(self) -> None:
        """Delete the Leases, whose programs must have ended. New ones would have to wait until they expire."""
        for key in _created(self._watch.changes):
            _, namespace, name = key.split("/")
            self._delete(f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}")


def _created(changes: Iterable[StoreChange]) -> dict[str, bytes]:
    """Return the Leases that these changes have created and not deleted, by their keys."""
    found: dict[str, bytes] = {}
    for change in changes:
        if change.key.startswith("leases/") and (change.is_new or change.key in found):
            found[change.key] = change.value
    return {key: value for key, value in found.items() if value}
