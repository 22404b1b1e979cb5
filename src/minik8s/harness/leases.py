"""Knows the Leases that the programs of a sweep have created, from the changes in the store.

Older clients keep their lock in an annotation of a ConfigMap.
Operators of the framework kopf note themselves in the status of a peering object instead.
"""

import json
from collections.abc import Iterable
from contextlib import suppress
from http.client import HTTPException

from minik8s.cluster.clients.api import ApiClient
from minik8s.harness.changes import LEADER_ANNOTATION, ChangeLog, StoreChange, resource_of
from minik8s.harness.kopf import PEERINGS

_REQUEST_S = 30.0


class ProgramLeases:
    """The Leases that were created since a watch of the store began."""

    def __init__(self, watch: ChangeLog, api: ApiClient) -> None:
        self._watch, self._api = watch, api

    def holders(self) -> set[str]:
        """Return the identities of the leaders."""
        leases = map(json.loads, _created_leases(self._watch.changes).values())
        records = [lease.get("spec", {}) for lease in leases]
        locks = {each.key: each.value for each in self._watch.changes if each.key in self._watch.lock_keys}
        for lock in map(json.loads, filter(None, locks.values())):
            records.append(json.loads((lock["metadata"].get("annotations") or {}).get(LEADER_ANNOTATION) or "{}"))
        return {record.get("holderIdentity") or "" for record in records}

    def delete(self) -> None:
        """Delete the Leases, whose programs must have ended. New ones would have to wait until they expire."""
        with suppress(OSError, HTTPException):  # The programs then only start later.
            for key in _created_leases(self._watch.changes):
                _, namespace, name = key.split("/")
                self._api.delete(f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}", _REQUEST_S)
            for key in [*self._watch.lock_keys]:
                namespace, name = key.split("/")[-2:]
                self._api.delete(f"/api/v1/namespaces/{namespace}/{resource_of(key)}/{name}", _REQUEST_S)
            for key in {change.key for change in self._watch.changes if change.key.startswith(PEERINGS)}:
                group, resource, *scope, name = key.split("/")
                place = f"namespaces/{scope[0]}/" if scope else ""
                self._api.patch(f"/apis/{group}/v1/{place}{resource}/{name}", {"status": None}, _REQUEST_S)


def _created_leases(changes: Iterable[StoreChange]) -> dict[str, bytes]:
    """Return the Leases that these changes have created and not deleted, by their keys."""
    found: dict[str, bytes] = {}
    for change in changes:
        if change.key.startswith("leases/") and (change.is_new or change.key in found):
            found[change.key] = change.value
    return {key: value for key, value in found.items() if value}
