"""The names of attached CSI volumes and of their VolumeAttachments, and whether a volume must be attached. Pure.

Rules and names are upstream's; controllers and kubelets must agree on them.
"""

import re
from collections.abc import Iterable
from hashlib import sha256

from minik8s.api.storage_v1 import CSIDriver, VolumeAttachment


def unique_volume_name(driver: str, handle: str) -> str:
    """The name of a volume in a Node's lists `volumesInUse` and `volumesAttached`.

    `handle` is the driver's volume ID.
    """
    return f"kubernetes.io/csi/{driver}^{handle}"


def attachment_name(driver: str, handle: str, node: str) -> str:
    """The name of the VolumeAttachment that attaches a volume to a node."""
    return f"csi-{sha256(f'{handle}{driver}{node}'.encode()).hexdigest()}"


def attachment_name_of(volume_name: str, node: str) -> str:
    """As `attachment_name`, for a name that `unique_volume_name` has returned."""
    driver, _, handle = volume_name.removeprefix("kubernetes.io/csi/").partition("^")
    return attachment_name(driver, handle, node)


def is_attachment_name(name: str) -> bool:
    """Whether a name has the form that `attachment_name` returns."""
    return re.fullmatch(r"csi-[0-9a-f]{64}", name) is not None


def has_attachment(volume: str, attachments: Iterable[VolumeAttachment]) -> bool:
    """Whether one of some VolumeAttachments is for the PersistentVolume with this name."""
    return any(attachment.spec.source.persistentVolumeName == volume for attachment in attachments)


def must_be_attached(about: CSIDriver | None) -> bool:
    """Whether volumes of a CSI driver must be attached before they are mounted.

    None: the driver has no CSIDriver object.
    """
    return about is None or about.spec.attachRequired is not False
