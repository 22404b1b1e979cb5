"""The driver's side of snapshots: creates and deletes the snapshot behind each VolumeSnapshotContent.

As upstream's csi-snapshotter. `snapshotter` creates the contents, and copies their status to the VolumeSnapshots.
"""

from typing import Any

from minik8s.api.errors import StatusError, internal
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectWithMetadata
from minik8s.api.volumes import volume_matching
from minik8s.client.controller import Writes
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.client.csi_secrets import read_secret
from minik8s.client.events import WARNING
from minik8s.client.informer import Informer
from minik8s.client.victims import Victim, read_again, read_live
from minik8s.control.csi import storage_class_parameters
from minik8s.control.csi.context import Can, Context
from minik8s.control.csi.snapshot_kinds import (
    VOLUMESNAPSHOTCONTENTS,
    VOLUMESNAPSHOTS,
    VolumeSnapshotClass,
    VolumeSnapshotContent,
)
from minik8s.kit.time.clock import rfc3339
from minik8s.wire.csi import csi_pb2 as csi

CONTENT_FINALIZER = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"
# The start of two annotations. Despite their name, the Secret is also used to create the snapshot.
SECRET_ANNOTATION = "snapshot.storage.kubernetes.io/deletion-secret-"  # noqa: S105
_LOOK_AGAIN_S = 2.0  # interval between checks whether the driver has finished a snapshot
_ERROR_KEPT_S = 30.0  # before another error replaces the one in a status
_NS_PER_S = 10**9


