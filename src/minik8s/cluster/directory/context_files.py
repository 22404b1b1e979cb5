"""Records which kubeconfigs have got the context of a cluster that shares its name, so that its deletion finds them.

The record has a line for each group of files that kubectl has read together. Lines are only appended, so that
commands at the same time lose none.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

FORMAT = 1
_FILE = "run/kubeconfigs.jsonl"


def record_group(directory: Path, files: Sequence[Path]) -> None:
    """Add a group to the record of the cluster in `directory`. Raises OSError."""
    if list(files) in read_groups(directory):
        return
    (directory / _FILE).parent.mkdir(exist_ok=True, mode=0o700)
    with (directory / _FILE).open("a") as record:  # The first line break ends a line that a full disk has cut off.
        record.write("\n" + json.dumps({"format": FORMAT, "files": list(map(str, files))}))


def read_groups(directory: Path) -> list[list[Path]]:
    """Return the recorded groups. Lines that cannot be read are left out, as they must not prevent a deletion."""
    groups = []
    with suppress(OSError):
        for line in (directory / _FILE).read_bytes().splitlines():
            with suppress(ValueError, KeyError, TypeError):
                groups.append(list(map(Path, json.loads(line)["files"])))
    return groups
