"""Finds the PersistentVolumes with the same path as a given one, without looking at all the others."""

import os
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from minik8s.node.kubelet.volumes.volume_placement import PathVolume


class VolumesByPath:
    """The volumes of one list from the API, by their real paths. Creating it blocks."""

    def __init__(self, volumes: Iterable[PathVolume]) -> None:
        self._at: defaultdict[Path, list[PathVolume]] = defaultdict(list)
        self._within: defaultdict[Path, list[PathVolume]] = defaultdict(list)
        for volume in map(with_real_path, volumes):
            self._at[volume.path].append(volume)
            for parent in volume.path.parents:
                self._within[parent].append(volume)

    def overlapping(self, volume: PathVolume) -> list[PathVolume]:
        """Returns the other volumes at, around or within the path of `volume`, which must be a real path."""
        volumes = list(self._within.get(volume.path, ()))
        for path in (volume.path, *volume.path.parents):
            volumes += self._at.get(path, ())
        return [other for other in volumes if (other.name, other.path) != (volume.name, volume.path)]


def with_real_path(volume: PathVolume) -> PathVolume:
    """Returns a volume with its path after the machine's links, as in `NodeFiles.own_path`. Blocking."""
    return replace(volume, path=Path(os.path.realpath(volume.path)))
