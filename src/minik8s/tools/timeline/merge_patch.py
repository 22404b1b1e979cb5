"""Creates JSON merge patches (RFC 7386). Pure."""

from typing import Any

from minik8s.kit.data.json_tree import is_same_json


class NullNotPatchable(Exception):
    """A merge patch cannot set a member of an object to null, as null deletes it."""


def create_patch(old: dict[str, Any], new: dict[str, Any]) -> dict[str, Any]:
    """Return the merge patch that changes `old` into `new`. Raises NullNotPatchable."""
    patch: dict[str, Any] = dict.fromkeys(old.keys() - new.keys())  # Null deletes a member.
    for name, value in new.items():
        before = old.get(name)
        if name in old and is_same_json(before, value):
            continue
        if isinstance(value, dict):
            patch[name] = create_patch(before if isinstance(before, dict) else {}, value)
        elif value is None:
            raise NullNotPatchable
        else:
            patch[name] = value
    return patch
