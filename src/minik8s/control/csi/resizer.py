"""Expands the volumes of a CSI driver when their claims request more storage, as upstream's external-resizer.

    claim asks for more ─▶ ControllerExpandVolume ─▶ the volume's capacity ─▶ (kubelet: file system) ─▶ the claim's

If the driver needs no expansion on the node, the second step completes the resize. If it needs only that, the first
step is skipped.

The claim's status has the target size (`allocatedResources`) and the state of the resize (`allocatedResourceStatuses`).
With them, a user can reduce the request after a failed expansion, but a size is never given up while the controller or
a kubelet may still expand the volume to it.
"""

from collections.abc import Iterable
from typing import Any

from minik8s.api.conditions import conditions_of, find_condition, set_condition
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PersistentVolume, PersistentVolumeClaim
from minik8s.api.documents import Document
from minik8s.api.errors import internal
from minik8s.api.meta_v1 import document_of, key_of
from minik8s.api.syntax import quantity
from minik8s.api.volumes import provisioning, volume_matching
from minik8s.client.controller import Writes
from minik8s.client.csi_capability import persistent_volume_capability
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.client.csi_secrets import read_secret
from minik8s.client.events import NORMAL, WARNING
from minik8s.control.csi.context import Can, Context, Watch, claim_ref_keys, write_claim_status
from minik8s.kit.time.clock import timestamp
from minik8s.wire.csi import csi_pb2 as csi

PENDING = "FileSystemResizePending"
_RESIZE_ERROR = "ControllerResizeError"
_INFEASIBLE = "ControllerResizeInfeasible"
_PENDING_MESSAGE = "Waiting for user to (re-)start a pod to finish file system resize of volume on node."


class VolumeResizer:
    """Expands the driver's volumes to the size that their claims request. Keys are PersistentVolumeClaims."""

    name = "resizer"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._clock = context.clock
        self._events = context.events
        self._driver = context.config.driver
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(PERSISTENTVOLUMES)

    def watches(self) -> Iterable[Watch]:
        if Can.EXPAND_VOLUME not in self._driver.abilities and not self._driver.grows_on_nodes:
            return ()
        return (Watch(PERSISTENTVOLUMECLAIMS, lambda claim: [key_of(claim)]), Watch(PERSISTENTVOLUMES, claim_ref_keys))

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        claim = self._claims.get(key)
        volume = self._volumes.get((claim and claim.spec.volumeName) or "")
        source = volume.spec.csi if volume else None
        if claim is None or volume is None or source is None or source.driver != self._driver.name:
            return None
        is_up_to_nodes = Can.EXPAND_VOLUME not in self._driver.abilities
        size = expansion_target_size(claim, volume, is_up_to_nodes=is_up_to_nodes)
        if not size:
            return None

        if _allocated_storage(claim) == size and _resize_status(claim):
            await self._expand_volume(claim, volume, size, writes)
        else:  # The next reconcile sees the change, and calls the driver.
            state = {"storage": "ControllerResizeInProgress"}
            status = {"allocatedResources": {"storage": size}, "allocatedResourceStatuses": state}
            await write_claim_status(claim, status, writes)
        return None

    async def _expand_volume(
        self, claim: PersistentVolumeClaim, volume: PersistentVolume, size: str, writes: Writes
    ) -> None:
        assert volume.spec.csi is not None
        name = key_of(volume)
        self._emit_event(claim, NORMAL, "Resizing", f"External resizer is resizing volume {name}")
        request = csi.ControllerExpandVolumeRequest(
            volume_id=volume.spec.csi.volumeHandle,
            capacity_range={"required_bytes": quantity.integer_value(size)},
            secrets=await read_secret(self._client, volume.spec.csi.controllerExpandSecretRef),
            volume_capability=persistent_volume_capability(
                volume, is_finer=Can.SINGLE_NODE_MULTI_WRITER in self._driver.abilities
            ),
        )
        try:
            if Can.EXPAND_VOLUME in self._driver.abilities:
                response = await self._driver.call(request)
            else:  # Only nodes expand this driver's volumes.
                response = csi.ControllerExpandVolumeResponse(node_expansion_required=True)
        except CsiConnectionError as error:
            message = f'resize volume "{name}" by resizer "{self._driver.name}" failed: {error}'
            self._emit_event(claim, WARNING, "VolumeResizeFailed", message)
            if error.is_final:
                await self._report_infeasible_expansion(claim, error, writes)
            raise internal(message) from error

        old_bytes = quantity.integer_value((volume.spec.capacity or {}).get("storage", "0"))
        new_bytes = max(response.capacity_bytes, quantity.integer_value(size), old_bytes)
        capacity = {"storage": quantity.format_quantity(new_bytes, "binary")}
        patch = volume_matching.patch_with_precondition(volume, {"spec": {"capacity": capacity}})
        await writes.patch(PERSISTENTVOLUMES, name, patch)
        if response.node_expansion_required:
            await self._hand_over_to_node(claim, writes)
        else:
            await self._complete_expansion(claim, capacity, writes)

    async def _hand_over_to_node(self, claim: PersistentVolumeClaim, writes: Writes) -> None:
        conditions = _non_resize_conditions(claim)
        self._set_true(conditions, PENDING, _PENDING_MESSAGE)
        status = {"conditions": conditions, "allocatedResourceStatuses": {"storage": "NodeResizePending"}}
        await write_claim_status(claim, status, writes)
        self._emit_event(claim, NORMAL, "FileSystemResizeRequired", "Require file system resize of volume on node")

    async def _complete_expansion(self, claim: PersistentVolumeClaim, capacity: dict[str, str], writes: Writes) -> None:
        conditions = _non_resize_conditions(claim) or None
        status = {"capacity": capacity, "conditions": conditions, "allocatedResourceStatuses": None}
        await write_claim_status(claim, status, writes)
        self._emit_event(claim, NORMAL, "VolumeResizeSuccessful", "Resize volume succeeded")

    async def _report_infeasible_expansion(
        self, claim: PersistentVolumeClaim, error: CsiConnectionError, writes: Writes
    ) -> None:
        """Writes to the claim's status that the driver refuses the new size, with the reason."""
        status: dict[str, Any] = {}
        if not _has_condition(claim, _RESIZE_ERROR):
            status["conditions"] = _condition_documents(claim)
            self._set_true(status["conditions"], _RESIZE_ERROR, f"failed to expand pvc with {error}")
        if error.is_infeasible and _resize_status(claim) != _INFEASIBLE:
            status["allocatedResourceStatuses"] = {"storage": _INFEASIBLE}
        if status:
            await write_claim_status(claim, status, writes)

    def _set_true(self, conditions: list[Document], type_: str, message: str) -> None:
        set_condition(conditions, {"type": type_, "status": "True", "message": message}, timestamp(self._clock))

    def _emit_event(self, claim: PersistentVolumeClaim, type_: str, reason: str, message: str) -> None:
        self._events.event(claim, type_, reason, message, component=f"external-resizer {self._driver.name}")


