"""Mounts below a directory become visible in containers, also on machines whose mounts are private."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.kit.linux.mount_propagation import is_bound_to_itself, mount_containing, parse_mounts

INFO = rb"""28 1 254:0 / / rw,relatime - ext4 /dev/vda rw
30 28 254:0 /var/lib/kubelet /var/lib/kubelet rw,relatime shared:3 - ext4 /dev/vda rw
31 28 254:0 /data /srv/a\040place rw,relatime shared:4 master:2 - ext4 /dev/vda rw
32 28 0:50 / /mnt rw,relatime - tmpfs tmpfs rw
33 32 0:50 / /mnt rw,relatime shared:5 - tmpfs tmpfs rw
"""
IN_PRIVATE = ["unshare", "--mount", "--propagation", "private"]
SCRIPT = """
import subprocess, sys
from pathlib import Path
from minik8s.kit.linux import kernel
from minik8s.kit.linux.mount_propagation import ensure_propagation, stop_propagation
root = Path(sys.argv[1])
ensure_propagation(root)
ensure_propagation(root)  # as after a restart
volume = root / "pods/volume"
volume.mkdir(parents=True)
driver = ["unshare", "--mount", "--propagation", "unchanged", "mount", "-t", "tmpfs", "tmpfs", str(volume)]
subprocess.run(driver, check=True)
print(kernel.is_mounted(volume))
kernel.unmount_below(root)
stop_propagation(root)
print(str(root) in Path("/proc/self/mounts").read_text())
"""


@pytest.mark.parametrize(
    ("path", "is_shared", "is_bound"),
    [
        ("/var/lib", False, False),
        ("/var/lib/kubelet", True, True),
        ("/var/lib/kubelet/pods", True, False),
        ("/srv/a place", True, False),
        ("/mnt", True, True),
    ],
)
def test_path_resolves_to_the_topmost_mount_that_contains_it(path: str, is_shared: bool, is_bound: bool) -> None:
    mounts = parse_mounts(INFO)
    assert mount_containing(mounts, Path(path)).is_shared == is_shared
    assert is_bound_to_itself(mounts, Path(path)) == is_bound


def test_mount_made_in_the_mount_namespace_of_a_driver_propagates_to_the_shared_directory(tmp_path: Path) -> None:
    if not shutil.which("unshare") or subprocess.run([*IN_PRIVATE, "true"], capture_output=True).returncode:
        pytest.skip("needs the right to mount")
    line = [*IN_PRIVATE, sys.executable, "-c", SCRIPT, str(tmp_path)]
    done = subprocess.run(line, capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["True", "False"]
