"""Letting go of what killed containers held."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cluster.processes.leftover_resources import find_container_processes
from minik8s.node.runtime.engines import namespace, pause
from tests.waiting import wait_until

IN_PRIVATE = ["unshare", "--mount", "--propagation", "private"]
SCRIPT = """
import sys
from pathlib import Path
from minik8s.cluster.processes.leftover_resources import release_mounts_and_cgroups
from minik8s.kit.linux import kernel
directory = Path(sys.argv[1])
kernel.mount("none", directory, "tmpfs")
(directory / "volume").mkdir()
kernel.mount("none", directory / "volume", "tmpfs")
release_mounts_and_cgroups(directory)
print(kernel.is_mounted(directory), kernel.is_mounted(directory / "volume"))
"""


def test_mounts_below_the_cluster_directory_are_removed_and_the_directory_stays(tmp_path: Path) -> None:
    if not shutil.which("unshare") or subprocess.run([*IN_PRIVATE, "true"], capture_output=True).returncode:
        pytest.skip("needs the right to mount")
    line = [*IN_PRIVATE, sys.executable, "-c", SCRIPT, str(tmp_path)]
    done = subprocess.run(line, capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["True", "False"]


def test_pause_process_of_a_pod_is_found_with_its_containers(tmp_path: Path) -> None:
    namespaces = namespace.detect_namespaces(tmp_path / "probe", has_view=False)
    if isinstance(namespaces, str):
        pytest.skip(f"no PID namespaces here: {namespaces}")
    home = tmp_path / "runtime-node-0/sandboxes/s"
    home.mkdir(parents=True)
    pause.start(home, namespaces.unshare_prefix(), namespaces.drop_privileges_prefix)
    try:
        pid = pause.find_process(home).pid
        wait_until(lambda: pid in [each.pid for each in find_container_processes(tmp_path, "node-0")])
        assert not find_container_processes(tmp_path, "node-1")
    finally:
        pause.stop(home)
