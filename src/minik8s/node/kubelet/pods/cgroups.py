"""The cgroups of pods: where their containers are placed, and the resource limits of each pod as a whole.

    kubepods ─┬─ podUID                     Guaranteed
              ├─ burstable ──── podUID      cpu weight: the sum of the pods' requests
              └─ besteffort ─── podUID      cpu weight: the minimum

The cpu weight of `kubepods` is the node's allocatable cpu, so that the machine's other processes leave pods what they
request.

`kubepods` is the outermost cgroup, unless `parents` names others. The names are upstream's. The driver determines who
manages cgroups, and the runtime must use the same one: `cgroupfs` writes to the kernel's files; with `systemd` each
cgroup is a slice, whose properties systemd keeps.
"""

import math
import subprocess
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.kit.machine.cgroup_files import (
    CPU_PERIOD_US,
    SHARES_MIN,
    controller_of,
    cpu_shares_to_weight,
    enable_controllers,
    limit_files,
)
from minik8s.kit.machine.cgroups import read_cgroup_facts
from minik8s.node.kubelet.spec.resources import (
    BEST_EFFORT,
    BURSTABLE,
    GUARANTEED,
    cpu_shares,
    pod_cgroup_resources,
    qos_class,
    requested_milli_cpu,
)
from minik8s.wire.cri.api_pb2 import LinuxContainerResources

Driver = Literal["systemd", "cgroupfs"]
TOP = "kubepods"

_QOS_CGROUP_NAMES = {GUARANTEED: (), BURSTABLE: ("burstable",), BEST_EFFORT: ("besteffort",)}
_SYSTEMCTL_S = 10.0


def pod_cgroup_names(pod: Pod) -> tuple[str, ...]:
    """Returns the names of a pod's cgroup and of those that contain it, from `kubepods` inwards."""
    return (TOP, *_QOS_CGROUP_NAMES[qos_class(pod)], f"pod{pod.metadata.uid}")


def cgroup_path(driver: Driver, steps: Sequence[str]) -> str:
    """Returns the path of a cgroup in the kernel's file system, which runtimes use, too.

    For example: /kubepods/burstable with cgroupfs, and /kubepods.slice/kubepods-burstable.slice with systemd.
    """
    if driver == "cgroupfs":
        return "/" + "/".join(steps)
    # A dash in a slice's name separates it from its parent.
    names = [step.replace("-", "_") for step in steps]
    slices = ["-".join(names[:depth]) + ".slice" for depth in range(1, len(names) + 1)]
    return "/" + "/".join(slices)


def _slice_name(steps: Sequence[str]) -> str:
    """Returns the systemd unit of a cgroup, such as kubepods-burstable.slice."""
    return cgroup_path("systemd", steps).rpartition("/")[2]


def systemd_properties(resources: LinuxContainerResources, *, is_unified: bool) -> list[str]:
    """Returns the same limits as properties of a systemd slice, which takes whole percents of a cpu.

    They are rounded up: a lower limit for the pod would keep its containers from reaching theirs.
    """
    percent = math.ceil(resources.cpu_quota * 100 / CPU_PERIOD_US)
    memory = str(resources.memory_limit_in_bytes or "infinity")
    quota = f"CPUQuota={percent}%" if percent > 0 else "CPUQuota="
    if is_unified:
        return [f"CPUWeight={cpu_shares_to_weight(resources.cpu_shares)}", quota, f"MemoryMax={memory}"]
    return [f"CPUShares={resources.cpu_shares}", quota, f"MemoryLimit={memory}"]


