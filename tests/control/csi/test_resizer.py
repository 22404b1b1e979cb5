"""How a claim grows whose driver has nothing to do outside of its nodes."""

import asyncio
from types import SimpleNamespace

import pytest

from minik8s.api.errors import StatusError
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.control.csi.context import Can, CsiDriverInfo
from minik8s.control.csi.resizer import VolumeResizer, expansion_target_size
from tests.api.storage import claim, held, volume
from tests.control.caches import Writes, context


def allocated(size, state):
    return {"allocatedResources": {"storage": size}, "allocatedResourceStatuses": {"storage": state}}


def condition(type_):
    return {"conditions": [{"type": type_, "status": "True"}]}


def test_node_expansion_is_marked_pending_and_other_conditions_are_kept():
    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}, "conditions": [{"type": "Mine", "status": "True"}]}
    asks = claim(size="2Gi", status=status | allocated("2Gi", "ControllerResizeInProgress"), volumeName="v")
    has = volume(phase="Bound", hostPath=None, csi={"driver": "a", "volumeHandle": "h"}, claimRef=held())
    config = SimpleNamespace(driver=CsiDriverInfo("a", None, grows_on_nodes=True))  # nobody answers
    resizer, writes = VolumeResizer(context(config, persistentvolumeclaims=[asks], persistentvolumes=[has])), Writes()
    assert resizer.watches()
    asyncio.run(resizer.reconcile("d/c", writes))
    (_, grown), (_, reported) = writes.written
    assert grown["spec"] == {"capacity": {"storage": "2Gi"}}
    assert [one["type"] for one in reported["status"]["conditions"]] == ["Mine", "FileSystemResizePending"]
    assert reported["status"]["allocatedResourceStatuses"] == {"storage": "NodeResizePending"}


def test_capacity_of_a_volume_that_is_larger_than_the_request_does_not_shrink():
    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}} | allocated("2Gi", "ControllerResizeInProgress")
    asks = claim(size="2Gi", status=status, volumeName="v")
    has = volume(size="9Gi", phase="Bound", hostPath=None, csi={"driver": "a", "volumeHandle": "h"}, claimRef=held())
    config = SimpleNamespace(driver=CsiDriverInfo("a", None, grows_on_nodes=True))
    resizer, writes = VolumeResizer(context(config, persistentvolumeclaims=[asks], persistentvolumes=[has])), Writes()
    asyncio.run(resizer.reconcile("d/c", writes))
    (_, grown), _ = writes.written
    assert grown["spec"] == {"capacity": {"storage": "9Gi"}}


ERROR, PENDING = condition("ControllerResizeError"), condition("FileSystemResizePending")


@pytest.mark.parametrize(
    ("asked", "has", "status", "size"),
    [
        ("1Gi", "1Gi", {}, ""),
        ("2Gi", "1Gi", {}, "2Gi"),
        ("3Gi", "1Gi", allocated("2Gi", "ControllerResizeInProgress"), "2Gi"),  # The driver may work on it.
        ("3Gi", "1Gi", allocated("9Gi", "ControllerResizeInProgress") | ERROR, "3Gi"),
        ("3Gi", "1Gi", allocated("9Gi", "ControllerResizeInfeasible") | ERROR, "3Gi"),
        ("3Gi", "2Gi", allocated("2Gi", "NodeResizePending"), ""),
        ("3Gi", "9Gi", allocated("9Gi", "NodeResizeInProgress"), ""),
        ("3Gi", "9Gi", allocated("9Gi", "NodeResizeInfeasible"), "9Gi"),  # The driver's controller has made it larger.
        ("2Gi", "2Gi", PENDING, ""),  # An older resizer has had it grow.
    ],
)
def test_new_pvc_size_replaces_the_target_size_only_when_no_resize_is_in_progress(asked, has, status, size):
    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}} | status
    asks, made = claim(size=asked, status=status, volumeName="v"), volume(size=has, phase="Bound", claimRef=held())
    assert expansion_target_size(asks, made) == size
    if "NodeResizeInfeasible" in str(status):
        assert expansion_target_size(asks, made, is_up_to_nodes=True) == asked


@pytest.mark.parametrize(
    ("code", "states"), [("OUT_OF_RANGE", ["ControllerResizeInfeasible"]), ("INTERNAL", [None]), ("ABORTED", [])]
)
def test_pvc_status_reports_controller_resize_errors_of_the_driver(code, states):
    class Refusing:
        async def call(self, request):
            raise CsiConnectionError(code, "no")

    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}} | allocated("9Gi", "ControllerResizeInProgress")
    asks = claim(size="9Gi", status=status, volumeName="v")
    has = volume(phase="Bound", hostPath=None, csi={"driver": "a", "volumeHandle": "h"}, claimRef=held())
    config = SimpleNamespace(driver=CsiDriverInfo("a", Refusing(), [Can.EXPAND_VOLUME]))
    resizer, writes = VolumeResizer(context(config, persistentvolumeclaims=[asks], persistentvolumes=[has])), Writes()
    with pytest.raises(StatusError, match="failed"):
        asyncio.run(resizer.reconcile("d/c", writes))
    reported = [change["status"] for _, change in writes.written]
    assert [one.get("allocatedResourceStatuses", {}).get("storage") for one in reported] == states
    assert [one["conditions"][0]["type"] for one in reported] == ["ControllerResizeError"] * len(states)


def test_claim_is_reconciled_when_its_volume_reaches_the_cache_after_it():
    config = SimpleNamespace(driver=CsiDriverInfo("a", None, grows_on_nodes=True))
    watches = [watch for watch in VolumeResizer(context(config)).watches() if watch.kind.plural == "persistentvolumes"]
    late = volume(phase="Bound", claimRef=held())
    assert [list(watch.keys(late)) for watch in watches] == [["d/c"]]
