"""Attaches and detaches the volumes of a CSI driver as VolumeAttachments ask for it, as upstream's external-attacher.

    attachdetach: VolumeAttachment ─▶ ControllerPublishVolume ─▶ status.attached ─▶ attachdetach, kubelet
                  being deleted    ─▶ ControllerUnpublishVolume ─▶ gone

Finalizers keep the VolumeAttachment and its PersistentVolume until the driver has detached the volume. An annotation of
the VolumeAttachment records the driver's ID of the node, because the node may be gone by then. If the driver has no
attach operation, the controller marks every VolumeAttachment as attached at once.
"""

from collections.abc import Iterable
from typing import Any

from minik8s.api.core_v1 import PERSISTENTVOLUMES, PersistentVolume
from minik8s.api.errors import StatusError, internal
from minik8s.api.meta_v1 import key_of
from minik8s.api.storage_v1 import CSINODES, VOLUMEATTACHMENTS, VolumeAttachment
from minik8s.api.volumes import volume_matching
from minik8s.api.volumes.attachments import attachment_name, has_attachment, is_attachment_name
from minik8s.client.controller import Writes
from minik8s.client.csi_capability import persistent_volume_capability
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.client.csi_secrets import read_secret
from minik8s.client.victims import Victim, catch_up, read_again
from minik8s.control.csi.context import Can, Context, Watch
from minik8s.kit.rpc.status import StatusCode
from minik8s.kit.time.clock import timestamp
from minik8s.wire.csi import csi_pb2 as csi

_NODE_ID = "csi.alpha.kubernetes.io/node-id"


