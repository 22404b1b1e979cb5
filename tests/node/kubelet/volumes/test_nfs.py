"""Folders of NFS servers: what the machine's programs are told."""

import pytest

from minik8s.api.core_v1 import NFSVolumeSource
from minik8s.node.kubelet.volumes import nfs


def test_nfs_mount_runs_in_the_given_network_namespace(tmp_path, monkeypatch):
    program = tmp_path / "nsenter"
    program.write_text(f'#!/bin/sh\necho "$@" >{tmp_path}/calls\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    nfs.mount(tmp_path / "v", NFSVolumeSource(path="/x", server="s"), network=tmp_path / "net")
    assert (tmp_path / "calls").read_text() == f"--net={tmp_path}/net -- mount -t nfs -- s:/x {tmp_path}/v\n"


def test_nfs_mount_timeout_error_names_the_server_and_path(tmp_path, monkeypatch):
    (tmp_path / "mount").write_text("#!/bin/sh\nexec sleep 1000\n")
    (tmp_path / "mount").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with pytest.raises(OSError, match=r"^mount of s:/x timed out after 0\.1s$"):
        nfs.mount(tmp_path / "v", NFSVolumeSource(path="/x", server="s"), timeout_s=0.1)
