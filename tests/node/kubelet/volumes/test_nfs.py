"""Folders of NFS servers: what the machine's programs are told."""

import os

import pytest

from minik8s.api.core_v1 import NFSVolumeSource
from minik8s.kit.linux import kernel
from minik8s.node.kubelet.volumes import claim_volumes, mount_points, nfs
from tests.api.storage import volume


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


def test_an_ipv6_address_of_a_server_gets_brackets(tmp_path, monkeypatch):
    (tmp_path / "mount").write_text(f'#!/bin/sh\necho "$@" >{tmp_path}/calls\n')
    (tmp_path / "mount").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    nfs.mount(tmp_path / "v", NFSVolumeSource(path="/x", server="2001:db8::1"))
    assert " [2001:db8::1]:/x " in (tmp_path / "calls").read_text()


@pytest.mark.skipif(not kernel.may_mount(), reason="needs root, to mount")
def test_a_mounted_export_is_not_touched_again_because_its_server_may_be_down(tmp_path, monkeypatch):
    home = tmp_path / "the pod"
    place = home / "volumes/kubernetes.io~nfs/pv"
    place.mkdir(parents=True)
    exported = volume("pv", hostPath=None, nfs={"server": "s", "path": "/x"})
    kernel.mount("tmpfs", place, "tmpfs")
    touched = []
    try:
        with monkeypatch.context() as patched:
            for name, call in (("stat", os.stat), ("lstat", os.lstat)):
                patched.setattr(
                    os, name, lambda path, call=call, **more: touched.append(str(path)) or call(path, **more)
                )
            claim_volumes.symlink_volume_into_pod(home / "link", exported, home)
            assert mount_points.is_mount_point(home / "link")
    finally:
        kernel.unmount(place)
    assert str(place) not in touched
