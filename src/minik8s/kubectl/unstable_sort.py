"""Predicts the order in which kubectl's sort leaves equal keys. Pure.

kubectl sorts two lists by their merge keys before it compares them. If a variable is listed twice, this sort decides
which of the two is compared with the live one, and thus which value wins, or whether the server refuses the patch.

Go sorts with pattern-defeating quicksort, and kubectl compares with `<=`. Up to 12 elements, that reverses equal keys.
In longer lists their order depends on each pivot, so the thresholds and samples here must be those of Go.
"""

from dataclasses import dataclass
from typing import NamedTuple

_SHORT_MAX = 12
_LONG_MIN = 50
_REPAIRS_MAX = 5


class _SortEntry(NamedTuple):
    key: str
    position: int


@dataclass(frozen=True)
class _UnsortedPart:
    places: range
    shuffles_left: int
    is_lopsided: bool = False  # It has nearly all entries of the part that it was split from.
    may_be_sorted: bool = True


def positions_in_sorted_order(keys: list[str]) -> list[int]:
    """Returns the positions of the keys in the order that kubectl gives them: `b, a, b` → 1, 2, 0."""
    entries = [_SortEntry(key, position) for position, key in enumerate(keys)]
    parts = [_UnsortedPart(range(len(keys)), shuffles_left=len(keys).bit_length())]
    while parts:
        parts += _sort_or_split(entries, parts.pop())
    return [entry.position for entry in entries]


def _sort_or_split(entries: list[_SortEntry], part: _UnsortedPart) -> list[_UnsortedPart]:
    """Returns what remains to be sorted of a part, with the smaller side last."""
    places = part.places
    whole = slice(places.start, places.stop)
    # Without shuffles, Go turns to heapsort, whose order is not predicted. It takes many equal keys to get there.
    if len(places) <= _SHORT_MAX or not part.shuffles_left:
        entries[whole] = sorted(entries[whole], key=lambda entry: entry.key, reverse=True)[::-1]
        return []
    shuffles_left = part.shuffles_left
    if part.is_lopsided:
        _shuffle_middle(entries, places)
        shuffles_left -= 1

    samples = _samples(entries, places)
    pivot = _median(entries, samples[-1])
    sampled_keys = [_keys_at(entries, sample) for sample in samples]
    ascends = all(first < second < third for first, second, third in sampled_keys)
    descends = len(places) >= _LONG_MIN and all(first >= second >= third for first, second, third in sampled_keys)
    if descends:
        entries[whole] = reversed(entries[whole])
        pivot = places[-1 - places.index(pivot)]
    if part.may_be_sorted and (ascends or descends) and _repair_if_nearly_sorted(entries, places):
        return []

    middle, has_moved = _partition(entries, places, pivot)
    left = range(places.start, middle)
    right = range(middle + 1, places.stop)
    larger, smaller = (right, left) if len(left) <= len(right) else (left, right)
    is_lopsided = min(len(left), len(right) + 1) < len(places) // 8
    return [
        _UnsortedPart(larger, shuffles_left, is_lopsided, may_be_sorted=not (is_lopsided or has_moved)),
        _UnsortedPart(smaller, shuffles_left),
    ]


def _samples(entries: list[_SortEntry], places: range) -> list[list[int]]:
    """Returns triples of places. The median of the last one is the pivot."""
    quartiles = [places[len(places) // 4 * number] for number in (1, 2, 3)]
    if len(places) < _LONG_MIN:
        return [quartiles]
    triples = [[place - 1, place, place + 1] for place in quartiles]
    medians = [_median(entries, triple) for triple in triples]
    return [*triples, medians]


def _keys_at(entries: list[_SortEntry], places: list[int]) -> list[str]:
    return [entries[place].key for place in places]


def _median(entries: list[_SortEntry], triple: list[int]) -> int:
    """Returns the place of the middle key, after three comparisons of which each exchanges equal keys."""
    ordered = list(triple)
    for first in (0, 1, 0):
        if entries[ordered[first + 1]].key <= entries[ordered[first]].key:
            ordered.insert(first, ordered.pop(first + 1))
    return ordered[1]


def _partition(entries: list[_SortEntry], places: range, pivot: int) -> tuple[int, bool]:
    """Moves greater keys behind the pivot. Returns its new place, and whether any entry was on the wrong side."""
    _exchange(entries, places.start, pivot)
    key = entries[places.start].key
    middle = places.start + sum(entries[place].key <= key for place in places[1:])
    too_early = [place for place in range(places.start, middle + 1) if entries[place].key > key]
    too_late = [place for place in range(middle + 1, places.stop) if entries[place].key <= key]
    for early, late in zip(too_early, reversed(too_late), strict=True):
        _exchange(entries, early, late)
    _exchange(entries, places.start, middle)
    return middle, bool(too_early)


def _repair_if_nearly_sorted(entries: list[_SortEntry], places: range) -> bool:
    """Moves a few misplaced entries of a long part. Returns whether the part is known to be sorted."""

    def is_misplaced(place: int) -> bool:
        return entries[place].key <= entries[place - 1].key

    def carry(way: range) -> None:
        for place in way:
            if not is_misplaced(place):
                return
            _exchange(entries, place, place - 1)

    unchecked = places[1:]
    for _ in range(_REPAIRS_MAX):
        misplaced = next(filter(is_misplaced, unchecked), None)
        if misplaced is None or len(places) < _LONG_MIN:
            return misplaced is None
        carry(range(misplaced, places.start if misplaced == places[1] else 0, -1))
        unchecked = range(misplaced, places.stop)
        carry(unchecked[1:])
    return False


def _shuffle_middle(entries: list[_SortEntry], places: range) -> None:
    """Exchanges three entries with those that xorshift64 chooses, seeded with the length."""
    size = len(places)
    number = size
    middle = places[size // 4 * 2]
    for place in range(middle - 1, middle + 2):
        number ^= (number << 13) % 2**64
        number ^= number >> 7
        number ^= (number << 17) % 2**64
        _exchange(entries, place, places[number % 2 ** size.bit_length() % size])


def _exchange(entries: list[_SortEntry], one: int, other: int) -> None:
    entry = entries[one]
    entries[one] = entries[other]
    entries[other] = entry
