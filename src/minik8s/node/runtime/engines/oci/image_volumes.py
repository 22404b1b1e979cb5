"""Mounts images as read-only volumes of a container (volume type `image`), with an overlay of the layers of each.

Both engines mount them when they create the container, so that errors are reported then.
"""

import os
from collections.abc import Callable, Sequence
from pathlib import Path

from minik8s.node.runtime.engines.oci import overlay
from minik8s.node.runtime.errors import CriCallError, operation_failed
from minik8s.node.runtime.images.image import Image
from minik8s.wire.cri.api_pb2 import Mount

FAILURE_REASON = "ImageVolumeMountFailed"
"""The prefix of error messages that the kubelet expects for image volumes."""


def mount(home: Path, mounts: Sequence[Mount], hold: Callable[[str, int], Image]) -> list[Mount]:
    """Mounts the images in `mounts`, and returns all mounts with their host paths.

    `hold` finds an image and keeps it. Raises CriCallError. Call `unmount` after a failure, too.
    """
    result = []
    for number, requested in enumerate(mounts):
        if not requested.image.image:
            result.append(requested)
            continue
        directory = home / "volumes" / str(number)
        try:
            overlay.create_directories(directory, hold(requested.image.image, number).layers)
            overlay.mount(directory, is_readonly=True)
        except (OSError, CriCallError) as error:
            raise operation_failed(
                f'{FAILURE_REASON}: cannot mount the image "{requested.image.image}": {error}'
            ) from error
        volume = Mount()
        volume.CopyFrom(requested)
        volume.host_path = str(_resolve_image_sub_path(directory / "rootfs", requested))
        volume.readonly = True
        result.append(volume)
    return result


def unmount(home: Path) -> None:
    """Unmounts the image volumes of a container, if there are any. Raises OSError."""
    for directory in (home / "volumes").glob("*"):
        overlay.unmount(directory)


def _resolve_image_sub_path(root: Path, image_mount: Mount) -> Path:
    """Returns the requested subdirectory of an image. Links cannot lead out of the image."""
    path = Path(os.path.realpath(root / image_mount.image_sub_path.lstrip("/")))
    if path.exists() and path.is_relative_to(root.resolve()):
        return path
    raise operation_failed(
        f'{FAILURE_REASON}: the image "{image_mount.image.image}" has no path "{image_mount.image_sub_path}"'
    )
