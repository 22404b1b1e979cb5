"""Lists the fields that differ between two versions of an object, for `minik8s history`. Pure.

Elements of lists are matched by their name, as a merge patch cannot do: `spec.containers[web].image`.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import msgspec

from minik8s.kit.data.json_tree import is_same_json

_IDENTIFYING_FIELDS = ("name", "type", "uid", "ip", "key", "containerPort", "port")
"""The fields that identify the elements of a list, in the order of preference."""
_ROUTINE_FIELDS = frozenset(
    {"generation", "observedGeneration", "lastTransitionTime", "lastUpdateTime", "lastProbeTime", "lastHeartbeatTime"}
)
"""The fields that change as a side effect of other changes, or of time passing."""
_VALUE_CHARACTERS_MAX = 40
"""A change to a longer value is shown by its path alone."""


class FieldChange(NamedTuple):
    """A field that changed, with its new value. `is_removed` distinguishes removal from null."""

    path: str
    value: Any = None
    is_removed: bool = False

    def __str__(self) -> str:
        """As kubectl's arguments: `spec.replicas=3`, and `spec.paused-` for a field that was removed."""
        if self.is_removed:
            return f"{self.path}-"
        text = self.value if isinstance(self.value, str) else msgspec.json.encode(self.value).decode()
        return f"{self.path}={text}" if len(text) <= _VALUE_CHARACTERS_MAX else self.path


def field_changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[FieldChange]:
    """Return the fields that differ. Generations and times of conditions are left out if there are others."""
    changes = list(_diff_values(before, after, ""))
    significant = [change for change in changes if change.path.rpartition(".")[2] not in _ROUTINE_FIELDS]
    return significant or changes


def _diff_values(before: Any, after: Any, path: str) -> Iterator[FieldChange]:
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        yield from _diff_members(before, after, path, is_list=False)
    elif isinstance(before, list) and isinstance(after, list):
        old = _elements_by_name(before)
        new = _elements_by_name(after)
        if old is None or new is None:
            yield FieldChange(path, after)
        elif is_same_json(old, new):
            yield FieldChange(path, after)  # Only the order has changed.
        else:
            yield from _diff_members(old, new, path, is_list=True)
    else:
        yield FieldChange(path, after)


def _diff_members(
    before: Mapping[str, Any], after: Mapping[str, Any], path: str, *, is_list: bool
) -> Iterator[FieldChange]:
    """Compare the fields of an object, or the elements of a list by their names."""
    removed = [name for name in before if name not in after]
    for name in (*after, *removed):
        member_path = f"{path}[{name}]" if is_list else field_path(path, name)
        if name not in after:
            yield FieldChange(member_path, is_removed=True)
        elif name not in before:
            yield FieldChange(member_path, after[name])
        elif not is_same_json(before[name], after[name]):
            yield from _diff_values(before[name], after[name], member_path)


def field_path(parent: str, name: str) -> str:
    """Return the path of a field: `spec.replicas`, or `metadata.labels[example.com/tier]`."""
    if "." in name or "/" in name:
        return f"{parent}[{name}]"
    return f"{parent}.{name}" if parent else name


def _elements_by_name(elements: list[Any]) -> dict[str, Any] | None:
    """Return the elements of a list by the field that identifies them; None if there is no such field."""
    if not all(isinstance(element, dict) for element in elements):
        return None
    for field in _IDENTIFYING_FIELDS:
        by_name = {str(element[field]): element for element in elements if field in element}
        if len(by_name) == len(elements):
            return by_name
    return None
