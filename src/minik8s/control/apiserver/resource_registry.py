"""The registry of served API resources: the built-in ones, and those that CustomResourceDefinitions add.

Read by `handler`, `rest.discovery_documents` and all code that needs the list of kinds. Only `extensions.definitions`
changes it, while the watch cache applies a CustomResourceDefinition: in the order of revisions, on every API server.
"""

import re
from collections.abc import Iterable, Sequence

from minik8s.control.apiserver.resource import Resource

_VERSION = re.compile(r"v(\d+)(?:(alpha|beta)(\d+))?")
_STABILITY = {None: 2, "beta": 1, "alpha": 0}


class ServedResources:
    """The served resources by group, version and plural name.

    `generation` increases with every change, so that caches derived from it can be invalidated.
    """

    def __init__(self, builtin: Sequence[Resource]) -> None:
        self._builtin = tuple(builtin)
        self._custom: dict[str, tuple[Resource, ...]] = {}
        self.generation = 0
        self._rebuild_index()

    @property
    def all(self) -> tuple[Resource, ...]:
        """All resources: the built-in ones, then custom ones by group, version (newest stable first) and plural."""
        return self._all

    def find(self, group: str, version: str, plural: str) -> Resource | None:
        """Returns the resource with this group, version and plural name, or None."""
        return self._by_path.get((group, version, plural))

    def served_versions(self, resource: Resource) -> Sequence[Resource]:
        """Returns the served versions of a kind, the preferred one first. They may be in several groups."""
        return self._versions.get(_stored_group_and_plural(resource), ())

    def find_by_kind(self, group: str, version: str, kind: str) -> Resource | None:
        """Returns the resource with this group and kind, in any version if `version` is empty."""
        return next(
            (each for each in self._all if (each.group, each.kind) == (group, kind) and version in ("", each.version)),
            None,
        )

    def serves_group_version(self, group_version: str) -> bool:
        """Whether any resource of a group version such as `v1` or `apps/v1` is served."""
        return group_version in self._group_versions

    def set_custom_resources(self, name: str, resources: Sequence[Resource]) -> None:
        """Sets the resources of the CustomResourceDefinition `name`. An empty sequence removes them."""
        if resources:
            self._custom[name] = tuple(resources)
        else:
            self._custom.pop(name, None)
        self._rebuild_index()

    def clear_custom_resources(self) -> None:
        """Removes the resources of all CustomResourceDefinitions."""
        self._custom.clear()
        self._rebuild_index()

    def _rebuild_index(self) -> None:
        custom = (each for resources in self._custom.values() for each in resources)
        self._all = (*self._builtin, *_sort_resources(custom))
        # A built-in kind takes precedence over a definition with the same path.
        self._by_path = {(each.group, each.version, each.plural): each for each in reversed(self._all)}
        self._versions: dict[tuple[str, str], list[Resource]] = {}
        for each in self._all:
            self._versions.setdefault(_stored_group_and_plural(each), []).append(each)
        self._group_versions = {each.api_version for each in self._all}
        self.generation += 1


def _stored_group_and_plural(resource: Resource) -> tuple[str, str]:
    """Returns the group and plural name of the version that is stored."""
    stored = resource.conversion.stored if resource.conversion else resource
    return stored.group, stored.plural


def version_sort_key(version: str) -> tuple[int, int, int, int, str]:
    """The sort key of versions in Kubernetes' order: v2, v1, v1beta2, v1beta1, v1alpha1, then others by name."""
    match = _VERSION.fullmatch(version)
    if match is None:
        return (1, 0, 0, 0, version)
    major, stability, minor = match.groups()
    return (0, -_STABILITY[stability], -int(major), -int(minor or 0), "")


def _sort_resources(resources: Iterable[Resource]) -> list[Resource]:
    by_plural = sorted(resources, key=lambda each: each.plural)
    by_version = sorted(by_plural, key=lambda each: version_sort_key(each.version))
    return sorted(by_version, key=lambda each: each.group)
