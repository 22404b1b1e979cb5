"""The directories of test clusters: nothing is left of a cluster whose start was interrupted."""

import sys
from types import FrameType

import pytest

from minik8s.testing.cluster_directories import _test_clusters_home, directory_for
from minik8s.testing.exit_guard import delete_at_exit


def test_interrupt_before_cluster_start_leaves_no_cluster_directory() -> None:
    def interrupt(frame: FrameType, event: str, argument: object) -> None:
        if frame.f_code is delete_at_exit.__wrapped__.__code__:  # type: ignore[attr-defined]
            raise KeyboardInterrupt

    before = sys.gettrace()
    sys.settrace(interrupt)
    try:
        with pytest.raises(KeyboardInterrupt), directory_for("interrupted"):
            pass
    finally:
        sys.settrace(before)
    assert not [*_test_clusters_home().glob("interrupted*")]
