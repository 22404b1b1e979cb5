"""Keeps the custom objects in the store whose kind has no CustomResourceDefinition.

Used by `watch_cache`. Such objects remain if a user removes the finalizer of a definition that is being deleted. As
upstream, they are served again as soon as their kind is defined again.
"""

from minik8s.control.apiserver.reads.kind_cache import KindCache, make_cache_entry
from minik8s.control.apiserver.storage.stored_object import ROOT, UNREADABLE, StoredObject


class UndefinedObjects:
    """The stored objects of undefined custom kinds, by storage prefix and `namespace/name`."""

    def __init__(self) -> None:
        self._objects: dict[str, dict[str, StoredObject]] = {}

    def apply(self, store_key: bytes, stored: StoredObject | None) -> None:
        """Records the new state of a key, unless it cannot be that of a custom object. None is a deletion."""
        group, _, rest = store_key[len(ROOT) :].decode(errors="replace").partition("/")
        if "." not in group:
            return
        plural, _, key = rest.partition("/")
        objects = self._objects.setdefault(f"{group}/{plural}", {})
        if stored is None:
            objects.pop(key, None)
        else:
            objects[key] = stored
        if not objects:
            del self._objects[f"{group}/{plural}"]

    def take_from(self, kind: KindCache) -> None:
        """Takes the objects of a kind whose definition has been deleted."""
        objects = {
            key: StoredObject(b"", entry.body, entry.revision, entry.created, entry.version)
            for key, entry in kind.entries.items()
        }
        objects |= dict.fromkeys(kind.unreadable, StoredObject(b"", UNREADABLE, 0, 0, 0))
        if objects:
            self._objects[kind.resource.storage_prefix] = objects

    def move_to(self, kind: KindCache) -> None:
        """Moves the objects of a kind that has been defined into its new cache."""
        for key, stored in self._objects.pop(kind.resource.storage_prefix, {}).items():
            entry = make_cache_entry(
                kind.resource, key, stored.value, stored.revision, created=stored.created, version=stored.version
            )
            kind.load(key, entry)