class PodCgroupManager(msgspec.Struct, frozen=True):
    """Creates and removes the cgroups of a node's pods.

    `driver` returns the runtime's cgroup driver, `pods` the pods on the node. `cpu_milli` is the node's allocatable cpu
    in thousandths, `parents` are the names of the cgroups that contain `kubepods`, the outermost first. All methods
    except `cgroup_parent` block.
    """

    driver: Callable[[], Driver]
    pods: Callable[[], Iterable[Pod]]
    root: Path = Path("/sys/fs/cgroup")
    cpu_milli: int = 1000
    parents: tuple[str, ...] = ()
    pod_max_pids: int = -1  # Only a positive number is a limit.
    limits_memory: bool = True  # If the volumes of pods are in a tmpfs, a cgroup would count all their files.

    def cgroup_parent(self, pod: Pod) -> str:
        """Returns the cgroup in which the runtime has to place the pod's containers."""
        return cgroup_path(self.driver(), (*self.parents, *pod_cgroup_names(pod)))

    def set_up(self, pod: Pod, limits: LinuxContainerResources | None = None) -> None:
        """Creates or updates a pod's cgroup, by default with the limits of the pod. Raises OSError."""
        resources = LinuxContainerResources()
        resources.CopyFrom(limits or pod_cgroup_resources(pod))
        if not self.limits_memory:
            resources.memory_limit_in_bytes = 0
        self._write_limits(pod_cgroup_names(pod), resources, self.pod_max_pids)
        self._update_qos_weights()

    def remove(self, pod: Pod) -> None:
        """Removes a pod's cgroup, after its containers have stopped."""
        self._remove(pod_cgroup_names(pod))

    def remove_orphan(self, uid: str) -> None:
        """Removes the cgroup of a pod whose QoS class is unknown, after its containers have stopped."""
        for qos_names in _QOS_CGROUP_NAMES.values():
            self._remove((TOP, *qos_names, f"pod{uid}"))

    def _remove(self, inner: Sequence[str]) -> None:
        steps = (*self.parents, *inner)
        if self.driver() == "systemd":
            slice_name = _slice_name(steps)
            for verb in ("stop", "revert"):  # "revert" drops the properties that were set.
                with suppress(OSError):
                    self._run_systemctl(verb, slice_name)
        path = cgroup_path(self.driver(), steps).strip("/")
        is_unified = read_cgroup_facts(self.root).is_unified
        # Cgroups v1 have one tree for each controller.
        directories = [self.root / path] if is_unified else self.root.glob(f"*/{path}")
        for directory in directories:
            with suppress(OSError):
                directory.rmdir()
        with suppress(OSError):
            self._update_qos_weights()

    def _update_qos_weights(self) -> None:
        """Sets the cpu weight of all pods together, and those of the QoS classes from the requests of their pods.

        With the kernel's default weight, all pods together would get as much as one busy process of the machine.
        """
        self._write_limits((TOP,), LinuxContainerResources(cpu_shares=cpu_shares(self.cpu_milli)))
        burstable = sum(requested_milli_cpu(pod) for pod in self.pods() if qos_class(pod) == BURSTABLE)
        self._write_limits((TOP, "burstable"), LinuxContainerResources(cpu_shares=cpu_shares(burstable)))
        self._write_limits((TOP, "besteffort"), LinuxContainerResources(cpu_shares=SHARES_MIN))

    def _write_limits(self, inner: Sequence[str], resources: LinuxContainerResources, max_pids: int = -1) -> None:
        """Sets those limits of a cgroup for which the machine has a controller."""
        steps = (*self.parents, *inner)
        if self.driver() == "systemd":
            self._set_slice_properties(steps, resources, max_pids)
        else:
            self._write_cgroup_files(steps, resources, max_pids)

    def _set_slice_properties(self, steps: Sequence[str], resources: LinuxContainerResources, max_pids: int) -> None:
        properties = systemd_properties(resources, is_unified=read_cgroup_facts(self.root).is_unified)
        if max_pids > 0:
            properties.append(f"TasksMax={max_pids}")
        self._run_systemctl("set-property", "--runtime", _slice_name(steps), *properties)

    def _write_cgroup_files(self, steps: Sequence[str], resources: LinuxContainerResources, max_pids: int) -> None:
        machine = read_cgroup_facts(self.root)
        path = cgroup_path("cgroupfs", steps).strip("/")
        contents = limit_files(resources, is_unified=machine.is_unified)
        if max_pids > 0:
            contents["pids.max"] = str(max_pids)
        for name, text in contents.items():
            controller = controller_of(name)
            if controller not in machine.controllers:
                continue
            target = self.root / ("" if machine.is_unified else controller) / path / name
            if not target.exists():
                target.parent.mkdir(parents=True, exist_ok=True)
                if machine.is_unified:
                    enable_controllers(self.root, target.parent, machine.limited)
            target.write_text(text)

    def _run_systemctl(self, *arguments: str) -> None:
        """Raises OSError."""
        try:
            process = subprocess.run(["systemctl", *arguments], capture_output=True, timeout=_SYSTEMCTL_S, check=False)
        except subprocess.TimeoutExpired as error:
            raise OSError(f"systemctl {arguments[0]}: no response within {_SYSTEMCTL_S:g} s") from error
        if process.returncode:
            raise OSError(f"systemctl {arguments[0]}: {process.stderr.decode(errors='replace').strip()}")
