"""Finds out which cgroup controllers there are, for `doctor`, the kubelet and the container runtime.

The components of a rootless cluster see their delegated cgroup at /sys/fs/cgroup, so the answer is right for them, too.
"""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from minik8s.kit.rootless.cgroup_delegation import LIMITING_CONTROLLERS, ROOT


class CgroupFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the cgroups below one directory can limit."""

    is_unified: bool  # There is only version 2. In hybrid mode, the limits are in the hierarchies of version 1.
    controllers: frozenset[str]

    @property
    def limited(self) -> list[str]:
        """The resources among cpu, memory and pids that have a controller."""
        return [name for name in LIMITING_CONTROLLERS if name in self.controllers]

    @property
    def unlimited(self) -> list[str]:
        """The resources among cpu, memory and pids that have no controller."""
        return [name for name in LIMITING_CONTROLLERS if name not in self.controllers]


def read_cgroup_facts(root: Path = ROOT) -> CgroupFacts:
    """Returns the version and the controllers of the cgroups that are mounted at `root`."""
    try:
        return CgroupFacts(is_unified=True, controllers=frozenset((root / "cgroup.controllers").read_text().split()))
    except OSError:
        return CgroupFacts(is_unified=False, controllers=frozenset(hierarchy.name for hierarchy in root.glob("*")))


def can_limit_swap(root: Path = ROOT) -> bool:
    """Returns whether the kernel counts the swap of cgroups. The topmost cgroup of version 2 has no file for it."""
    patterns = ("memory/memory.memsw.limit_in_bytes", "memory.swap.max", "*/memory.swap.max")
    return any(any(root.glob(pattern)) for pattern in patterns)


def describe_limits_without_cgroups(resources: Sequence[str] = ("cpu", "memory", "pids")) -> str:
    """Says what becomes of the limits of these resources if they have no controller. Pure."""
    effects = []
    if unlimited := [resource for resource in resources if resource != "memory"]:
        effects.append(f"limits of {' and '.join(unlimited)} are not enforced")
    if "memory" in resources:
        effects.append("limits of memory miss short peaks")
    return ", and ".join(effects)
