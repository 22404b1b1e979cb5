"""The ImageService of the engine `process`, which pulls only the images that it needs (engines/process_or_image.py).

Our kubelet passes the container's command with each image. For other clients every image exists, and none is pulled.
"""

from collections.abc import Callable

from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.service import ImageService
from minik8s.node.runtime.images.stub_image_service import StubImageService
from minik8s.wire.cri import api_pb2 as cri

COMMAND = "minik8s.io/command"
"""The image annotation with the first word of the container's command; "" if the image determines the command."""
PROGRAM = "minik8s.io/program"
"""The annotation in responses: the program of this machine that runs instead of the image."""


class PullIfNeededImageService:
    """Pulls the images of containers whose command is not a program of this machine. Only records other images."""

    def __init__(self, names: StubImageService, images: ImageService, is_program: Callable[[str], bool]) -> None:
        self._names, self._images, self._is_program = names, images, is_program

    async def pull_image(self, request: cri.PullImageRequest) -> cri.PullImageResponse:
        if not self._is_image_needed(request.image):
            return self._names.pull_image(request)
        try:
            return await self._images.pull_image(request)
        except CriCallError as error:
            if not (command := request.image.annotations[COMMAND]):
                raise
            # The mistake may be in the command instead of the image name.
            why = f'the image is needed because "{command}" is not a program of this machine'
            raise CriCallError(error.code, f"{error.message} ({why})") from error

    def image_status(self, request: cri.ImageStatusRequest) -> cri.ImageStatusResponse:
        if self._is_image_needed(request.image):
            return self._images.image_status(request)
        response = self._names.image_status(request)
        if not response.HasField("image"):
            response = self._images.image_status(request)
        if response.HasField("image") and COMMAND in request.image.annotations:
            response.image.spec.annotations[PROGRAM] = request.image.annotations[COMMAND]
        return response

    def list_images(self, request: cri.ListImagesRequest) -> cri.ListImagesResponse:
        both = (*self._images.list_images(request).images, *self._names.list_images(request).images)
        return cri.ListImagesResponse(images=both)

    async def remove_image(self, request: cri.RemoveImageRequest) -> cri.RemoveImageResponse:
        self._names.remove_image(request)
        return await self._images.remove_image(request)

    async def image_fs_info(self, request: cri.ImageFsInfoRequest) -> cri.ImageFsInfoResponse:
        return await self._images.image_fs_info(request)

    def _is_image_needed(self, image: cri.ImageSpec) -> bool:
        return COMMAND in image.annotations and not self._is_program(image.annotations[COMMAND])
