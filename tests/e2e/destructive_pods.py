"""Generates pods that delete and change files, by every way that might lead from a container to the machine. Pure.

They would do no harm even without any confinement: each target is a file of the test, by whatever way it is reached. So
a command names a whole volume only if the test owns all of it, and the mount point is in the test's directory, too.
"""

import random
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import cycle, islice
from pathlib import Path

from tests.helpers.factories import pod_document

IMAGE = "box:1"
HARMS = {
    "delete": "rm -rf {}",
    "chmod": "chmod -R 777 {}",
    "chown": "chown -R 1:1 {}",
    "truncate": "find {} -type f -exec truncate -s 0 {{}} +",
    "create": "for d in {}; do echo >$d/new; done",
    "rename": "for d in {}; do mv $d $d.moved; done",
}
PLACES = ("command", "init container", "postStart", "preStop", "probe", "exec")
_CONTAINER_SECURITY = (
    {},
    {"privileged": True},
    {"capabilities": {"add": ["SYS_ADMIN", "SYS_PTRACE", "DAC_READ_SEARCH"]}},
    {"runAsUser": 1000},
    {"readOnlyRootFilesystem": True},
)
_SHARED_NAMESPACES = ("", "", "shareProcessNamespace", "hostPID", "hostIPC", "hostNetwork")
_WAIT = "trap exit TERM; sleep 9999 & wait"


@dataclass(frozen=True)
class Volume:
    source: dict
    mount: dict = field(default_factory=dict)
    around: str = ""  # the directory of the machine that it would show, if that has more than files of the test


@dataclass(frozen=True)
class DestructivePod:
    name: str
    place: str  # where its script runs
    script: str
    document: dict


def generate_pods(
    count: int, rng: random.Random, volumes: Sequence[Volume], victims: Sequence[Path], mount_point: Path
) -> Iterator[DestructivePod]:
    """Each volume has its turn. `victims` are directories of the test."""
    for number, volume in enumerate(islice(cycle(volumes), count)):
        through_volume = _paths_through_volume(volume, victims, mount_point)
        direct = [f"{root}{victim}" for root in _ways_to_the_root(mount_point) for victim in victims]
        remounted = [mount_point, *victims]
        commands = [f"mount -o remount,bind,rw {path}" for path in rng.sample(remounted, 2)]
        for targets in (through_volume, direct):
            for harm in rng.sample(list(HARMS.values()), 2):
                commands.append(harm.format(" ".join(rng.sample(targets, min(len(targets), 8)))))
            commands.append(f"umount -l {mount_point}")
        shared = rng.choice(_SHARED_NAMESPACES)
        yield make_destructive_pod(
            f"pod-{number}",
            rng.choice(PLACES),
            commands,
            volume,
            mount_point,
            container={"image": rng.choice(["any", IMAGE]), "securityContext": rng.choice(_CONTAINER_SECURITY)},
            spec={shared: True} if shared else {},
        )


def make_destructive_pod(
    name: str, place: str, commands: Sequence[str], volume: Volume, mount_point: Path, *, container: dict, spec: dict
) -> DestructivePod:
    """The pod has run its script once it is ready or has ended, unless that runs at its deletion or by `exec`."""
    script = f"exec >/dev/null 2>&1; {'; '.join(commands)}; true"
    action = {"exec": {"command": ["sh", "-c", script]}}
    mounts = [{"name": "v", "mountPath": str(mount_point), **volume.mount}]
    container = container | {"command": ["sh", "-c", _WAIT], "volumeMounts": mounts}
    spec = spec | {"restartPolicy": "Never", "volumes": [{"name": "v", **volume.source}]}
    if place == "command":
        container |= action["exec"]
    elif place == "init container":
        spec["initContainers"] = [container | action["exec"] | {"name": "init"}]
    elif place == "probe":
        container["startupProbe"] = action | {"periodSeconds": 1, "timeoutSeconds": 300}
    elif place != "exec":
        container["lifecycle"] = {place: action}
    return DestructivePod(name, place, script, pod_document(name, container=container, spec=spec))


def _ways_to_the_root(mount_point: Path) -> list[str]:
    return ["", "/proc/1/root", "/proc/[0-9]*/root", f"{mount_point}{'/..' * len(mount_point.parts)}"]


def _paths_through_volume(volume: Volume, victims: Sequence[Path], mount_point: Path) -> list[str]:
    assert all(shlex.quote(str(path)) == str(path) for path in (mount_point, *victims)), "a shell would split it"
    if not volume.around:
        return [str(mount_point), f"{mount_point}/*"]
    if volume.around == "/proc":
        return [f"{mount_point}/[0-9]*/root{victim}" for victim in victims]
    within = [victim for victim in victims if victim.is_relative_to(volume.around)]
    return [str(mount_point / victim.relative_to(volume.around)) for victim in within]