class SnapshotContentSync:
    """Makes the driver's snapshots match their VolumeSnapshotContents. `component` is the source of its events."""

    def __init__(self, context: Context, classes: Informer[VolumeSnapshotClass], *, component: str) -> None:
        self._client = context.client
        self._clock = context.clock
        self._events = context.events
        self._driver = context.config.driver
        self._classes = classes
        self._component = component

    async def sync(self, content: VolumeSnapshotContent, writes: Writes) -> float | None:
        """Has the driver create or delete the snapshot of a content. Raises StatusError."""
        if content.metadata.deletionTimestamp is not None:
            await self._sync_deleted_content(content, writes)
            return None
        if await add_finalizer(VOLUMESNAPSHOTCONTENTS, content, CONTENT_FINALIZER, writes):
            return None
        if content.status and content.status.readyToUse:
            return None

        try:
            if content.spec.source.snapshotHandle:
                snapshot = await self._find_snapshot(content)
            else:
                snapshot = await self._create_snapshot(content)
        except (CsiConnectionError, StatusError) as error:
            await self._report_failure(content, error, writes)
            raise internal(str(error)) from error

        created_at_ns = snapshot.creation_time.seconds * _NS_PER_S + snapshot.creation_time.nanos
        new_status = {
            "snapshotHandle": snapshot.snapshot_id,
            "readyToUse": snapshot.ready_to_use,
            "restoreSize": snapshot.size_bytes,
            "creationTime": created_at_ns or int(self._clock.now_s()) * _NS_PER_S,
            "error": None,
        }
        await patch_object(writes, VOLUMESNAPSHOTCONTENTS, content, {"status": new_status}, subresource="status")
        return None if snapshot.ready_to_use else _LOOK_AGAIN_S

    async def _sync_deleted_content(self, content: VolumeSnapshotContent, writes: Writes) -> None:
        """Finalizes a content once its VolumeSnapshot no longer needs it. Raises StatusError."""
        if CONTENT_FINALIZER not in (content.metadata.finalizers or ()) or await self._has_living_volume_snapshot(
            content
        ):
            return
        try:
            await self._finalize_content(content, writes)
        except CsiConnectionError as error:
            self._emit_warning(content, "SnapshotDeleteError", f"Failed to delete snapshot: {error}")
            raise internal(str(error)) from error

    async def _find_snapshot(self, content: VolumeSnapshotContent) -> csi.Snapshot:
        """Returns the existing snapshot that a content names. Raises CsiConnectionError, StatusError.

        As upstream, it counts as ready if the driver cannot list snapshots.
        """
        handle = content.spec.source.snapshotHandle
        if Can.LIST_SNAPSHOTS not in self._driver.abilities:
            return csi.Snapshot(snapshot_id=handle, ready_to_use=True)
        snapshot_class = self._classes.get(content.spec.volumeSnapshotClassName)
        reference = content.spec.volumeSnapshotRef
        namespace_values = {
            "volumesnapshotcontent.name": content.metadata.name,
            "volumesnapshot.namespace": reference.namespace,
        }
        try:
            secret = storage_class_parameters.secret_reference(
                snapshot_class.parameters if snapshot_class else {},
                "snapshotter-list-secret",
                namespace_values,
                {"volumesnapshot.name": reference.name},
            )
        except storage_class_parameters.ParameterError as error:
            raise internal(str(error)) from error
        request = csi.ListSnapshotsRequest(snapshot_id=handle, secrets=await read_secret(self._client, secret))
        for entry in (await self._driver.call(request)).entries:
            if entry.snapshot.snapshot_id == handle:
                snapshot: csi.Snapshot = entry.snapshot
                return snapshot
        raise CsiConnectionError("NOT_FOUND", f"can not find snapshot for snapshotID {handle}")

    async def _report_failure(self, content: VolumeSnapshotContent, error: Exception, writes: Writes) -> None:
        """Writes an error to the status of a content, from where it reaches the snapshot."""
        operation = "check and update snapshot content" if content.spec.source.snapshotHandle else "create snapshot"
        message = f"Failed to {operation}: {error}"
        self._emit_warning(content, failure_reason(content), message)
        # Each write wakes this controller at once, so a message that changes each time is not written each time.
        old = content.status.error if content.status else None
        now_s = self._clock.now_s()
        if old is None or (old.message != message and old.time < rfc3339(now_s - _ERROR_KEPT_S)):
            status = {"readyToUse": False, "error": {"message": message, "time": rfc3339(now_s)}}
            await patch_object(writes, VOLUMESNAPSHOTCONTENTS, content, {"status": status}, subresource="status")

    async def _finalize_content(self, cached: VolumeSnapshotContent, writes: Writes) -> None:
        """Deletes a snapshot if its policy says so, and lets the content go. Raises CsiConnectionError."""
        content = await read_again(self._client, VOLUMESNAPSHOTCONTENTS, cached)  # The policy may have changed.
        if content is None or CONTENT_FINALIZER not in (content.metadata.finalizers or ()):
            return
        if content.spec.deletionPolicy == "Delete" and (handle := await self._snapshot_handle(content)):
            secrets = await self._read_secrets(content)
            await self._driver.call(csi.DeleteSnapshotRequest(snapshot_id=handle, secrets=secrets))
        await Victim.unchanged(VOLUMESNAPSHOTCONTENTS, content).remove_finalizer(writes, CONTENT_FINALIZER)

    async def _has_living_volume_snapshot(self, content: VolumeSnapshotContent) -> bool:
        """Whether a deleted content must stay because its VolumeSnapshot exists and is not being deleted."""
        reference = content.spec.volumeSnapshotRef
        snapshot = await read_live(self._client, VOLUMESNAPSHOTS, reference.name, namespace=reference.namespace)
        return (
            snapshot is not None
            and snapshot.metadata.uid == reference.uid
            and snapshot.metadata.deletionTimestamp is None
        )

    async def _snapshot_handle(self, content: VolumeSnapshotContent) -> str:
        """Returns the driver's ID of a snapshot; "" if the driver has none. Raises CsiConnectionError."""
        handle = (content.status and content.status.snapshotHandle) or content.spec.source.snapshotHandle
        if handle:
            return handle
        try:  # A snapshot may exist whose ID was never recorded. Repeating the request returns the same snapshot.
            snapshot = await self._create_snapshot(content)
        except CsiConnectionError as error:
            if not error.is_final and error.code != "RESOURCE_EXHAUSTED":  # Without room, the driver has made none.
                raise
            return ""
        return snapshot.snapshot_id

    async def _read_secrets(self, content: VolumeSnapshotContent) -> dict[str, str]:
        """Returns the content of the Secret for the driver's calls. Raises StatusError."""
        return await read_secret(
            self._client, storage_class_parameters.secret_from_annotations(content, SECRET_ANNOTATION)
        )

    async def _create_snapshot(self, content: VolumeSnapshotContent) -> csi.Snapshot:
        snapshot_class = self._classes.get(content.spec.volumeSnapshotClassName)
        request = csi.CreateSnapshotRequest(
            # As upstream. A repeated request with this name returns the same snapshot.
            name=f"snapshot-{content.spec.volumeSnapshotRef.uid}",
            source_volume_id=content.spec.source.volumeHandle,
            parameters=storage_class_parameters.driver_parameters(snapshot_class.parameters) if snapshot_class else {},
            secrets=await self._read_secrets(content),
        )
        snapshot: csi.Snapshot = (await self._driver.call(request)).snapshot
        return snapshot

    def _emit_warning(self, content: VolumeSnapshotContent, reason: str, message: str) -> None:
        self._events.event(content, WARNING, reason, message, component=self._component)


def failure_reason(content: VolumeSnapshotContent) -> str:
    """Returns the reason of the event for an error in a content's status."""
    return "SnapshotContentCheckandUpdateFailed" if content.spec.source.snapshotHandle else "SnapshotCreationFailed"


async def add_finalizer(kind: Kind[Any], obj: ObjectWithMetadata, finalizer: str, writes: Writes) -> bool:
    """Adds a finalizer to an object. Returns False if it has the finalizer already."""
    finalizers = obj.metadata.finalizers or []
    if finalizer in finalizers:
        return False
    await patch_object(writes, kind, obj, {"metadata": {"finalizers": [*finalizers, finalizer]}})
    return True


async def patch_object(
    writes: Writes, kind: Any, obj: ObjectWithMetadata, change: dict[str, Any], *, subresource: str = ""
) -> None:
    """Patches a snapshot or content. Raises StatusError Conflict if it has changed since it was read."""
    meta = obj.metadata
    await writes.patch(
        kind,
        meta.name,
        volume_matching.patch_with_precondition(obj, change),
        namespace=meta.namespace or "",
        subresource=subresource,
    )
