"""Finds the objects of a kind that have a label or field with a value, for lists with selectors.

Used by `kind_cache`. A client that lists the Events or the pods of each of N objects would otherwise take time N².
An index is built when a list first needs it, which costs as much as that list. It is dropped when keeping it up to date
has cost as much again since its last use.
"""

from collections.abc import Iterable, Mapping, Set
from typing import NamedTuple

from minik8s.control.apiserver.reads.watchers import CachedObject, RequiredValue

_INDEXES_MAX = 8  # Further selectors are served without an index.
_TERMS_MAX = 3  # of one selector


class _IndexName(NamedTuple):
    is_label: bool
    key: str


class _ValueIndex:
    """The keys of the objects, by the value of one label or field."""

    def __init__(self, name: _IndexName) -> None:
        self.keys_by_value: dict[str, set[str]] = {}
        self.unused_writes = 0
        self._name = name

    def update(self, key: str, before: CachedObject | None, after: CachedObject | None) -> None:
        old_value, new_value = self._value(before), self._value(after)
        if old_value == new_value:
            return
        if old_value:
            self.keys_by_value[old_value].remove(key)
            if not self.keys_by_value[old_value]:
                del self.keys_by_value[old_value]
        if new_value:
            self.keys_by_value.setdefault(new_value, set()).add(key)

    def _value(self, entry: CachedObject | None) -> str:
        if entry is None:
            return ""
        value = (entry.labels if self._name.is_label else entry.fields).get(self._name.key)
        return value if isinstance(value, str) else ""  # Another program may have written the store.


class SelectorIndexes:
    """The indexes that lists have recently needed for the objects in `entries`."""

    def __init__(self, entries: Mapping[str, CachedObject]) -> None:
        self._entries = entries
        self._indexes: dict[_IndexName, _ValueIndex] = {}

    def candidates(self, required: Iterable[RequiredValue]) -> Set[str] | None:
        """Returns the keys of the objects that have the rarest of the values, or None if no index can tell."""
        found: list[Set[str]] = []
        for is_label, key, value in required:
            if value and (index := self._index(_IndexName(is_label, key))):
                index.unused_writes = 0
                found.append(index.keys_by_value.get(value, frozenset()))
                if len(found) == _TERMS_MAX:
                    break
        return min(found, key=len, default=None)

    def update(self, key: str, before: CachedObject | None, after: CachedObject | None) -> None:
        """Records a change of `entries`."""
        for name, index in tuple(self._indexes.items()):
            index.update(key, before, after)
            index.unused_writes += 1
            if index.unused_writes > len(self._entries):
                del self._indexes[name]

    def _index(self, name: _IndexName) -> _ValueIndex | None:
        if name not in self._indexes and len(self._indexes) < _INDEXES_MAX:
            index = self._indexes[name] = _ValueIndex(name)
            for key, entry in self._entries.items():
                index.update(key, None, entry)
        return self._indexes.get(name)