def expansion_target_size(
    claim: PersistentVolumeClaim, volume: PersistentVolume, *, is_up_to_nodes: bool = False
) -> str:
    """Returns the size to which a volume has to be expanded; "" if none, or if a node has to act first.

    `is_up_to_nodes`: only the driver's node service expands volumes.
    """
    requested = provisioning.requested_expansion_size(claim, volume)
    allocated = _allocated_storage(claim)  # the size of the expansion that has begun, if any
    capacity = quantity.parse((volume.spec.capacity or {}).get("storage", "0"))
    if not requested:
        return ""

    # The allocated size prevails while the volume may still be expanded to it. Otherwise the request does.
    has_enough = capacity >= quantity.parse(requested)
    match _resize_status(claim):
        case "NodeResizePending" | "NodeResizeInProgress":
            return allocated if allocated and capacity < quantity.parse(allocated) else ""
        case "NodeResizeInfeasible":
            return requested if is_up_to_nodes else allocated or requested
        case "ControllerResizeInProgress" if has_enough or not _has_condition(claim, _RESIZE_ERROR):
            return allocated or requested
        case state if state == _INFEASIBLE and has_enough:
            return allocated or requested
        case "" if has_enough and _has_condition(claim, PENDING):
            return ""  # written by a resizer that does not set allocatedResourceStatuses
    return requested


def _allocated_storage(claim: PersistentVolumeClaim) -> str:
    return str(((claim.status and claim.status.allocatedResources) or {}).get("storage", ""))


def _resize_status(claim: PersistentVolumeClaim) -> str:
    return str(((claim.status and claim.status.allocatedResourceStatuses) or {}).get("storage", ""))


def _has_condition(claim: PersistentVolumeClaim, type_: str) -> bool:
    return find_condition(claim, type_) is not None


def _condition_documents(claim: PersistentVolumeClaim) -> list[dict[str, Any]]:
    return [document_of(condition) for condition in conditions_of(claim)]


def _non_resize_conditions(claim: PersistentVolumeClaim) -> list[dict[str, Any]]:
    """Returns the claim's conditions that are not about resizing."""
    return [
        condition
        for condition in _condition_documents(claim)
        if condition["type"] not in (PENDING, _RESIZE_ERROR, "Resizing", "NodeResizeError")
    ]
