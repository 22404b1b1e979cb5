"""What a Node shows of its machine."""

import os
from pathlib import Path

import pytest

from minik8s.api.syntax import quantity
from minik8s.node.kubelet.node import machine_facts


def test_ephemeral_storage_capacity_is_that_of_the_pod_directory(tmp_path: Path) -> None:
    disk = os.statvfs(tmp_path)
    capacity = machine_facts.machine_capacity(tmp_path / "not/made/yet")
    assert quantity.integer_value(capacity["ephemeral-storage"]) == disk.f_blocks * disk.f_frsize


@pytest.mark.parametrize(
    ("servers", "has_resolved", "expected"),
    [
        (["127.0.0.53"], True, "run/systemd/resolve/resolv.conf"),
        (["127.0.0.53"], False, "etc/resolv.conf"),
        (["127.0.0.53", "192.0.2.1"], True, "etc/resolv.conf"),
        (["192.0.2.1"], True, "etc/resolv.conf"),
        ([], True, "etc/resolv.conf"),
    ],
)
def test_upstream_resolv_conf_is_used_instead_of_the_systemd_resolved_stub(tmp_path, servers, has_resolved, expected):
    usual, behind_stub = tmp_path / "etc/resolv.conf", tmp_path / "run/systemd/resolve/resolv.conf"
    for file in (usual, behind_stub):
        file.parent.mkdir(parents=True)
    usual.write_text("".join(f"nameserver {server}\n" for server in servers))
    if has_resolved:
        behind_stub.write_text("nameserver 192.0.2.9\n")
    assert machine_facts.resolv_conf_path(tmp_path) == tmp_path / expected