class Attacher:
    """Attaches the volumes of a CSI driver to nodes and detaches them, as VolumeAttachments request.

    Keys are VolumeAttachments, and PersistentVolumes with a slash before their names.
    """

    name = "attacher"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._clock = context.clock
        self._driver = context.config.driver
        self._finalizer = f"external-attacher/{self._driver.name.replace('.', '-')}"
        self._attachments = context.informer(VOLUMEATTACHMENTS)
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._csinodes = context.informer(CSINODES)

    def watches(self) -> Iterable[Watch]:
        return (Watch(VOLUMEATTACHMENTS, self._attachment_keys), Watch(PERSISTENTVOLUMES, _keys_if_terminating))

    def _attachment_keys(self, attachment: VolumeAttachment) -> list[str]:
        is_ours = attachment.spec.attacher == self._driver.name
        return [key_of(attachment), f"/{attachment.spec.source.persistentVolumeName}"] if is_ours else []

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        if key.startswith("/"):
            await self._remove_volume_finalizer(key.removeprefix("/"), writes)
            return None
        attachment = self._attachments.get(key)
        if attachment is None:
            return None
        finalizers = attachment.metadata.finalizers or []
        if attachment.metadata.deletionTimestamp is not None:
            # The driver's call has no precondition, and a successor of the same name may have the volume attached.
            if self._finalizer in finalizers and await read_again(self._client, VOLUMEATTACHMENTS, attachment):
                await self._detach(attachment, writes)
                await Victim.irrevocable(VOLUMEATTACHMENTS, attachment).remove_finalizer(writes, self._finalizer)
        elif not (attachment.status and attachment.status.attached):
            has_to_attach = Can.PUBLISH_UNPUBLISH_VOLUME in self._driver.abilities
            publish_context = await self._attach(attachment, writes) if has_to_attach else {}
            if publish_context is not None:
                status = {"attached": True, "attachmentMetadata": publish_context or None, "attachError": None}
                await self._patch_attachment(attachment, {"status": status}, writes, subresource="status")
        return None

    async def _remove_volume_finalizer(self, name: str, writes: Writes) -> None:
        """Removes the finalizer of a deleted PersistentVolume once it is attached to no node."""
        volume = self._volumes.get(name)
        if volume is None or volume.metadata.deletionTimestamp is None:
            return
        finalizers = volume.metadata.finalizers or []

        async def is_detached() -> bool:
            await catch_up(self._client, self._attachments)
            return not has_attachment(name, self._attachments.items.values())

        if self._finalizer in finalizers and not has_attachment(name, self._attachments.items.values()):
            for victim in await Victim.confirmed(PERSISTENTVOLUMES, [volume], is_detached):
                await victim.remove_finalizer(writes, self._finalizer)

    async def _attach(self, attachment: VolumeAttachment, writes: Writes) -> dict[str, str] | None:
        """Attaches a volume, and returns the publish context for the node plugin.

        Returns None if the finalizers or annotations had to be written first. Raises StatusError.
        """
        try:
            volume = await self._volume_to_attach(attachment)
            node_id = self._node_id(attachment)
            assert volume.spec.csi is not None
            if await self._add_finalizers(attachment, volume, node_id, writes):
                return None
            source = volume.spec.csi
            request = csi.ControllerPublishVolumeRequest(
                volume_id=source.volumeHandle,
                node_id=node_id,
                volume_capability=persistent_volume_capability(
                    volume, is_finer=Can.SINGLE_NODE_MULTI_WRITER in self._driver.abilities
                ),
                readonly=bool(source.readOnly) and Can.PUBLISH_READONLY in self._driver.abilities,
                secrets=await read_secret(self._client, source.controllerPublishSecretRef),
                volume_context=source.volumeAttributes,
            )
            return dict((await self._driver.call(request)).publish_context)
        except (CsiConnectionError, StatusError) as error:
            await self._write_error_status(attachment, "attachError", error, writes)
            raise internal(str(error)) from error

    async def _volume_to_attach(self, attachment: VolumeAttachment) -> PersistentVolume:
        """Reads the PersistentVolume from the server. Raises StatusError if it is gone, or is being deleted.

        The cache cannot decide this: without its PersistentVolume, an attached volume could never be detached.
        """
        cached = self._persistent_volume_of(attachment)
        volume = await read_again(self._client, PERSISTENTVOLUMES, cached)
        if volume is None or volume.metadata.deletionTimestamp:
            raise internal(f'PersistentVolume "{key_of(cached)}" is marked for deletion')
        return volume

    async def _add_finalizers(
        self, attachment: VolumeAttachment, volume: PersistentVolume, node_id: str, writes: Writes
    ) -> bool:
        """Adds the finalizers and the annotation that detaching needs. Returns whether the VolumeAttachment changed."""
        finalizers = volume.metadata.finalizers or []
        if self._finalizer not in finalizers:
            change = volume_matching.patch_with_precondition(
                volume, {"metadata": {"finalizers": [*finalizers, self._finalizer]}}
            )
            await writes.patch(PERSISTENTVOLUMES, key_of(volume), change)
        finalizers = attachment.metadata.finalizers or []
        if self._finalizer in finalizers and volume_matching.get_annotation(attachment, _NODE_ID) == node_id:
            return False
        kept = [name for name in finalizers if name != self._finalizer]
        metadata = {"finalizers": [*kept, self._finalizer], "annotations": {_NODE_ID: node_id}}
        await self._patch_attachment(attachment, {"metadata": metadata}, writes)
        return True

    async def _detach(self, attachment: VolumeAttachment, writes: Writes) -> None:
        """Has the driver detach a volume. Raises StatusError."""
        try:
            volume = self._persistent_volume_of(attachment)
            assert volume.spec.csi is not None
            request = csi.ControllerUnpublishVolumeRequest(
                volume_id=volume.spec.csi.volumeHandle,
                node_id=self._node_id(attachment),
                secrets=await read_secret(self._client, volume.spec.csi.controllerPublishSecretRef),
            )
            await self._driver.call(request)
        except (CsiConnectionError, StatusError) as error:
            await self._write_error_status(attachment, "detachError", error, writes)
            raise internal(str(error)) from error

    async def _write_error_status(
        self, attachment: VolumeAttachment, field: str, error: Exception, writes: Writes
    ) -> None:
        """Writes an error to the status of a VolumeAttachment, if it is not there yet."""
        if isinstance(error, StatusError) and error.reason == "Conflict":
            return  # The object has changed; the next reconcile reads it again.
        old_error = getattr(attachment.status, field) if attachment.status else None
        if old_error is None or old_error.message != str(error):
            new_error: dict[str, Any] = {"message": str(error), "time": timestamp(self._clock)}
            if field == "attachError" and isinstance(error, CsiConnectionError):
                # The kubelet recognizes by this code that the node's volume limit is reached.
                new_error["errorCode"] = StatusCode[error.code].value
            status = {"attached": bool(attachment.status and attachment.status.attached), field: new_error}
            await self._patch_attachment(attachment, {"status": status}, writes, subresource="status")

    async def _patch_attachment(
        self, attachment: VolumeAttachment, change: dict[str, Any], writes: Writes, *, subresource: str = ""
    ) -> None:
        await writes.patch(
            VOLUMEATTACHMENTS,
            key_of(attachment),
            volume_matching.patch_with_precondition(attachment, change),
            subresource=subresource,
        )

    def _persistent_volume_of(self, attachment: VolumeAttachment) -> PersistentVolume:
        """Returns the PersistentVolume of a VolumeAttachment. Raises StatusError if there is none of a CSI driver."""
        name = attachment.spec.source.persistentVolumeName or ""
        volume = self._volumes.get(name)
        if volume is None or volume.spec.csi is None:
            raise internal(f'persistentvolume "{name}" not found, or not a CSI volume')
        expected = attachment_name(volume.spec.csi.driver, volume.spec.csi.volumeHandle, attachment.spec.nodeName)
        if is_attachment_name(key_of(attachment)) and key_of(attachment) != expected:
            raise internal(f'persistentvolume "{name}" was replaced by one with another driver or volumeHandle')
        return volume

    def _node_id(self, attachment: VolumeAttachment) -> str:
        """Returns the driver's ID of the node, from its CSINode or the recorded annotation. Raises StatusError."""
        csinode = self._csinodes.get(attachment.spec.nodeName)
        drivers = csinode.spec.drivers if csinode else ()
        registered_id = next((driver.nodeID for driver in drivers if driver.name == self._driver.name), "")
        if node_id := registered_id or volume_matching.get_annotation(attachment, _NODE_ID):
            return node_id
        raise internal(f"CSINode {attachment.spec.nodeName} does not contain driver {self._driver.name}")


def _keys_if_terminating(volume: PersistentVolume) -> list[str]:
    return [f"/{key_of(volume)}"] if volume.metadata.deletionTimestamp else []
