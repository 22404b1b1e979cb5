"""Recognizes the containers that release 0.10 ran as programs of the machine, with all of the user's files.

A runtime ends those that it takes over, and their kubelet starts them again. `minik8s upgrade` says so first.
"""

from pathlib import Path

ENDED = "the container was ended to confine it, as it could change all files of the cluster's user"
_RECORDS = ("run.json", "confined.json", "config.json")  # of rootless_images, confined and oci


def is_unconfined_container(home: Path) -> bool:
    """Returns whether the started container in this directory is such a one."""
    return (home / "pid").exists() and not any((home / name).exists() for name in _RECORDS)
