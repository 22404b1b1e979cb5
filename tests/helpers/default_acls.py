"""Gives a directory a default ACL, as /tmp has in a Codespace."""

import os
import struct
from pathlib import Path

DEFAULT_ACL = "system.posix_acl_default"


def set_default_acl(directory: Path, *, others: int = 0o6) -> Path:
    """New directories below it get the mode rwxr-x, followed by `others`, whatever the umask is."""
    entries = [struct.pack("<HHI", tag, bits, 0xFFFFFFFF) for tag, bits in ((1, 0o7), (4, 0o5), (0x20, others))]
    os.setxattr(directory, DEFAULT_ACL, struct.pack("<I", 2) + b"".join(entries))
    return directory


def has_default_acl(directory: Path) -> bool:
    return DEFAULT_ACL in os.listxattr(directory)
