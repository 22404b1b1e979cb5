"""Test clusters are on a disk if the machine keeps /tmp in memory."""

import os
import subprocess
import sys

import pytest

from tests.helpers.namespaces import needs_user_namespaces

# The mounts come after the imports, as the clone may be in /tmp.
PROGRAM = """import os, sys
from minik8s.testing.cluster_directories import _test_clusters_home
assert os.system(sys.argv[1]) == 0
print(_test_clusters_home().parent)
"""
IN_MEMORY = "mount -t tmpfs none"
ON_DISK = "mount -t ramfs none"  # It stands for any other file system.


@needs_user_namespaces
@pytest.mark.long
@pytest.mark.parametrize(
    ("mounts", "variables", "expected"),
    [
        pytest.param(f"{IN_MEMORY} /tmp && {ON_DISK} /var/tmp", {}, "/var/tmp", id="in memory"),
        pytest.param(f"{ON_DISK} /tmp && {ON_DISK} /var/tmp", {}, "/tmp", id="on a disk"),
        pytest.param(f"{IN_MEMORY} /tmp && {ON_DISK} /var/tmp", {"TMPDIR": "/tmp"}, "/tmp", id="asked for"),
        pytest.param(f"{IN_MEMORY} /tmp && {IN_MEMORY} /var/tmp", {}, "/tmp", id="both in memory"),
        pytest.param(f"{IN_MEMORY} /tmp && {ON_DISK} -o ro /var/tmp", {}, "/tmp", id="read-only"),
        pytest.param(f"{IN_MEMORY} /tmp && {ON_DISK} -o noexec /var/tmp", {}, "/tmp", id="without programs"),
    ],
)
def test_clusters_leave_tmp_only_for_a_usable_disk(mounts: str, variables: dict[str, str], expected: str) -> None:
    environment = {name: value for name, value in os.environ.items() if name not in ("TMPDIR", "TEMP", "TMP")}
    line = ["unshare", "-Urm", sys.executable, "-c", PROGRAM, mounts]
    assert subprocess.check_output(line, env=environment | variables, text=True).strip() == expected
