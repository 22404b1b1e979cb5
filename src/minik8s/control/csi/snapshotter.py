"""Creates and deletes snapshots of a CSI driver's volumes, once the cluster has the kinds of snapshot.storage.k8s.io.

    VolumeSnapshot ─▶ VolumeSnapshotContent ─▶ CreateSnapshot ─▶ the content's status ─▶ the snapshot's
    deleted        ─▶ content deleted ─▶ DeleteSnapshot ─▶ both gone; with the policy Retain, the content stays

Does the work of upstream's snapshot-controller for one driver; `snapshot_contents` calls the driver. A finalizer keeps
the claim until its snapshot is ready.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PersistentVolume, PersistentVolumeClaim
from minik8s.api.errors import internal
from minik8s.api.meta_v1 import key_of
from minik8s.api.syntax import quantity
from minik8s.api.volumes import volume_matching
from minik8s.client.controller import Writes
from minik8s.client.events import NORMAL, WARNING
from minik8s.client.informer import Informer
from minik8s.client.unstructured import metadata_kind
from minik8s.client.victims import Victim, catch_up, read_again, read_live
from minik8s.control.csi import storage_class_parameters
from minik8s.control.csi.context import Can, Context, Watch
from minik8s.control.csi.snapshot_contents import (
    CONTENT_FINALIZER,
    SECRET_ANNOTATION,
    SnapshotContentSync,
    add_finalizer,
    failure_reason,
    patch_object,
)
from minik8s.control.csi.snapshot_kinds import (
    KINDS,
    VOLUMESNAPSHOTCLASSES,
    VOLUMESNAPSHOTCONTENTS,
    VOLUMESNAPSHOTS,
    ContentStatus,
    SnapshotStatus,
    VolumeSnapshot,
    VolumeSnapshotClass,
    VolumeSnapshotContent,
    content_name,
    is_bound,
)
from minik8s.control.csi.source_protection import SNAPSHOT_SOURCE, is_protected, protect_source, release_source
from minik8s.kit.time.clock import rfc3339

SNAPSHOT_FINALIZER = "snapshot.storage.kubernetes.io/volumesnapshot-bound-protection"
_DEFAULT_CLASS = "snapshot.storage.kubernetes.io/is-default-class"
_DEFINITIONS = metadata_kind(CUSTOMRESOURCEDEFINITIONS)
_DEFINITION_NAMES = {f"{kind.plural}.{kind.group}" for kind in KINDS}
_BY_SOURCE = "being taken of"
_DEFINITIONS_KEY = "kinds"  # the key that checks whether the snapshot kinds are defined
_CLAIM_KEY_PREFIX = "/"


class Snapshotter:
    """Creates, binds and deletes the driver's snapshots.

    Keys are VolumeSnapshots (`NAMESPACE/NAME`), VolumeSnapshotContents (`NAME`), and claims (`/NAMESPACE/NAME`).
    """

    name = "snapshotter"

    def __init__(self, context: Context) -> None:
        self._context = context
        self._client = context.client
        self._events = context.events
        self._driver = context.config.driver
        self._definitions = context.informer(_DEFINITIONS)
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._snapshots: Informer[VolumeSnapshot] | None = None
        self._contents: Informer[VolumeSnapshotContent] | None = None
        self._classes: Informer[VolumeSnapshotClass] | None = None

    def watches(self) -> Iterable[Watch]:
        if Can.CREATE_DELETE_SNAPSHOT not in self._driver.abilities:
            return ()
        return (
            Watch(
                _DEFINITIONS, lambda definition: [_DEFINITIONS_KEY] if key_of(definition) in _DEFINITION_NAMES else []
            ),
            Watch(PERSISTENTVOLUMECLAIMS, _keys_of_claim),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        if self._contents is None or self._snapshots is None:
            if not self._definitions.items.keys() >= _DEFINITION_NAMES:
                return None
            # The kinds can only be watched once they are defined.
            follow = self._context.follow
            self._classes = follow(self.name, Watch(VOLUMESNAPSHOTCLASSES, lambda _: []))
            self._contents = follow(self.name, Watch(VOLUMESNAPSHOTCONTENTS, _keys_of_content))
            self._snapshots = follow(self.name, Watch(VOLUMESNAPSHOTS, _keys_of_snapshot))
            self._snapshots.add_index(_BY_SOURCE, _needed_source)

        if key.startswith(_CLAIM_KEY_PREFIX):
            await self._sync_source(key.removeprefix(_CLAIM_KEY_PREFIX), self._snapshots, writes)
            return None
        if "/" not in key:
            content = self._contents.get(key)
            if content is None or content.spec.driver != self._driver.name:
                return None
            assert self._classes is not None
            return await SnapshotContentSync(self._context, self._classes, component=self.name).sync(content, writes)
        if snapshot := self._snapshots.get(key):
            await self._sync_snapshot(snapshot, self._contents.items, writes)
        return None

    async def _sync_snapshot(
        self, snapshot: VolumeSnapshot, contents: Mapping[str, VolumeSnapshotContent], writes: Writes
    ) -> None:
        """Creates or finds the content of a snapshot, and copies its state to the snapshot's status."""
        name = content_name(snapshot)
        if snapshot.metadata.deletionTimestamp is not None:
            if SNAPSHOT_FINALIZER in (snapshot.metadata.finalizers or ()):
                await self._finalize_snapshot(snapshot, name, writes)
        elif content := contents.get(name):
            if content.spec.driver == self._driver.name:
                await self._bind_to_content(snapshot, content, writes)
        elif snapshot.status and snapshot.status.boundVolumeSnapshotContentName:
            # Do not create another content: it would have the volume's present data.
            self._emit_warning(snapshot, "SnapshotContentMissing", "VolumeSnapshotContent is missing")
        elif document := self._content_document(snapshot, name):
            # Add the finalizer first: without it, deleting the snapshot would leave its content behind.
            if await add_finalizer(VOLUMESNAPSHOTS, snapshot, SNAPSHOT_FINALIZER, writes):
                return
            await self._protect_source(snapshot, writes)
            await writes.create(VOLUMESNAPSHOTCONTENTS, document)

    async def _protect_source(self, snapshot: VolumeSnapshot, writes: Writes) -> None:
        """Keeps the claim of a new snapshot from vanishing. Raises StatusError if it is being deleted already."""
        claim = self._claims.items[_source_key(snapshot)]
        if claim.metadata.deletionTimestamp and not is_protected(claim, SNAPSHOT_SOURCE):
            self._emit_warning(snapshot, "ErrorPVCFinalizer", f"The source claim {key_of(claim)} is being deleted")
        await protect_source(claim, SNAPSHOT_SOURCE, writes)

    async def _sync_source(self, key: str, snapshots: Informer[VolumeSnapshot], writes: Writes) -> None:
        """Lets a claim have its finalizer exactly while a snapshot of it is being taken."""

        async def is_unused() -> bool:
            await catch_up(self._client, snapshots)
            return not snapshots.by_index(_BY_SOURCE, key)

        claim = self._claims.get(key)
        in_progress = snapshots.by_index(_BY_SOURCE, key)
        if claim is None:
            return
        if not in_progress and is_protected(claim, SNAPSHOT_SOURCE):
            await release_source(claim, SNAPSHOT_SOURCE, is_unused, writes)
        has_begun = any(SNAPSHOT_FINALIZER in (snapshot.metadata.finalizers or ()) for snapshot in in_progress)
        # Its release may have crossed with the next snapshot.
        if has_begun and not claim.metadata.deletionTimestamp and not is_protected(claim, SNAPSHOT_SOURCE):
            await protect_source(claim, SNAPSHOT_SOURCE, writes)

    async def _bind_to_content(self, snapshot: VolumeSnapshot, content: VolumeSnapshotContent, writes: Writes) -> None:
        """Binds a snapshot and its content by references in both."""
        if not is_bound(snapshot, content):
            message = "VolumeSnapshotContent is not bound to the VolumeSnapshot correctly"
            self._emit_warning(snapshot, "SnapshotMisbound", message)
        elif not content.spec.volumeSnapshotRef.uid:
            # The UID keeps a later snapshot of the same name from using the content.
            change = {"spec": {"volumeSnapshotRef": {"uid": snapshot.metadata.uid}}}
            await patch_object(writes, VOLUMESNAPSHOTCONTENTS, content, change)
        elif not await add_finalizer(VOLUMESNAPSHOTS, snapshot, SNAPSHOT_FINALIZER, writes):
            await self._update_snapshot(snapshot, content, writes)

    async def _finalize_snapshot(self, snapshot: VolumeSnapshot, name: str, writes: Writes) -> None:
        """Deletes a snapshot's content if its policy is Delete, and then removes the finalizers of the snapshot.

        Raises StatusError while a claim is being created from the snapshot: its volume could never be provisioned.
        """
        content = await read_live(self._client, VOLUMESNAPSHOTCONTENTS, name)  # The cache may not have it yet.

        async def is_unneeded() -> bool:
            await catch_up(self._client, self._claims)
            if any(_is_restoring_from(claim, snapshot) for claim in self._claims.items.values()):
                self._emit_warning(snapshot, "SnapshotDeletePending", "Snapshot is being used to restore a PVC")
                raise internal(f"snapshot {key_of(snapshot)} is being used to restore a PVC")
            # A content that is reserved by name may be meant for the snapshot's successor.
            return await read_again(self._client, VOLUMESNAPSHOTS, snapshot) is not None

        if not (content and is_bound(snapshot, content) and content.spec.deletionPolicy == "Delete"):
            for victim in await Victim.confirmed(VOLUMESNAPSHOTS, [snapshot], is_unneeded):
                await victim.remove_finalizer(writes, SNAPSHOT_FINALIZER)
        elif content.metadata.deletionTimestamp is None:  # When it is gone, the snapshot is reconciled again.
            for unneeded in await Victim.confirmed(VOLUMESNAPSHOTCONTENTS, [content], is_unneeded):
                await unneeded.delete(writes)

    def _content_document(self, snapshot: VolumeSnapshot, name: str) -> dict[str, Any] | None:
        """Returns the content to create for a snapshot; None if it is another driver's, or its class is invalid.

        Raises StatusError, so that the snapshot is tried again, while its claim is not bound or its class is missing:
        both may exist already, and only be missing in this controller's caches.
        """
        meta = snapshot.metadata
        claim = self._claims.get(_source_key(snapshot))
        volume = self._volumes.get((claim and claim.spec.volumeName) or "")
        if claim is None or volume is None or not volume_matching.is_bound(claim):
            raise internal(f"snapshot {key_of(snapshot)} has no bound claim yet")
        if not self._belongs_to_driver(volume):
            return None
        assert volume.spec.csi is not None
        snapshot_class = self._snapshot_class(snapshot.spec.volumeSnapshotClassName)
        if snapshot_class is None:
            message = "Failed to set default snapshot class with error cannot find default snapshot class"
            self._emit_warning(snapshot, "SetDefaultSnapshotClassFailed", message)
            raise internal(message)
        namespace_values = {"volumesnapshotcontent.name": name, "volumesnapshot.namespace": meta.namespace or ""}
        try:
            secret = storage_class_parameters.secret_reference(
                snapshot_class.parameters, "snapshotter-secret", namespace_values, {"volumesnapshot.name": meta.name}
            )
        except storage_class_parameters.ParameterError as error:
            message = f"Failed to create snapshot content with error {error}"
            self._emit_warning(snapshot, "SnapshotContentCreationFailed", message)
            return None
        annotations = (
            {f"{SECRET_ANNOTATION}name": secret.name, f"{SECRET_ANNOTATION}namespace": secret.namespace}
            if secret
            else None
        )
        reference = {"apiVersion": snapshot.apiVersion, "kind": snapshot.kind, "uid": meta.uid}
        return {
            "metadata": {"name": name, "finalizers": [CONTENT_FINALIZER], "annotations": annotations},
            "spec": {
                "driver": self._driver.name,
                "deletionPolicy": snapshot_class.deletionPolicy,
                "volumeSnapshotClassName": snapshot_class.metadata.name,
                "sourceVolumeMode": volume.spec.volumeMode or "Filesystem",
                "source": {"volumeHandle": volume.spec.csi.volumeHandle},
                "volumeSnapshotRef": reference | {"namespace": meta.namespace, "name": meta.name},
            },
        }

    async def _update_snapshot(self, snapshot: VolumeSnapshot, content: VolumeSnapshotContent, writes: Writes) -> None:
        content_status = content.status or ContentStatus()
        old = snapshot.status or SnapshotStatus()
        failure = content_status.error
        has_result = content_status.snapshotHandle or failure
        is_current = (old.readyToUse, old.error) == (content_status.readyToUse, failure)
        if not has_result or (old.boundVolumeSnapshotContentName and is_current):
            return

        status: dict[str, Any] = {
            "boundVolumeSnapshotContentName": content.metadata.name,
            "readyToUse": content_status.readyToUse,
            "error": msgspec.structs.asdict(failure) if failure else None,
        }
        if content_status.restoreSize or content_status.readyToUse:
            status["restoreSize"] = quantity.format_quantity(content_status.restoreSize, "binary")
        if content_status.creationTime:
            status["creationTime"] = rfc3339(content_status.creationTime / 1e9)
        await patch_object(writes, VOLUMESNAPSHOTS, snapshot, {"status": status}, subresource="status")
        if content_status.readyToUse:
            message = f"Snapshot {key_of(snapshot)} is ready to use."
            self._events.event(snapshot, NORMAL, "SnapshotReady", message, component=self.name)
        elif failure:
            self._emit_warning(snapshot, failure_reason(content), failure.message)

    def _snapshot_class(self, name: str) -> VolumeSnapshotClass | None:
        """Returns a VolumeSnapshotClass by name, or the driver's default; None if it is of another driver."""
        classes = self._classes.items if self._classes else {}
        for snapshot_class in classes.values():
            is_default = volume_matching.get_annotation(snapshot_class, _DEFAULT_CLASS) == "true"
            is_wanted = snapshot_class.metadata.name == name if name else is_default
            if is_wanted and snapshot_class.driver == self._driver.name:
                return snapshot_class
        return None

    def _emit_warning(self, snapshot: VolumeSnapshot, reason: str, message: str) -> None:
        self._events.event(snapshot, WARNING, reason, message, component=self.name)

    def _belongs_to_driver(self, volume: PersistentVolume) -> bool:
        source = volume.spec.csi
        return source is not None and source.driver == self._driver.name


