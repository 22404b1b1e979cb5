"""Parses the completion indexes of an Indexed Job, such as `0,3-5`. Errors are ValueErrors with upstream's messages."""

import json
import re
from itertools import pairwise


def count_indexes(text: str, completions: int) -> int:
    """Returns the number of indexes in a text. Raises ValueError."""
    intervals = [_parse_interval(part, completions) for part in text.split(",")] if text else []
    for (_, last), (first, _) in pairwise(intervals):
        if last >= first:
            raise ValueError(f"non-increasing order, previous: {last}, current: {first}")
    return sum(last - first + 1 for first, last in intervals)


def first_common_index(first: str, second: str, completions: int) -> int | None:
    """Returns the lowest index that is in both texts, or None. Invalid parts are ignored."""
    ours, theirs = (sorted(_parse_valid_intervals(text, completions), reverse=True) for text in (first, second))
    while ours and theirs:
        (a, b), (c, d) = ours[-1], theirs[-1]
        if a <= d and c <= b:
            return max(a, c)
        (ours if b < c else theirs).pop()  # The interval that ends first cannot overlap with later ones.
    return None


def _parse_valid_intervals(text: str, completions: int) -> list[tuple[int, int]]:
    intervals = []
    for part in text.split(","):
        try:
            intervals.append(_parse_interval(part, completions))
        except ValueError:
            continue
    return intervals


def _parse_interval(text: str, completions: int) -> tuple[int, int]:
    parts = text.split("-")
    if len(parts) > 2:
        why = "violates the requirement that an index interval can have at most two parts separated by '-'"
        raise ValueError(f"the fragment {json.dumps(text)} {why}")
    first, *rest = (_parse_index(part, completions) for part in parts)
    if not rest:
        return first, first
    if first >= rest[0]:
        raise ValueError(f"non-increasing order, previous: {first}, current: {rest[0]}")
    return first, rest[0]


def _parse_index(text: str, completions: int) -> int:
    if not re.fullmatch(r"\+?[0-9]+", text, re.ASCII):
        raise ValueError(f"cannot convert string to integer for index: {json.dumps(text)}")
    if int(text) >= completions:
        raise ValueError(f"too large index: {json.dumps(text)}")
    return int(text)
