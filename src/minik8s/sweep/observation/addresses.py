"""Tells an allocator that has served its objects in another order from one that takes an address away. Pure."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec
from msgspec.structs import replace

from minik8s.sweep.observation.changes import StoreChange
from minik8s.sweep.observation.comparable_objects import NamePatterns, object_id
from minik8s.sweep.observation.differences import Difference

_ADDRESS = re.compile(r"(?<![\w.:])(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9a-f]{1,4}(?::[0-9a-f]{0,4}){2,7})(?![\w.])")


def with_exchanged_addresses_as_remarks(differences: Sequence[Difference]) -> list[Difference]:
    """Return the differences of a step. Those in which objects have only exchanged their addresses become remarks."""
    addresses = [each for each in differences if each.kind == "changed" and _has_address(each)]
    expected = Counter((each.object.kind, each.path, each.expected) for each in addresses)
    if expected != Counter((each.object.kind, each.path, each.actual) for each in addresses):
        return [*differences]
    return [replace(each, kind="exchanged") if each in addresses else each for each in differences]


def lost_addresses(
    differences: Sequence[Difference], changes: Sequence[StoreChange], names: NamePatterns
) -> Iterator[Difference]:
    """Yield the objects that have had their usual address before they got that of another object."""
    for each in (each for each in differences if each.kind == "exchanged" and _ADDRESS.search(each.expected)):
        versions = (msgspec.json.decode(change.value) for change in changes if change.value)
        own = (names.masked_fields(one) for one in versions if object_id(one, names) == each.object)
        if any(fields.get(each.path) == each.expected for fields in own):
            yield Difference("reassigned", each.phase, each.object, expected=each.expected.strip('"'))


def _has_address(difference: Difference) -> bool:
    """An address can also be the key of an item, and then shows in the paths of all its fields."""
    is_value = all(_ADDRESS.search(value) for value in (difference.expected, difference.actual))
    return difference.path.startswith("status.") and (is_value or bool(_ADDRESS.search(difference.path)))
