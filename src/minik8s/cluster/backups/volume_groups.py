"""Decides which volumes a backup copies from one instant, and which containers it pauses for that.

All volumes of a pod belong together, and so do those of a StatefulSet, whose replicas may have promised each other to
keep data. A volume that two pods use joins their groups.
"""

from collections.abc import Iterable
from pathlib import Path, PurePosixPath
from typing import NamedTuple


class MountingContainer(NamedTuple):
    """A container that has not ended."""

    pod: str  # NAMESPACE/NAME
    home: Path  # ROOT/containers/ID, in the directory of its runtime
    owner: str  # the same for all containers of a pod, or of a StatefulSet
    volumes: frozenset[PurePosixPath]  # below the cluster's folder
    can_write: bool

    @property
    def runtime_root(self) -> Path:
        """The directory of its runtime."""
        return self.home.parent.parent


class VolumeGroup(NamedTuple):
    """Volumes that are copied during one pause of `writers`."""

    volumes: frozenset[PurePosixPath]
    writers: tuple[MountingContainer, ...]


def group_volumes(users: Iterable[MountingContainer]) -> list[VolumeGroup]:
    """Return the groups that have a writer. No volume is in two of them."""
    groups: list[list[MountingContainer]] = []
    for user in users:
        if user.volumes:
            joined = [group for group in groups if any(_belong_together(user, other) for other in group)]
            groups = [group for group in groups if group not in joined]
            groups.append([*(other for group in joined for other in group), user])

    volume_groups = []
    for group in groups:
        if writers := tuple(user for user in group if user.can_write):
            volume_groups.append(VolumeGroup(frozenset().union(*(user.volumes for user in group)), writers))
    return volume_groups


def _belong_together(user: MountingContainer, other: MountingContainer) -> bool:
    return user.owner == other.owner or not user.volumes.isdisjoint(other.volumes)
