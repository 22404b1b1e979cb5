"""How processes learn of a cluster's time."""

import os
from pathlib import Path

from minik8s.kit.time import clock_offset


def test_processes_report_their_clock_offset(tmp_path: Path) -> None:
    folder = tmp_path / "time"
    moved: list[float] = []
    clock_offset.apply_stored_offset(folder, moved.append)
    clock_offset.write_offset(folder, 60.0)
    assert clock_offset.offset_of(folder, os.getpid()) == 0.0
    clock_offset.apply_stored_offset(folder, moved.append)
    assert clock_offset.offset_of(folder, os.getpid()) == 60.0
    assert moved == [0.0, 60.0]
