"""Creates and deletes the PersistentVolumes of a CSI driver, as upstream's external-provisioner.

    claimbinder: annotation storage-provisioner ─▶ CreateVolume ─▶ PersistentVolume ─▶ volumebinder, claimbinder
    volumebinder: Released, and attached nowhere ─▶ DeleteVolume ─▶ no PersistentVolume

The volume's name is derived from the claim's UID, so a repeated request returns the same volume. After a request whose
outcome is unknown, the controller repeats it until the driver returns the volume or a final error, even if the claim
has been deleted. So no volume is left behind: it gets a PersistentVolume, and is deleted like any other.
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

from minik8s.api.core_v1 import (
    PERSISTENTVOLUMECLAIMS,
    PERSISTENTVOLUMES,
    PersistentVolume,
    PersistentVolumeClaim,
)
from minik8s.api.errors import StatusError, internal
from minik8s.api.meta_v1 import key_of
from minik8s.api.storage_v1 import STORAGECLASSES, VOLUMEATTACHMENTS, StorageClass
from minik8s.api.syntax import quantity
from minik8s.api.volumes import provisioning, volume_matching
from minik8s.api.volumes.attachments import has_attachment
from minik8s.client.controller import Writes
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.client.csi_secrets import read_secret
from minik8s.client.events import NORMAL, WARNING, InvolvedObject
from minik8s.client.victims import Victim, catch_up, read_again, read_live
from minik8s.control.csi import storage_class_parameters, topology
from minik8s.control.csi.context import Context, Watch
from minik8s.control.csi.storage_class_parameters import ParameterError
from minik8s.control.csi.volume_requests import CreateVolumeRequests
from minik8s.wire.csi import csi_pb2 as csi

FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"
# The start of two annotations, which end in `name` and `namespace`.
_DELETION_SECRET = "volume.kubernetes.io/provisioner-deletion-secret-"  # noqa: S105  (an annotation)


def volume_document(
    claim: PersistentVolumeClaim, storageclass: StorageClass, created: csi.Volume, driver: str
) -> dict[str, Any]:
    """Returns the PersistentVolume for a volume that the driver has created. Raises ParameterError."""
    assert claim.spec.resources is not None
    name = provisioning.volume_name_for_claim(claim)
    class_parameters = storageclass.parameters or {}
    is_block = claim.spec.volumeMode == "Block"

    annotations: dict[str, str | None] = {volume_matching.PROVISIONED_BY: driver}
    if secret := storage_class_parameters.operation_secret(class_parameters, "provisioner", name, claim):
        annotations[f"{_DELETION_SECRET}name"] = secret.name
        annotations[f"{_DELETION_SECRET}namespace"] = secret.namespace

    source: dict[str, Any] = {"driver": driver, "volumeHandle": created.volume_id}
    if created.volume_context:
        source["volumeAttributes"] = dict(created.volume_context)
    source |= storage_class_parameters.volume_secret_references(class_parameters, name, claim)
    if not is_block and (fs_type := storage_class_parameters.fs_type(class_parameters)):
        source["fsType"] = fs_type

    requested = (claim.spec.resources.requests or {})["storage"]
    size = quantity.format_quantity(created.capacity_bytes, "binary") if created.capacity_bytes else requested
    spec: dict[str, Any] = {
        "capacity": {"storage": size},
        "accessModes": claim.spec.accessModes,
        "persistentVolumeReclaimPolicy": storageclass.reclaimPolicy or "Delete",
        "storageClassName": volume_matching.storage_class_name(claim),
        "volumeAttributesClassName": claim.spec.volumeAttributesClassName,
        "volumeMode": "Block" if is_block else "Filesystem",
        "claimRef": provisioning.claim_ref(claim),
        "csi": source,
    }
    if storageclass.mountOptions and not is_block:
        spec["mountOptions"] = storageclass.mountOptions
    spec |= topology.volume_node_affinity(created.accessible_topology)
    return {"metadata": {"name": name, "annotations": annotations, "finalizers": [FINALIZER]}, "spec": spec}


def created_volume_mismatch_reason(request: csi.CreateVolumeRequest, created: csi.Volume) -> str:
    """Returns how a created volume differs from the request; "" if it does not.

    If the driver reports no size, the requested size is assumed.
    """
    required_bytes = request.capacity_range.required_bytes
    if 0 < created.capacity_bytes < required_bytes:
        return f"created volume capacity {created.capacity_bytes} less than requested capacity {required_bytes}"
    if request.HasField("volume_content_source") and not created.HasField("content_source"):
        return "volume content source missing"  # The volume would be empty, without any error.
    return ""


class ProvisioningRequest(NamedTuple):
    """A volume that the driver has to create for a claim."""

    claim: PersistentVolumeClaim
    storageclass: StorageClass
    request: csi.CreateVolumeRequest | None = None  # the request, once it has been sent


class Provisioner:
    """Creates volumes for claims, and deletes volumes that were released.

    Keys are PersistentVolumeClaims (with a slash) and PersistentVolumes (without).
    """

    name = "provisioner"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._events = context.events
        self._driver = context.config.driver
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._classes = context.informer(STORAGECLASSES)
        self._requests = CreateVolumeRequests(context)
        self._attachments = context.informer(VOLUMEATTACHMENTS)
        self._unconfirmed: dict[str, ProvisioningRequest] = {}  # claim key → request whose outcome is unknown

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(PERSISTENTVOLUMECLAIMS, lambda claim: [key_of(claim)]),
            Watch(PERSISTENTVOLUMES, lambda volume: [key_of(volume)]),
            Watch(VOLUMEATTACHMENTS, lambda attachment: [attachment.spec.source.persistentVolumeName or ""]),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        if "/" not in key:
            volume = self._volumes.get(key)
            if volume and provisioning.should_be_deleted(volume, self._driver.name, FINALIZER):
                await self._delete_volume(volume, writes)
            elif volume and (patch := provisioning.missing_finalizer_patch(volume, self._driver.name, FINALIZER)):
                await writes.patch(PERSISTENTVOLUMES, key, patch)
        elif order := self._provisioning_request(key):
            await self._provision(order, writes)
            return 0.0  # A new claim may have the same name by now.
        return None

    def _provisioning_request(self, key: str) -> ProvisioningRequest | None:
        """Returns the volume to create for the claim with this key, or for a deleted claim that had the same name."""
        claim = self._claims.get(key)
        volume_name = provisioning.volume_name_for_claim(claim) if claim else None
        if unconfirmed := self._unconfirmed.get(key):
            unconfirmed_name = provisioning.volume_name_for_claim(unconfirmed.claim)
            if self._volumes.get(unconfirmed_name):
                del self._unconfirmed[key]
            elif unconfirmed_name != volume_name:
                return unconfirmed  # Its claim is gone, but the driver may have created its volume.

        if claim is None or self._volumes.get(volume_name or ""):
            return None
        storageclass = self._classes.get(volume_matching.storage_class_name(claim))
        if storageclass is None or not provisioning.should_provision(claim, storageclass, self._driver.name):
            return None
        return ProvisioningRequest(claim, storageclass)

    async def _provision(self, order: ProvisioningRequest, writes: Writes) -> None:
        claim, storageclass, request = order
        key = key_of(claim)
        message = f'External provisioner is provisioning volume for claim "{key}"'
        self._emit_event(claim, NORMAL, "Provisioning", message)
        try:
            request = request or await self._requests.build(claim, storageclass, writes)
            self._unconfirmed[key] = ProvisioningRequest(claim, storageclass, request)
            volume = await self._create_volume(request)
            document = volume_document(claim, storageclass, volume, self._driver.name)
        except (CsiConnectionError, ParameterError, StatusError) as error:
            message = f'failed to provision volume with StorageClass "{storageclass.metadata.name}": {error}'
            self._emit_event(claim, WARNING, "ProvisioningFailed", message)
            if isinstance(error, CsiConnectionError):
                await self._handle_refusal(claim, error, writes)
            raise internal(message) from error

        await writes.create(PERSISTENTVOLUMES, document)
        del self._unconfirmed[key]
        self._emit_event(claim, NORMAL, "ProvisioningSucceeded", f"Successfully provisioned volume {request.name}")

    async def _handle_refusal(self, claim: PersistentVolumeClaim, error: CsiConnectionError, writes: Writes) -> None:
        """Gives up a request that has certainly failed. If its node is full, the scheduler may choose another."""
        selected_node = volume_matching.get_annotation(claim, volume_matching.SELECTED_NODE)
        is_node_full = error.code == "RESOURCE_EXHAUSTED" and self._driver.has_topology and bool(selected_node)
        if is_node_full or error.is_final:
            self._unconfirmed.pop(key_of(claim), None)
        if is_node_full:
            unselect = {"metadata": {"annotations": {volume_matching.SELECTED_NODE: None}}}
            patch = volume_matching.patch_with_precondition(claim, unselect)
            await writes.patch(PERSISTENTVOLUMECLAIMS, claim.metadata.name, patch, namespace=claim.metadata.namespace)

    async def _create_volume(self, request: csi.CreateVolumeRequest) -> csi.Volume:
        """Has the driver create a volume.

        Raises CsiConnectionError, and ParameterError if the volume differs from the request.
        """
        volume: csi.Volume = (await self._driver.call(request)).volume
        if problem := created_volume_mismatch_reason(request, volume):
            if await read_live(self._client, PERSISTENTVOLUMES, request.name):
                raise ParameterError(f"{problem}, but the volume has a PersistentVolume already")
            try:
                await self._driver.call(csi.DeleteVolumeRequest(volume_id=volume.volume_id, secrets=request.secrets))
            except CsiConnectionError as error:
                problem = f"{problem}. Cleanup of volume {request.name} failed, volume is orphaned: {error}"
            raise ParameterError(problem)
        return volume

    async def _delete_volume(self, volume: PersistentVolume, writes: Writes) -> None:
        if has_attachment(key_of(volume), self._attachments.items.values()):
            return  # The controller watches VolumeAttachments, and reconciles the volume when this one is gone.
        # Deleted data cannot be restored, and the caches may be stale: ask the server.
        await catch_up(self._client, self._attachments)
        live = await read_again(self._client, PERSISTENTVOLUMES, volume)
        if live is None or has_attachment(key_of(volume), self._attachments.items.values()):
            return
        source = live.spec.csi
        if source is None or source.driver != self._driver.name:
            return
        if not provisioning.should_be_deleted(live, self._driver.name, FINALIZER):
            return

        if provisioning.is_deleted_with_claim(live):
            secrets = await self._deletion_secrets(live)
            try:
                await self._driver.call(csi.DeleteVolumeRequest(volume_id=source.volumeHandle, secrets=secrets))
            except CsiConnectionError as error:
                self._emit_event(live, WARNING, "VolumeFailedDelete", str(error))
                raise internal(str(error)) from error

        victim = Victim.unchanged(PERSISTENTVOLUMES, live)
        if live.metadata.deletionTimestamp:
            await victim.remove_finalizer(writes, FINALIZER)
        else:
            await victim.delete(writes)

    async def _deletion_secrets(self, volume: PersistentVolume) -> dict[str, str]:
        reference = storage_class_parameters.secret_from_annotations(volume, _DELETION_SECRET)
        try:
            return await read_secret(self._client, reference)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            return {}  # The Secret is gone. The driver may be able to delete the volume without it.

    def _emit_event(self, obj: InvolvedObject, type_: str, reason: str, message: str) -> None:
        self._events.event(obj, type_, reason, message, component=self._driver.name)
