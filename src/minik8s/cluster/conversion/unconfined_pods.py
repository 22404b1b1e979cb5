"""What `minik8s upgrade` does about containers that run with all of the user's files. A new runtime restarts them."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from minik8s.cluster.processes.supervisor_state import SupervisedTask
from minik8s.node.runtime.engines.unconfined_containers import list_unconfined_containers

Containers = Mapping[str, Sequence[str]]
"""The name of a runtime → its containers, as NAMESPACE/POD/CONTAINER."""


def find_unconfined_containers(directory: Path) -> Containers:
    """Return those of the cluster in `directory`. Runtimes without any are left out."""
    containers = {root.name: list_unconfined_containers(root) for root in sorted(directory.glob("runtime-*"))}
    return {runtime: names for runtime, names in containers.items() if names}


def restart_notice(containers: Containers) -> str:
    """Return what to say before the first one restarts. Pure."""
    names = sorted(name for names in containers.values() for name in names)
    return (
        f"these containers can change all your files, and restart in their pods: {', '.join(names)}. From then on, "
        "each runs its image, and only the image any has the programs of this machine. A pod with the restartPolicy "
        "Never fails"
    )


def with_kubelets_first(tasks: Sequence[SupervisedTask], containers: Containers) -> list[SupervisedTask]:
    """Return the tasks with each such runtime after its kubelet. Pure.

    The old kubelet would restart the containers with the machine's files as their hostPath.
    """
    ordered = list(tasks)
    for runtime in containers:
        names = [task.name for task in ordered]
        kubelet = f"kubelet-{runtime.removeprefix('runtime-')}"
        if runtime in names and kubelet in names:
            ordered.insert(names.index(kubelet), ordered.pop(names.index(runtime)))
    return ordered
