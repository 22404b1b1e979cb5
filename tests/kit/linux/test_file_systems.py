"""A directory is in memory if its file system is a tmpfs."""

from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from minik8s.kit.linux.file_systems import is_in_memory
from tests.helpers.namespaces import needs_user_namespaces


@needs_user_namespaces
@pytest.mark.own_node
@pytest.mark.parametrize(("kind", "expected"), [("tmpfs", True), ("ramfs", False)])  # ramfs stands for any other.
def test_directory_that_does_not_exist_yet_is_where_its_parent_is(tmp_path: Path, kind: str, expected: bool) -> None:
    kernel.mount(kind, tmp_path, kind)
    try:
        assert [is_in_memory(tmp_path), is_in_memory(tmp_path / "new/directory")] == [expected, expected]
    finally:
        kernel.unmount(tmp_path)
