"""A kubelet starts with the state files that a power cut has left."""

import os

import pytest

from minik8s.node.kubelet.devices import device_checkpoint
from minik8s.node.kubelet.devices.claim_preparation import ResourceClaimPreparer
from minik8s.node.kubelet.pods.simulated_attachments import SimulatedAttachments


@pytest.mark.parametrize("content", [b"", bytes(40), b'{"claims": ['], ids=["empty", "zeros", "half"])
def test_damaged_state_counts_as_none(tmp_path, content):
    file = tmp_path / "volumes-in-use.json"
    file.write_bytes(content)
    assert device_checkpoint.read(file) == device_checkpoint.DeviceCheckpoint()
    assert ResourceClaimPreparer(None, None, file, None).load() == set()
    attachments = SimulatedAttachments(None, "node", tmp_path, clock=None, wake=print)
    attachments.load()
    assert not attachments.pod_uids


def test_a_checkpoint_is_synced(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    device_checkpoint.write(tmp_path / "checkpoint", device_checkpoint.DeviceCheckpoint())
    assert (tmp_path / "checkpoint").stat().st_ino in synced
