"""A button of the page gets an answer, whatever becomes of its fault."""

from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from minik8s.cluster.faults.outage import FaultError
from minik8s.tools.ui import fault_control


class InjectorWithFullDisk:
    def __init__(self, cluster, directory):
        pass

    @contextmanager
    def keep_paused(self, target):
        raise OSError("No space left on device")
        yield


@pytest.mark.timeout(20)
def test_fault_that_cannot_begin_is_reported_with_the_reason(tmp_path, monkeypatch):
    monkeypatch.setattr(fault_control, "ClusterFaultInjector", InjectorWithFullDisk)
    monkeypatch.setattr(fault_control, "spans_machines", lambda cluster, directory: False)
    injector = fault_control.UiFaultInjector(None, tmp_path)
    with pytest.raises(FaultError, match="the fault of store-0 could not begin: No space left on device"):
        injector.perform_action("pause", "store-0")


class InjectorThatCannotEnd(InjectorWithFullDisk):
    @contextmanager
    def keep_paused(self, target):
        yield SimpleNamespace(has_cluster_stopped=lambda: False)
        raise OSError("Read-only file system")


@pytest.mark.timeout(20)
def test_fault_that_cannot_end_is_not_said_to_have_ended(tmp_path, monkeypatch):
    monkeypatch.setattr(fault_control, "ClusterFaultInjector", InjectorThatCannotEnd)
    monkeypatch.setattr(fault_control, "spans_machines", lambda cluster, directory: False)
    injector = fault_control.UiFaultInjector(None, tmp_path)
    injector.perform_action("pause", "store-0")
    with pytest.raises(FaultError, match="could not end: Read-only file system"):
        injector.perform_action("revive", "store-0")
