"""The usage of a cgroup, which autoscalers act on, leaves out the files that the kernel would drop first."""

from pathlib import Path

import pytest

from minik8s.node.runtime.engines.engine import ContainerResourceUsage
from minik8s.node.runtime.engines.limits import cgroup

VERSION_1 = {
    "memory/pod/memory.stat": "total_rss 50\ntotal_inactive_file 30\npgfault 5\npgmajfault 1",
    "memory/pod/memory.usage_in_bytes": "100",
    "cpuacct/pod/cpuacct.usage": "7000",
}
VERSION_2 = {
    "cgroup.controllers": "cpu memory",
    "pod/memory.stat": "anon 50\ninactive_file 30\npgfault 5\npgmajfault 1",
    "pod/memory.current": "100",
    "pod/cpu.stat": "usage_usec 7",
}


@pytest.mark.parametrize("files", [VERSION_1, VERSION_2], ids=["version 1", "version 2"])
def test_working_set_has_no_inactive_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, files: dict[str, str]
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(cgroup, "ROOT", tmp_path)
    assert cgroup.usage("/pod") == ContainerResourceUsage(
        cpu_ns=7000, memory_bytes=100, working_set_bytes=70, rss_bytes=50, page_faults=5, major_page_faults=1
    )
