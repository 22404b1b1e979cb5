"""What is taken away of a cluster that seems to have ended well."""

import os
import shutil
import subprocess
import sys

import pytest

from minik8s.cluster.teardown import stop_cluster
from minik8s.kit.linux import kernel


@pytest.mark.skipif(os.getuid() != 0 or not kernel.may_mount(), reason="needs root that may mount")
def test_memory_volumes_are_unmounted_when_the_supervisor_is_terminated(tmp_path):
    volume = tmp_path / "kubelet-node-0/pods/uid/volumes/token"
    volume.mkdir(parents=True)
    kernel.mount("tmpfs", volume, "tmpfs")
    try:
        assert stop_cluster(tmp_path) == []
        assert not kernel.is_mounted(volume)
    finally:
        kernel.unmount(volume)


@pytest.mark.long
@pytest.mark.skipif(
    os.getuid() != 0 or not kernel.may_mount() or not shutil.which("nft"), reason="needs root that may mount, and nft"
)
def test_rules_of_a_machine_are_removed_without_sbin_in_path():
    removal = "from minik8s.cluster.teardown import remove_routes_and_rules; remove_routes_and_rules('10.9.0.0/16')"
    script = 'nft add table ip kube-proxy; nft add table ip mine; PATH=/usr/bin:/bin "$0" -c "$1"; nft list tables'
    line = ["unshare", "--net", "sh", "-ec", script, sys.executable, removal]
    assert subprocess.check_output(line, text=True) == "table ip mine\n"
