"""Changes the attributes of volumes, such as throughput, when their claim names another VolumeAttributesClass.

    claim names another class ─▶ ControllerModifyVolume ─▶ the volume's class ─▶ the claim's status

Only if the driver supports it. As upstream's external-resizer.
"""

from collections.abc import Iterable

from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PersistentVolume, PersistentVolumeClaim
from minik8s.api.errors import internal
from minik8s.api.meta_v1 import key_of
from minik8s.api.storage_v1 import VOLUMEATTRIBUTESCLASSES
from minik8s.api.volumes import volume_matching
from minik8s.client.controller import Writes
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.client.events import NORMAL, WARNING
from minik8s.control.csi.context import Can, Context, Watch, claim_ref_keys, write_claim_status
from minik8s.wire.csi import csi_pb2 as csi

_INFEASIBLE = ("INVALID_ARGUMENT", "OUT_OF_RANGE", "NOT_FOUND")  # the gRPC codes for a change that cannot succeed


class VolumeModifier:
    """Applies the VolumeAttributesClass of claims to the driver's volumes. Keys are PersistentVolumeClaims."""

    name = "modifier"

    def __init__(self, context: Context) -> None:
        self._events = context.events
        self._driver = context.config.driver
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._classes = context.informer(VOLUMEATTRIBUTESCLASSES)

    def watches(self) -> Iterable[Watch]:
        if Can.MODIFY_VOLUME not in self._driver.abilities:
            return ()
        return (
            Watch(PERSISTENTVOLUMECLAIMS, lambda claim: [key_of(claim)]),
            Watch(PERSISTENTVOLUMES, claim_ref_keys),
            Watch(VOLUMEATTRIBUTESCLASSES, lambda _: list(self._claims.items)),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        claim = self._claims.get(key)
        class_name = (claim and claim.spec.volumeAttributesClassName) or ""
        volume = self._volumes.get((claim and claim.spec.volumeName) or "")
        source = volume.spec.csi if volume else None
        if claim is None or volume is None or source is None or source.driver != self._driver.name:
            return None
        is_bound = volume_matching.is_bound(claim) and volume_matching.is_reserved_for_claim(volume, claim)
        if not class_name or not is_bound:
            return None

        if volume.spec.volumeAttributesClassName != class_name:
            await self._modify_volume(claim, volume, class_name, writes)
        elif claim.status and claim.status.currentVolumeAttributesClassName != class_name:
            await write_claim_status(
                claim, {"currentVolumeAttributesClassName": class_name, "modifyVolumeStatus": None}, writes
            )
            self._emit_event(claim, NORMAL, "VolumeModifySuccessful", "Modify volume succeeded")
        return None

    async def _modify_volume(
        self, claim: PersistentVolumeClaim, volume: PersistentVolume, class_name: str, writes: Writes
    ) -> None:
        """Has the driver modify a volume, and records the new class in the PersistentVolume. Raises StatusError."""
        assert volume.spec.csi is not None
        attributes_class = self._classes.get(class_name)
        if attributes_class is None or attributes_class.driverName != self._driver.name:
            return  # The controller watches classes, and reconciles the claim when this one is created.
        request = csi.ControllerModifyVolumeRequest(
            volume_id=volume.spec.csi.volumeHandle, mutable_parameters=attributes_class.parameters
        )
        try:
            await self._driver.call(request)
        except CsiConnectionError as error:
            state = "Infeasible" if error.code in _INFEASIBLE else "InProgress"
            old = claim.status and claim.status.modifyVolumeStatus
            if old is None or old.status != state or old.targetVolumeAttributesClassName != class_name:
                new_status = {"status": state, "targetVolumeAttributesClassName": class_name}
                await write_claim_status(claim, {"modifyVolumeStatus": new_status}, writes)
            self._emit_event(claim, WARNING, "VolumeModifyFailed", str(error))
            raise internal(str(error)) from error
        change = volume_matching.patch_with_precondition(volume, {"spec": {"volumeAttributesClassName": class_name}})
        await writes.patch(PERSISTENTVOLUMES, key_of(volume), change)

    def _emit_event(self, claim: PersistentVolumeClaim, type_: str, reason: str, message: str) -> None:
        self._events.event(claim, type_, reason, message, component=f"external-resizer {self._driver.name}")
