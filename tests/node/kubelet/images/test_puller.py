"""Images are there for the pods that may use them."""

import asyncio
import base64
import json
import re
from contextlib import suppress
from unittest.mock import AsyncMock

import msgspec
import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod, Secret
from minik8s.node.kubelet.images.pull_records import PullRecords
from minik8s.node.kubelet.images.puller import ImagePuller
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.runtime.runtime_view import ImageView
from minik8s.node.kubelet.spec.configmap_secret_refs import secret_reference
from minik8s.wire.cri.api_pb2 import PodSandboxConfig
from tests.helpers.waiting import until
from tests.node.kubelet.factories import api_pod
from tests.node.kubelet.recorded_events import Events

IMAGE = "r.io/private:1"


class Runtime(CriClient):
    """Its registry gives the image to `user` alone."""

    def __init__(self) -> None:
        super().__init__("unix:///nonesuch")
        self.id = ""
        self.error = "denied"
        self.progress = ""
        self.sources = ("r.io/private",)
        self.is_free = asyncio.Event()
        self.is_free.set()

    async def image_status(self, image):
        return ImageView(self.id, 1234, sources=self.sources)

    async def image_sizes_and_used_ids(self):
        return {self.id: 1234}, set()

    async def pull_progress(self, image):
        return self.progress

    async def pull_image(self, image, sandbox, login=None):
        await self.is_free.wait()
        if login is None or login.username != "user":
            raise CriError("UNKNOWN", self.error)
        self.id = "sha256:1"
        return self.id


def login(name: str) -> Secret:
    document = json.dumps({"auths": {"r.io": {"username": name, "password": "p"}}}).encode()
    data = {".dockerconfigjson": base64.b64encode(document).decode()}
    return msgspec.convert(
        {"metadata": {"name": name, "uid": name}, "type": "kubernetes.io/dockerconfigjson", "data": data}, Secret
    )


class Scene:
    def __init__(self, directory) -> None:
        self.runtime, self.events = Runtime(), Events()
        self.puller = ImagePuller(self.runtime, self.events, PullRecords(directory), self._read)

    async def _read(self, pod, references):
        return {each: login(each.name) for each in references if each != secret_reference("missing")}

    def ask(self, *secrets: str, policy: str = "IfNotPresent") -> str:
        """What became of a pod with these Secrets."""
        pod: Pod = api_pod(imagePullSecrets=[{"name": name} for name in secrets])
        try:
            return asyncio.run(self.puller.ensure_image(pod, IMAGE, policy, PodSandboxConfig(), "c"))
        except LaunchError as error:
            return error.reason


def test_cached_private_image_is_denied_to_pods_without_a_valid_pull_secret(tmp_path):
    scene = Scene(tmp_path)
    assert scene.ask() == "ErrImagePull"
    assert scene.ask("other", "user") == "sha256:1"
    assert scene.ask("user") == "sha256:1"
    assert scene.events.reasons[-2:] == ["Pulled", "Pulled"]
    assert scene.ask() == "ErrImagePull"
    assert scene.ask("other") == "ErrImagePull"
    assert scene.ask(policy="Never") == "ErrImageNeverPull"
    assert scene.ask("user", policy="Never") == "sha256:1"


@pytest.mark.parametrize(
    "end",
    [asyncio.CancelledError(), *(CriError(code, code) for code in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"))],
)
def test_image_of_an_interrupted_pull_stays_private_and_other_images_stay_available(tmp_path, end):
    first = Scene(tmp_path / "kubelet-node-0/images")
    second = Scene(tmp_path / "kubelet-node-1/images")
    first.runtime.id = second.runtime.id = "sha256:earlier"
    first.runtime.pull_image = AsyncMock(side_effect=end)
    with suppress(asyncio.CancelledError):
        first.ask("user", policy="Always")
    assert second.ask() == "sha256:earlier"
    second.runtime.id = "sha256:1"
    assert second.ask() == "ErrImagePull"
    assert second.ask("user") == "sha256:1"
    second.runtime.id = "sha256:public"
    second.puller.records.add("sha256:public", "r.io/private", None)
    assert second.ask() == "sha256:public"
    second.runtime.id, second.runtime.sources = "sha256:loaded", ()
    assert second.ask() == "sha256:loaded"


@pytest.mark.parametrize("secret", ["user", "other"])
def test_pull_that_has_ended_does_not_affect_later_images(tmp_path, secret):
    scene = Scene(tmp_path)
    scene.ask(secret)
    scene.runtime.id = "sha256:2"
    assert scene.ask() == "sha256:2"


@pytest.mark.parametrize(
    ("policy", "absent", "present"),
    [
        ("Always", "ErrImagePull", "ErrImagePull"),
        ("IfNotPresent", "ErrImagePull", "sha256:2"),
        ("Never", "ErrImageNeverPull", "sha256:2"),
    ],
)
def test_preloaded_image_is_available_to_all_pods_that_do_not_always_pull(tmp_path, policy, absent, present):
    scene = Scene(tmp_path)
    assert scene.ask(policy=policy) == absent
    scene.runtime.id = "sha256:2"
    assert scene.ask(policy=policy) == present


def test_missing_pull_secret_is_reported(tmp_path):
    scene = Scene(tmp_path)
    assert scene.ask("missing") == "ErrImagePull"
    assert "FailedToRetrieveImagePullSecret" in scene.events.reasons
    assert scene.ask("missing", "user") == "sha256:1"


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        ("RegistryUnavailable: gone", "RegistryUnavailable"),
        ("SignatureValidationFailed: x", "SignatureValidationFailed"),
        ("anything", "ErrImagePull"),
    ],
)
def test_runtime_errors_map_to_waiting_reasons(tmp_path, error, reason):
    scene = Scene(tmp_path)
    scene.runtime.error = error
    assert scene.ask() == reason


def test_pull_events_report_progress_and_size(tmp_path):
    scene = Scene(tmp_path)
    puller = replace(scene.puller, progress_s=(0.0,))
    scene.runtime.progress = "1.0 of 2.0 MB"
    scene.runtime.is_free.clear()

    async def main() -> None:
        pod = api_pod(imagePullSecrets=[{"name": "user"}])
        pull = asyncio.create_task(puller.ensure_image(pod, IMAGE, "Always", PodSandboxConfig(), "c"))
        await until(lambda: f'Pulling image "{IMAGE}": 1.0 of 2.0 MB' in scene.events.messages)
        scene.runtime.is_free.set()
        await pull

    asyncio.run(main())
    assert re.fullmatch(
        rf'Successfully pulled image "{IMAGE}" in [0-9m.]+s \([0-9m.]+s including waiting\)\. Image size: 1234 bytes\.',
        scene.events.messages[-1],
    )


@pytest.mark.parametrize(
    ("image", "error"),
    [
        ("/a:1", "invalid reference format"),
        ("Nginx", "invalid reference format: repository name (library/Nginx) must be lowercase"),
    ],
)
def test_invalid_image_name_is_never_pulled(tmp_path, image, error):
    scene = Scene(tmp_path)
    with pytest.raises(LaunchError) as caught:
        asyncio.run(scene.puller.ensure_image(api_pod(), image, "Always", PodSandboxConfig(), "c"))
    assert caught.value.reason == "InvalidImageName"
    message = f'Failed to apply default image tag "{image}": couldn\'t parse image name "{image}": {error}'
    assert scene.events.messages == [message, "Error: InvalidImageName"]
