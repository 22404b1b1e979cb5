"""Finds the directory in which test clusters keep the layers of images for the next run.

It is in the user's cache, because systemd deletes old files from /tmp one by one.
"""

import os
import stat
import tempfile
from pathlib import Path

from minik8s.cluster.directory.image_pool import mark_as_cache
from minik8s.testing.temporary_directory import choose_temporary_directory


def prepare_image_cache() -> Path | None:
    """Create the directory, and return it. Return None if the user has no cache that suits layers."""
    try:
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        # Machines that share a home cannot see which layers the others use.
        directory = cache / "minik8s" / "test-images" / os.uname().nodename
        existing = next(path for path in (directory, *directory.parents) if path.exists())
        if not cache.is_absolute() or existing.stat().st_uid != os.getuid():  # sudo can keep another user's HOME.
            return None
        directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        is_beside_clusters = directory.stat().st_dev == choose_temporary_directory().stat().st_dev  # as in a container
        if not (is_beside_clusters or _can_hold_layers(directory)):
            return None
        mark_as_cache(directory)
        return directory
    except OSError, RuntimeError:
        return None


def _can_hold_layers(directory: Path) -> bool:
    """Layers mark deleted files with devices and attributes, which overlayfs and most NFS servers refuse."""
    with tempfile.TemporaryDirectory(dir=directory) as scratch:
        try:
            os.mknod(Path(scratch, "whiteout"), stat.S_IFCHR, os.makedev(0, 0))
            os.setxattr(scratch, "user.overlay.opaque", b"y")
        except OSError:
            return False
    return not os.statvfs(directory).f_flag & os.ST_NOEXEC
