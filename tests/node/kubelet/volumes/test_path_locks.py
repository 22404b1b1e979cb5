"""The lock of a path keeps other kubelets from overlapping paths, and from no others."""

from contextlib import nullcontext
from pathlib import Path

import pytest

from minik8s.node.kubelet.volumes.path_locks import PathLockedError, locking_path
from tests.node.kubelet.volumes.machine_files import started


@pytest.mark.parametrize(("other", "is_locked"), [("/a", True), ("/a/b", True), ("/a/b/c", True), ("/a/c", False)])
def test_lock_covers_the_paths_around_and_within_its_own(tmp_path, other, is_locked):
    first, second = (started(tmp_path, number).root for number in range(2))
    outcome = pytest.raises(PathLockedError) if is_locked else nullcontext()
    with locking_path(first, Path("/a/b")), outcome, locking_path(second, Path(other)):
        pass
    with locking_path(second, Path(other)):
        pass


def test_kubelet_that_can_create_no_file_locks_all_paths(tmp_path):
    with locking_path(tmp_path, Path("/a")), pytest.raises(PathLockedError), locking_path(tmp_path, Path("/b")):
        pass
