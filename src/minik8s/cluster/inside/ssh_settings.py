"""Lets ssh, and so git, accept the machine's settings within a user namespace.

ssh refuses to start if an included file belongs neither to root nor to its user, and root's files seem to belong to
`nobody` there. Many distributions have such files, so copies of the user take their place.
"""

import glob
import re
from contextlib import suppress
from pathlib import Path

from minik8s.kit.rootless.shadowed_files import cover_file

_SETTINGS = Path("/etc/ssh/ssh_config")
_INCLUDE = re.compile(rb"^[ \t]*include[ \t=]+([^#\n]*)", re.MULTILINE | re.IGNORECASE)


def adopt_included_files() -> None:
    """Change their owner in this process's own mount namespace. A failure affects only ssh, which reports it."""
    for file in find_included_files(_SETTINGS):
        with suppress(OSError):
            cover_file(file, file.read_bytes())


def find_included_files(settings: Path) -> set[Path]:
    """Return the files that the settings include, also through others, with their links resolved."""
    included: set[Path] = set()
    unread = [settings]
    while unread:
        for pattern in _included_patterns(unread.pop()):
            matches = glob.glob(str(settings.parent / pattern))  # noqa: PTH207 (the pattern may be absolute)
            files = {Path(match).resolve() for match in matches}
            unread += files - included
            included |= files
    return included


def _included_patterns(file: Path) -> list[str]:
    try:
        lines = _INCLUDE.findall(file.read_bytes())
    except OSError:
        return []
    return [pattern.strip('"') for pattern in b" ".join(lines).decode(errors="replace").split()]
