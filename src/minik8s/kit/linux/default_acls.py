"""Keeps a default ACL of the machine away from the files of pods.

A directory's default ACL takes the place of the umask, and passes to every directory that is created below it. That of
/tmp in a Codespace, for example, makes directories which other users cannot enter, and so no pod that is not root.
"""

import os
from contextlib import suppress
from pathlib import Path

_DEFAULT_ACL = "system.posix_acl_default"
_LEVELS = 2  # The directories of new pods, containers, layers and volumes are created within these.


def drop_default_acl(directory: Path) -> None:
    """Removes the default ACL of a private directory of ours, and the copies that its upper levels have inherited.

    It changes no access to existing files, and leaves out what this user may not change.
    """
    with suppress(OSError):  # There is no such ACL, or the file system has none at all.
        _remove(directory, os.getxattr(directory, _DEFAULT_ACL), _LEVELS)


def _remove(directory: Path, acl: bytes, levels: int) -> None:
    for entry in list(directory.iterdir()) if levels else []:
        with suppress(OSError):
            if os.getxattr(entry, _DEFAULT_ACL, follow_symlinks=False) == acl:
                _remove(entry, acl, levels - 1)
    os.removexattr(directory, _DEFAULT_ACL)  # Last, so that the next call continues an interrupted one.
