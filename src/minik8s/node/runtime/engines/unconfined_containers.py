"""Recognizes the containers that release 0.10 ran as programs of the machine, with all of the user's files.

A runtime ends those that it takes over, and their kubelet starts them again. `minik8s upgrade` says so first.
"""

from pathlib import Path

from minik8s.node.runtime.state import RuntimeStateStore
from minik8s.wire.cri.api_pb2 import ContainerConfig

ENDED = "the container was ended to confine it, as it could change all files of the cluster's user"
_NAME_PARTS = ("pod.namespace", "pod.name", "container.name")
_RECORDS = ("run.json", "confined.json", "config.json")  # of rootless_images, confined and oci


def is_unconfined_container(home: Path) -> bool:
    """Returns whether the started container in this directory is such a one."""
    return (home / "pid").exists() and not any((home / name).exists() for name in _RECORDS)


def list_unconfined_containers(root: Path) -> list[str]:
    """Returns NAMESPACE/POD/CONTAINER of those that run below a runtime's directory. Other processes may call it."""
    state = RuntimeStateStore(root)
    names = []
    for home in filter(is_unconfined_container, sorted(root.glob("containers/*"))):
        record = state.read_container(home.name)
        if record and record.state == "running":
            labels = ContainerConfig.FromString(record.config).labels
            names.append("/".join(labels[f"io.kubernetes.{key}"] for key in _NAME_PARTS))
    return names