def _is_restoring_from(claim: PersistentVolumeClaim, snapshot: VolumeSnapshot) -> bool:
    """Whether a claim waits for a volume that is created from the snapshot."""
    source = claim.spec.dataSource
    is_named = source is not None and (source.kind, source.name) == (snapshot.kind, snapshot.metadata.name)
    is_waiting = not claim.spec.volumeName and claim.metadata.deletionTimestamp is None
    return is_named and is_waiting and claim.metadata.namespace == snapshot.metadata.namespace


def _source_key(snapshot: VolumeSnapshot) -> str:
    return f"{snapshot.metadata.namespace}/{snapshot.spec.source.persistentVolumeClaimName}"


def _needed_source(snapshot: VolumeSnapshot) -> list[str]:
    """Returns the key of a snapshot's claim, until the snapshot is ready."""
    is_ready = snapshot.status is not None and snapshot.status.readyToUse
    return [_source_key(snapshot)] if snapshot.spec.source.persistentVolumeClaimName and not is_ready else []


def _keys_of_claim(claim: PersistentVolumeClaim) -> list[str]:
    return [_CLAIM_KEY_PREFIX + key_of(claim)] if is_protected(claim, SNAPSHOT_SOURCE) else []


def _keys_of_snapshot(snapshot: VolumeSnapshot) -> list[str]:
    claim_keys = [_CLAIM_KEY_PREFIX + key for key in _needed_source(snapshot)]
    return [key_of(snapshot), content_name(snapshot), *claim_keys]


def _keys_of_content(content: VolumeSnapshotContent) -> list[str]:
    reference = content.spec.volumeSnapshotRef
    return [key_of(content), f"{reference.namespace}/{reference.name}"]
