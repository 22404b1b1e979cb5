"""Writes thousands of private files with one sync of their file system, instead of one for each file."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from minik8s.kit.linux import durable_files


@contextmanager
def private_file_batch(directory: Path) -> Iterator[Callable[[Path, bytes], None]]:
    """Give a function that writes a file in `directory`, which only its owner can read. Raises OSError.

    The files appear at the end of the block, in their order. After a crash, each is either complete or missing.
    """
    drafts: dict[Path, Path] = {}

    def write(path: Path, data: bytes) -> None:
        draft = drafts[path] = path.with_name(f".{path.name}.new")
        with os.fdopen(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            file.write(data)

    try:
        yield write
        if drafts:
            durable_files.sync_file_system(directory)
        for path, draft in drafts.items():
            draft.replace(path)
    except BaseException:
        for draft in drafts.values():
            draft.unlink(missing_ok=True)
        raise
