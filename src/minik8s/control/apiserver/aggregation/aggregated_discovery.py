"""The resources of aggregated API servers, merged into the discovery and OpenAPI documents of this server.

`availability` stores them, `rest.discovery_documents` reads them. A server that does not respond is shown as Stale,
with its last known resources, so that one broken extension does not hide others.
"""

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.documents import Document

_OPTIONAL = ("shortNames", "categories")


class AggregatedGroupVersion(msgspec.Struct, frozen=True):
    """A group and version of an aggregated API server, with its APIResources (None: the server does not respond).

    `openapi_url` is the path of its OpenAPI document, which is the same on this server; "" if there is none.
    """

    group: str
    version: str
    resources: Sequence[Document] | None
    openapi_url: str = ""
    is_current: bool = True


class AggregatedDiscovery:
    """The groups, versions and resources of aggregated API servers, by APIService name.

    `generation` increases with every change.
    """

    def __init__(self) -> None:
        self.generation = 0
        self._versions: dict[str, AggregatedGroupVersion] = {}

    @property
    def group_versions(self) -> tuple[AggregatedGroupVersion, ...]:
        """All groups and versions, in the order of `retain_group_versions`."""
        return tuple(self._versions.values())

    def update_group_version(self, name: str, result: AggregatedGroupVersion) -> None:
        """Stores the result of a check."""
        previous = self._versions.get(name)
        if result.resources is None:
            result = replace(previous or result, resources=previous.resources if previous else (), is_current=False)
        if result != previous:
            self._versions[name] = result
            self.generation += 1

    def retain_group_versions(self, names: Sequence[str]) -> None:
        """Removes all others, and sets the order."""
        kept = {name: self._versions[name] for name in names if name in self._versions}
        if list(kept) != list(self._versions):
            self._versions = kept
            self.generation += 1


def empty_resource_list(group: str, version: str) -> Document:
    """Returns the APIResourceList of a group and version without resources."""
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": f"{group}/{version}", "resources": []}


def merge_aggregated_discovery(document: Document, remotes: Iterable[AggregatedGroupVersion]) -> None:
    """Adds the groups and versions to an APIGroupDiscoveryList of `/apis`."""
    by_group: dict[str, Document] = {item["metadata"].get("name", ""): item for item in document["items"]}
    for remote in remotes:
        if remote.group not in by_group:
            by_group[remote.group] = {"metadata": {"name": remote.group}, "versions": []}
            document["items"].append(by_group[remote.group])
        by_group[remote.group]["versions"].append(
            {
                "version": remote.version,
                "resources": _to_aggregated_discovery(remote),
                "freshness": "Current" if remote.is_current else "Stale",
            }
        )


def merge_legacy_discovery(documents: dict[str, Document], remotes: Iterable[AggregatedGroupVersion]) -> None:
    """Adds the groups and versions to the unaggregated discovery documents `/apis` and `/apis/GROUP`."""
    for remote in remotes:
        entry = {"groupVersion": f"{remote.group}/{remote.version}", "version": remote.version}
        path = f"/apis/{remote.group}"
        group = next((each for each in documents["/apis"]["groups"] if each["name"] == remote.group), None)
        if group is None:
            group = {"name": remote.group, "versions": [], "preferredVersion": entry}
            documents["/apis"]["groups"].append(group)
        group["versions"].append(entry)
        documents[path] = {"kind": "APIGroup", "apiVersion": "v1", **group}


def merge_openapi(paths: Document, remotes: Iterable[AggregatedGroupVersion]) -> None:
    """Adds the OpenAPI documents to the paths of `/openapi/v3`. The documents stay on their servers."""
    for remote in remotes:
        if remote.openapi_url:
            paths[f"apis/{remote.group}/{remote.version}"] = {"serverRelativeURL": remote.openapi_url}


def _to_aggregated_discovery(remote: AggregatedGroupVersion) -> list[Document]:
    """Converts APIResources to the format of aggregated discovery."""
    resources: dict[str, Document] = {}
    for entry in remote.resources or ():
        name, _, subresource = entry["name"].partition("/")
        kind = {
            "group": entry.get("group") or remote.group,
            "version": entry.get("version") or remote.version,
            "kind": entry.get("kind", ""),
        }
        verbs: list[Any] = entry.get("verbs") or []
        if subresource:
            if name in resources:
                shown = {"subresource": subresource, "responseKind": kind, "verbs": verbs}
                resources[name].setdefault("subresources", []).append(shown)
            continue
        resources[name] = {
            "resource": name,
            "responseKind": kind,
            "scope": "Namespaced" if entry.get("namespaced") else "Cluster",
            "singularResource": entry.get("singularName", ""),
            "verbs": verbs,
        } | {field: entry[field] for field in _OPTIONAL if entry.get(field)}
    return list(resources.values())
