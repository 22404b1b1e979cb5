"""The custom resources of snapshot.storage.k8s.io/v1, with the fields that minik8s reads."""

from typing import Any

import msgspec

from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import NamespacedMeta, StoredMeta

GROUP = "snapshot.storage.k8s.io"


class SnapshotSource(msgspec.Struct):
    """The source of a VolumeSnapshot: a claim, or an existing VolumeSnapshotContent."""

    persistentVolumeClaimName: str = ""
    volumeSnapshotContentName: str = ""


class SnapshotSpec(msgspec.Struct):
    """The spec of a VolumeSnapshot: its source and VolumeSnapshotClass."""

    source: SnapshotSource
    volumeSnapshotClassName: str = ""


class SnapshotFailure(msgspec.Struct):
    """The last error of a VolumeSnapshot or VolumeSnapshotContent."""

    message: str = ""
    time: str = ""


class SnapshotStatus(msgspec.Struct):
    """The status of a VolumeSnapshot: its content, and whether it is ready."""

    boundVolumeSnapshotContentName: str = ""
    readyToUse: bool = False
    restoreSize: str = "0"
    error: SnapshotFailure | None = None


class VolumeSnapshot(msgspec.Struct):
    """A user's request for a snapshot of a volume."""

    metadata: NamespacedMeta
    spec: SnapshotSpec
    status: SnapshotStatus | None = None
    apiVersion: str = f"{GROUP}/v1"
    kind: str = "VolumeSnapshot"


class ContentSource(msgspec.Struct):
    """The source of a VolumeSnapshotContent: the driver's ID of a volume, or of an existing snapshot."""

    volumeHandle: str = ""
    snapshotHandle: str = ""


class SnapshotReference(msgspec.Struct):
    """A reference from a VolumeSnapshotContent to its VolumeSnapshot."""

    namespace: str = ""
    name: str = ""
    uid: str = ""


class ContentSpec(msgspec.Struct):
    """The spec of a VolumeSnapshotContent: its driver, source and VolumeSnapshot."""

    driver: str
    deletionPolicy: str
    source: ContentSource
    volumeSnapshotRef: SnapshotReference
    volumeSnapshotClassName: str = ""
    sourceVolumeMode: str = ""  # "": unknown


class ContentStatus(msgspec.Struct):
    """The status of a VolumeSnapshotContent: the driver's ID and size of the snapshot."""

    snapshotHandle: str = ""
    readyToUse: bool = False
    restoreSize: int = 0
    creationTime: int = 0  # in nanoseconds
    error: SnapshotFailure | None = None


class VolumeSnapshotContent(msgspec.Struct):
    """A snapshot in the storage system, as a cluster-wide object."""

    metadata: StoredMeta
    spec: ContentSpec
    status: ContentStatus | None = None
    apiVersion: str = f"{GROUP}/v1"
    kind: str = "VolumeSnapshotContent"


class VolumeSnapshotClass(msgspec.Struct):
    """The driver, deletion policy and parameters of new snapshots."""

    metadata: StoredMeta
    driver: str
    deletionPolicy: str
    parameters: dict[str, str] = {}


VOLUMESNAPSHOTS = Kind(VolumeSnapshot, GROUP, "v1", "volumesnapshots")
VOLUMESNAPSHOTCONTENTS = Kind(VolumeSnapshotContent, GROUP, "v1", "volumesnapshotcontents", namespaced=False)
VOLUMESNAPSHOTCLASSES = Kind(VolumeSnapshotClass, GROUP, "v1", "volumesnapshotclasses", namespaced=False)
KINDS: tuple[Kind[Any], ...] = (VOLUMESNAPSHOTS, VOLUMESNAPSHOTCONTENTS, VOLUMESNAPSHOTCLASSES)


def content_name(snapshot: VolumeSnapshot) -> str:
    """Returns the name of the VolumeSnapshotContent of a snapshot, which may not exist yet."""
    return snapshot.spec.source.volumeSnapshotContentName or f"snapcontent-{snapshot.metadata.uid}"


def is_bound(snapshot: VolumeSnapshot, content: VolumeSnapshotContent) -> bool:
    """Whether a content belongs to this snapshot, or is reserved for a snapshot of this name.

    Only the content's reference counts: any user who may create snapshots can name any content in them.
    """
    meta = snapshot.metadata
    reference = content.spec.volumeSnapshotRef
    return (reference.namespace, reference.name) == (meta.namespace, meta.name) and reference.uid in ("", meta.uid)
