"""Keeps a program from the user's own clusters: hides their variables, and the files with their credentials.

In a sandbox, the program finds its own kubeconfig at the paths of the user's. Without one, it cannot read those.
"""

import os
import shutil
from pathlib import Path

from minik8s.tools.install.outer_servers import find_outer_variables, kubeconfig_files


def inherited_environment() -> dict[str, str]:
    """Return the variables of this process, without those that lead to the user's clusters and stores."""
    outer = find_outer_variables(os.environ, ())
    return {name: value for name, value in os.environ.items() if name not in outer}


def user_kubeconfigs() -> list[Path]:
    """Return the user's kubeconfig files, by their paths without links."""
    return sorted({file.resolve() for file in kubeconfig_files(os.environ)})


def mounts_over_user_kubeconfigs(own: Path) -> dict[Path, Path]:
    """Return the mounts that put the kubeconfig `own` in the place of the user's. Creates a folder beside it.

    All of `~/.kube` is covered: it often has further kubeconfigs, and a mount on a file ends when the file is replaced.
    """
    mounts = dict.fromkeys(user_kubeconfigs(), own)
    folder = Path(os.path.realpath(os.path.expanduser("~/.kube")))  # noqa: PTH111 - The user may have no home.
    if not os.access(folder, os.X_OK) or not folder.is_dir():
        return mounts
    replacement = own.with_name(f"{own.name}.kube")
    replacement.mkdir(mode=0o700, exist_ok=True)
    shutil.copy(own, replacement / "config")
    mounts.pop(folder / "config", None)
    return mounts | {folder: replacement}
