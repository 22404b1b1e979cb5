"""Images are looked for where a container needs one, and recorded where it runs a program of this machine."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime.errors import CriCallError, operation_failed
from minik8s.node.runtime.images.optional_images import COMMAND, PROGRAM, PullIfNeededImageService
from minik8s.node.runtime.images.stub_image_service import StubImageService, image_id
from minik8s.wire.cri import api_pb2 as cri


class Registry:
    """An image service whose registry has nothing but `web`."""

    async def pull_image(self, request: cri.PullImageRequest) -> cri.PullImageResponse:
        if request.image.image != "web":
            raise operation_failed("not found")
        return cri.PullImageResponse(image_ref="sha256:web")

    def image_status(self, request: cri.ImageStatusRequest) -> cri.ImageStatusResponse:
        return cri.ImageStatusResponse(image=cri.Image(id="sha256:web") if request.image.image == "web" else None)


def pull(image: str, command: str | None) -> str:
    service: Any = Registry()
    images = PullIfNeededImageService(StubImageService(Path(), SystemClock()), service, lambda command: command == "sh")
    spec = cri.ImageSpec(image=image, annotations={} if command is None else {COMMAND: command})
    return asyncio.run(images.pull_image(cri.PullImageRequest(image=spec))).image_ref


@pytest.mark.parametrize(
    ("image", "command", "found"),
    [
        pytest.param("web", "", "sha256:web", id="the image says what runs"),
        pytest.param("web", "nginx", "sha256:web", id="no program of this machine"),
        pytest.param("web", "sh", image_id("web"), id="a program of this machine"),
        pytest.param("web", None, image_id("web"), id="nobody tells"),
    ],
)
def test_image_is_pulled_only_if_the_command_is_not_a_host_program(image: str, command: str | None, found: str) -> None:
    assert pull(image, command) == found


def test_image_is_required_if_the_container_has_no_command() -> None:
    with pytest.raises(CriCallError, match=r"^not found$"):
        pull("any", "")


def test_pull_error_is_reported_if_the_command_is_not_a_host_program() -> None:
    with pytest.raises(CriCallError, match=r'^not found .*"serve-web" is not a program of this machine'):
        pull("any", "serve-web")


@pytest.mark.parametrize(("is_pulled", "found"), [(True, image_id("web")), (False, "sha256:web")])
def test_image_status_reports_the_host_program_that_replaces_the_image(is_pulled: bool, found: str) -> None:
    """Also if somebody has loaded the image: it does not run all the same."""
    service: Any = Registry()
    images = PullIfNeededImageService(StubImageService(Path(), SystemClock()), service, lambda command: command == "sh")
    spec = cri.ImageSpec(image="web", annotations={COMMAND: "sh"})
    if is_pulled:
        asyncio.run(images.pull_image(cri.PullImageRequest(image=spec)))
    answer = images.image_status(cri.ImageStatusRequest(image=spec)).image
    assert (answer.id, answer.spec.annotations[PROGRAM]) == (found, "sh")
