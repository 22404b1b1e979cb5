"""The image `any`, which stands for the programs of this machine.

It is on every node, and no registry is asked for it. An image of that name in the store comes first.
engines/oci/system_programs.py provides its files.
"""

from collections.abc import Callable

from minik8s.api.syntax import image_names
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.manifest import digest_of
from minik8s.node.runtime.images.service import ImageService
from minik8s.wire.cri import api_pb2 as cri

SYSTEM_IMAGE_ID = digest_of(b"the system programs of this machine")


class ImageServiceWithSystemImage(ImageService):
    """Serves the images of a store, and the image `any`."""

    refuse_pull: Callable[[str], CriCallError] | None = None
    """On a node that can run no other image: returns the error for one, so that it is not downloaded in vain."""

    def is_system_image(self, name: str) -> bool:
        """Returns whether a name or an ID stands for the programs of this machine."""
        return name == SYSTEM_IMAGE_ID or (_is_any(name) and self._store.find(name) is None)

    async def pull_image(self, request: cri.PullImageRequest) -> cri.PullImageResponse:
        if not _is_any(request.image.image):
            if self.refuse_pull:
                raise self.refuse_pull(request.image.image)
            return await super().pull_image(request)
        # Without a tag, the pull policy is Always. So this also decides whether a loaded image can run.
        loaded = self._store.find(request.image.image)
        return cri.PullImageResponse(image_ref=loaded.id if loaded else SYSTEM_IMAGE_ID)

    def image_status(self, request: cri.ImageStatusRequest) -> cri.ImageStatusResponse:
        if not self.is_system_image(request.image.image):
            return super().image_status(request)
        # Upstream's kubelet refuses an image without a size.
        return cri.ImageStatusResponse(image=cri.Image(id=SYSTEM_IMAGE_ID, size=1, pinned=True))


def _is_any(name: str) -> bool:
    short_name = image_names.split_tag(name)[0].removeprefix("docker.io/").removeprefix("library/")
    return short_name == "any" and "@" not in name  # A digest asks for a certain content.
