"""Warnings about volumes in which several files have the same or overlapping paths."""

import json
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence

from minik8s.api.documents import Document

# Volume types with files: upstream's name, and the field with the name of the source object.
_KINDS = {
    "configMap": ("ConfigMap", "name"),
    "downwardAPI": ("DownwardAPI", ""),
    "projected": ("Projected", ""),
    "secret": ("Secret", "secretName"),
}
_File = tuple[str, str]  # (path, source of the file if a volume has several)
_quote = json.JSONEncoder(ensure_ascii=False).encode


def overlap_warnings(volumes: Sequence[Document]) -> Iterator[str]:
    """Returns the warnings. As pkg/api/pod/warnings.go, they have the name of the volume, not its field path."""
    for volume in volumes:
        for kind in _KINDS.keys() & volume.keys():
            if kind == "projected":
                yield from _projection_warnings(volume)
            elif items := volume[kind].get("items"):
                what, named = _KINDS[kind]
                described = f"{what} {_quote(volume[kind].get(named, ''))}" if named else what
                for clash in _overlapping_file_warnings([(item.get("path", ""), "") for item in items]):
                    yield f"volume {_quote(volume.get('name', ''))} ({described}): overlapping paths: {clash}"


def _projection_warnings(volume: Document) -> Iterator[str]:
    name = _quote(volume.get("name", ""))
    files: list[_File] = []
    for source in volume["projected"].get("sources", ()):
        if not source:
            yield f"volume {name} (Projected) has no sources provided"
        files += _projected_files(source)
    for clash in _overlapping_file_warnings(files):
        yield f"volume {name} (Projected): overlapping paths: {clash}"


def _projected_files(source: Document) -> Iterator[_File]:
    for kind, what in (("configMap", "ConfigMap"), ("secret", "Secret"), ("downwardAPI", "DownwardAPI")):
        if items := source.get(kind, {}).get("items"):
            described = what if kind == "downwardAPI" else f"{what} {_quote(source[kind].get('name', ''))}"
            yield from ((item.get("path", ""), described) for item in items)
            return
    if "serviceAccountToken" in source:
        yield source["serviceAccountToken"].get("path", ""), "ServiceAccountToken"


def _overlapping_file_warnings(files: Iterable[_File]) -> Iterator[str]:
    """Returns a warning for each pair of overlapping files, the later one first, without duplicates."""
    files = [(path, source) for path, source in ((path.rstrip("/"), source) for path, source in files) if path]
    paths = {path for path, _ in files}
    if len(paths) == len(files) and not any("/" in path for path in paths):
        return  # Different names in one directory, as in the token volume of every pod.
    places = {file: place for place, file in enumerate(dict.fromkeys(files))}
    distinct = list(places)
    overlaps = _PathOverlapIndex([f"{path}/" for path, _ in distinct])
    overlap_lists: dict[int, list[int]] = {}
    compared = [0] * len(distinct)  # for each distinct file, the number of files that it was compared with
    distinct_count = 0  # the number of distinct files so far
    for file in files:
        this = places[file]
        if this not in overlap_lists:
            overlap_lists[this] = sorted((this, *overlaps.overlapping_indexes(this)))
        overlapping = overlap_lists[this]
        for other in overlapping[bisect_left(overlapping, compared[this]) : bisect_left(overlapping, distinct_count)]:
            yield f"{_describe_file(*file)} with {_describe_file(*distinct[other])}"
        compared[this], distinct_count = distinct_count, max(distinct_count, this + 1)


class _PathOverlapIndex:
    """Finds the paths that begin with each other. Each path ends with a slash; sorting puts related paths together."""

    def __init__(self, paths: Sequence[str]) -> None:
        self._order = sorted(range(len(paths)), key=paths.__getitem__)
        self._above = [-1] * len(paths)
        self._below = [range(0)] * len(paths)  # for each path, the range of paths below it
        above: list[tuple[int, int]] = []  # stack of (index of a parent path, start of the range below it)
        for position, place in enumerate([*self._order, -1]):
            while above and (place < 0 or not paths[place].startswith(paths[above[-1][0]])):
                ended, first = above.pop()
                self._below[ended] = range(first, position)
            if above:
                self._above[place] = above[-1][0]
            above.append((place, position + 1))

    def overlapping_indexes(self, place: int) -> Iterator[int]:
        """Yields the indexes of paths that overlap with this one."""
        yield from (self._order[position] for position in self._below[place])
        while (place := self._above[place]) >= 0:
            yield place


def _describe_file(path: str, source: str) -> str:
    return f"{_quote(path)} ({source})" if source else _quote(path)
