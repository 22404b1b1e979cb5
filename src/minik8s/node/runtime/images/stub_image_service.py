"""An ImageService for engines without images: every image exists as soon as it is requested.

The kubelet pulls an image before it creates a container, as CRI requires. Here it gets an ID derived from the name.
Only registries in the domain `invalid` fail, which RFC 2606 reserves: nothing can be pulled from them on any cluster.
"""

import hashlib
from pathlib import Path

from minik8s.kit.data.bounded_cache import BoundedCache
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.errors import invalid_argument, operation_failed
from minik8s.node.runtime.id_prefixes import expand_prefix
from minik8s.node.runtime.images.reference import parse_id_prefix
from minik8s.wire.cri import api_pb2 as cri

NOBODY = 65534
IMAGES_MAX = 1000  # the names that ListImages returns; the oldest is removed first


class StubImageService:
    """The CRI ImageService of an engine that runs no images. It only records their names.

    It reports that they use nothing of the file system of `root`: upstream's kubelet needs one for its statistics.
    """

    def __init__(self, root: Path, clock: Clock) -> None:
        self._root = root
        self._clock = clock
        self._names: BoundedCache[str, None] = BoundedCache(IMAGES_MAX)  # used as a set

    def pull_image(self, request: cri.PullImageRequest) -> cri.PullImageResponse:
        name = request.image.image
        if not name:
            raise invalid_argument("image name is empty")
        first_part, has_path, _ = name.partition("/")  # as in "registry.invalid:5000/app"
        host, _, _port = first_part.partition(":")
        if has_path and host.endswith(".invalid"):
            raise operation_failed(f'failed to resolve reference "{name}": lookup {host}: no such host')
        self._names.put(name, None)
        return cri.PullImageResponse(image_ref=image_id(name))

    def image_status(self, request: cri.ImageStatusRequest) -> cri.ImageStatusResponse:
        name = request.image.image
        if name not in self._names:
            name = self._name_by_id_prefix(name)
        return cri.ImageStatusResponse(image=_cri_image(name) if name else None)

    def list_images(self, request: cri.ListImagesRequest) -> cri.ListImagesResponse:
        image_name = request.filter.image.image
        return cri.ListImagesResponse(images=[_cri_image(name) for name in self._names if image_name in ("", name)])

    def remove_image(self, request: cri.RemoveImageRequest) -> cri.RemoveImageResponse:
        self._names.pop(request.image.image, None)
        return cri.RemoveImageResponse()

    def image_fs_info(self, request: cri.ImageFsInfoRequest) -> cri.ImageFsInfoResponse:
        usage = cri.FilesystemUsage(
            timestamp=round(self._clock.now_s() * 1e9),
            fs_id=cri.FilesystemIdentifier(mountpoint=str(self._root)),
            used_bytes=cri.UInt64Value(value=0),
            inodes_used=cri.UInt64Value(value=0),
        )
        return cri.ImageFsInfoResponse(image_filesystems=[usage], container_filesystems=[usage])

    def _name_by_id_prefix(self, text: str) -> str:
        """Returns the name of the image whose ID begins with `text`; "" if there is none."""
        prefix = parse_id_prefix(text)
        if not prefix:
            return ""
        names_by_id = {image_id(name): name for name in self._names}
        return names_by_id.get(expand_prefix(prefix, names_by_id), "")


def image_id(name: str) -> str:
    """Returns an ID in the format of a digest, derived from the name."""
    return f"sha256:{hashlib.sha256(name.encode()).hexdigest()}"


def _cri_image(name: str) -> cri.Image:
    # The image's user is not known, so a pod with runAsNonRoot is given the benefit of the doubt.
    nobody = cri.Int64Value(value=NOBODY)
    spec = cri.ImageSpec(image=name, annotations={"minik8s.io/stub": "true"})
    return cri.Image(id=image_id(name), repo_tags=[name], size=1, spec=spec, uid=nobody)
