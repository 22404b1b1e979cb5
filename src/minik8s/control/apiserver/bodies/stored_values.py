"""Lets a write keep what the decoder refuses, if the stored object already has it. Pure.

Releases up to 0.5.0 stored times such as `2024-01-02 03:04:05Z`, numbers beyond 32 bits in fields such as
`maxUnavailable`, and patched objects of any depth. Without this exception, such an object could never lose a finalizer.
Normalization then corrects the times.
"""

from datetime import datetime
from typing import Annotated, Any

import msgspec

from minik8s.api.documents import Document
from minik8s.api.encoding.limits import DEPTH_MAX, NestedTooDeeply, depth_of

_ANY_TIME = Annotated[datetime, msgspec.Meta(tz=True)]
_STORABLE_TYPES: dict[str, Any] = {"time": _ANY_TIME, "microtime": _ANY_TIME, "int-or-string": int}


def could_be_stored(value: object, form: str) -> bool:
    """Whether an earlier release accepted a value that the decoder refuses for a field of this form."""
    if form not in _STORABLE_TYPES:
        return False
    try:
        msgspec.convert(value, _STORABLE_TYPES[form])
    except msgspec.ValidationError:
        return False
    return True


def scalar_fields(stored: Document | None) -> set[tuple[str, object]]:
    """Returns the name and value of each string and integer. Paths would not do, as a write may reorder a list."""
    fields: set[tuple[str, object]] = set()
    nodes: list[object] = [stored]
    for node in nodes:
        if isinstance(node, dict):
            fields.update((name, value) for name, value in node.items() if isinstance(value, str | int))
            nodes += node.values()
        elif isinstance(node, list):
            nodes += node
    return fields


def check_depth(document: Document, stored: Document | None) -> None:
    """Raises NestedTooDeeply if a field is beyond the limit, and deeper than it is stored.

    Fields are compared one by one, because managedFields are always deeper than the spec that they describe.
    """
    for name, value in document.items():
        depth = depth_of(value)
        if depth >= DEPTH_MAX and depth > depth_of((stored or {}).get(name)):
            raise NestedTooDeeply
